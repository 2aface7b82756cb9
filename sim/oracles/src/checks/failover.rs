//! Feeds the oracles of silent leaders and slow disks.

use super::Oracles;
use crate::rule::Rule;
use crate::violation::Violation;
use sim_core::internal::Micros;
use sim_script::names::{server_name, zxid_name};
use zab_core::io::Note;
use zab_core::{Role, Summary};
use zk_types::Standing;

/// What a server counts for a record in memory, beside its body.
const RECORD_OVERHEAD_BYTES: usize = 96;

impl Oracles {
    pub(super) fn noted_silence(
        &mut self,
        server: usize,
        note: &Note,
        now: Micros,
    ) -> Result<(), Violation> {
        let serves = matches!(self.roles[server], Some(Role::Following { .. }));
        if let Note::LeaderSilent { .. } = note {
            self.peers.failover.asks(server);
        } else if serves && matches!(note, Note::LeaderAbandoned { .. }) {
            Rule::Failover.checked();
            Rule::PreVote.checked();
            Rule::IsolatedLeader.checked();
            let rules = self.durability.quorums.rules_of(server);
            return self.peers.failover.check_departure(server, &rules, now);
        }
        Ok(())
    }

    /// A running server has taken a step.
    pub(super) fn check_failover(
        &mut self,
        server: usize,
        zab: &Summary,
        now: Micros,
    ) -> Result<(), Violation> {
        if self.failover_timeout.is_none() {
            return Ok(());
        }
        let rules = self.durability.quorums.rules_of(server);
        let (failover, support) = (&mut self.peers.failover, &self.peers.support);
        match zab.role {
            Role::Following { .. } => {
                let is_member = zab.standing == Standing::Member;
                failover.check_follower((server, is_member), &rules, now)
            }
            Role::Leading { .. } => {
                let silent = |time: Micros| !support.heard_since(server, now.saturating_sub(time));
                failover.check_leader((server, now), &rules, silent)
            }
            Role::Looking | Role::LeadingPrepare { .. } | Role::FollowingPrepare { .. } => Ok(()),
        }
    }

    /// A serving server applies what it knows to be committed, whatever its disk does. It may wait only with a full
    /// backlog, or for a configuration record.
    pub(super) fn check_disk_lag(&mut self, server: usize, zab: &Summary) -> Result<(), Violation> {
        let serves = matches!(zab.role, Role::Leading { .. } | Role::Following { .. });
        if !self.durability.applies_ahead || !serves || zab.durable >= zab.committed {
            return Ok(());
        }
        Rule::SlowDisk.checked();
        if zab.delivered == zab.committed || self.durability.quorums.has_changed() {
            return Ok(());
        }
        let records = self.ledger.entries().iter().rev().map(|it| &it.record);
        let ahead = records
            .take_while(|record| record.zxid > zab.durable)
            .filter(|record| record.zxid <= zab.delivered);
        let bytes = ahead.map(|record| record.body_length() + RECORD_OVERHEAD_BYTES);
        if bytes.sum::<usize>() >= self.backlog_bytes_max {
            return Ok(());
        }
        let seen = format!(
            "{} knows that {} is committed, and waits for its disk at {}",
            server_name(server),
            zxid_name(zab.committed.0),
            zxid_name(zab.delivered.0)
        );
        Err(Rule::SlowDisk.violated(seen).server(server))
    }
}
