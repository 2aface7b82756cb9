//! The verdict at the end of a world: on the whole history, and on the final trees.

use super::Oracles;
use crate::acl::Id;
use crate::admission::check_admission;
use crate::closes::judge_closes;
use crate::history::Writes;
use crate::history::search::both_agree;
use crate::model::{CONFIG, QUOTAS};
use crate::observation::{Client, Server};
use crate::rule::Rule;
use crate::sessions::{Homes, Move};
use crate::timeline::Timeline;
use crate::violation::Violation;
use crate::watches::AtEnd;
use crate::wire::Tap;
use crate::{history, memory, reaping, resumes, sessions, watches};
use sim_core::internal::Micros;
use sim_script::names::server_name;
use sim_script::settings::{Locality, Rollout};
use zk_types::{ErrorCode, Identity, Zxid};

impl Oracles {
    /// Why not all servers agree yet.
    pub fn disagreement(&self, hosts: &[impl Server]) -> Option<String> {
        for (server, host) in hosts.iter().enumerate() {
            let applied = host.observe()?.applied;
            if applied != self.ledger.last() {
                let last = self.ledger.last();
                let name = server_name(server);
                return Some(format!("{name} stands at {applied:?}, others at {last:?}"));
            }
        }
        None
    }

    /// Checks everything; `held` says how many connections of clients each server has.
    pub fn verdict<C: Client, S: Server>(
        &self,
        (taps, held): (&[Tap], &[usize]),
        clients: &[C],
        moves: &[Move],
        hosts: &[S],
        (end, is_healthy): ((Micros, Micros), bool),
    ) -> Result<(), Violation> {
        check_admission(taps, self.throttles.wait_max > 0)?;
        let writes = Writes::collect(taps);
        let timeline = history::judge(&self.ledger, taps, &writes, self.locality)?;
        if self.demands_linearizable_reads {
            history::linearizable::reads_are_linearizable(taps)?;
        }
        if self.is_sampled() {
            both_agree(&timeline, taps)?;
        }
        self.confirmations.check_syncs(taps, self.ledger.cutover)?;
        sessions::judge_moves(&timeline, moves)?;
        let proposed_at = |zxid| {
            let index = self.ledger.find(Zxid(zxid))?;
            let applied = self.ledger.entries()[index].time;
            let proposed = self.peers.proposed_at(zxid);
            Some(proposed.map_or(applied, |proposed| proposed.min(applied)))
        };
        let terms = (&self.leaders, self.timing.timeout_ms);
        sessions::judge_expiry(
            &timeline,
            taps,
            (&writes, &self.evicted),
            terms,
            proposed_at,
        )?;
        if self.locality == Locality::Global {
            // A server that leaves the ensemble sends its clients elsewhere.
            if !self.durability.quorums.has_changed() && !self.throttles.close_connections() {
                judge_closes(&timeline, taps, &self.closes, proposed_at)?;
            }
            if let (Rollout::Everywhere, has_masters) = self.holding
                && !self.throttles.close_connections()
            {
                self.holds
                    .check_survival((&timeline, taps), has_masters, proposed_at)?;
            }
            if is_healthy {
                let (timing, terms) = (self.timing, &self.leaders);
                resumes::judge_refusals(&timeline, taps, terms, timing, proposed_at)?;
            }
        }
        resumes::judge_grants(taps, self.timing)?;
        let homes = Homes {
            starts: &self.starts,
            snapshots: &self.peers.snapshots,
            clock_rates: hosts.iter().map(S::clock_rate).collect(),
        };
        sessions::judge_homes(&timeline, taps, &homes)?;
        // A new leader also gives the previous one time to notice that it was replaced.
        let led_since = self.leaders.last_key_value().map(|(_, term)| term.since);
        let outwaited = led_since.zip(self.failover_timeout);
        let outwaited = outwaited.map_or(0, |(since, timeout)| since + 4 * timeout);
        let resumed = |(host, (_, stepped)): (&S, &(Micros, Micros))| {
            host.resumed_at().max(*stepped).max(outwaited)
        };
        let resumed: Vec<Micros> = hosts.iter().zip(&self.steps).map(resumed).collect();
        if is_healthy {
            let terms = (&self.leaders, &resumed[..]);
            sessions::judge_silence(&timeline, taps, terms, end)?;
            reaping::judge_containers(&timeline, terms, end, |zxid| {
                let index = self.ledger.find(Zxid(zxid))?;
                Some(self.ledger.entries()[index].time)
            })?;
        }
        let open_tap = |client: &C| client.open_tap().filter(|_| is_healthy);
        let open: Vec<usize> = clients.iter().filter_map(open_tap).collect();
        let mut waiting = vec![Vec::new(); hosts.len()];
        for (number, tap) in taps.iter().enumerate() {
            let at_end = if open.contains(&number) {
                AtEnd::Open
            } else {
                AtEnd::Gone
            };
            let count = watches::judge(&timeline, tap, at_end)?;
            if at_end == AtEnd::Open {
                waiting[tap.server].push(count);
            }
        }
        for client in clients {
            client
                .watches()
                .judge(&timeline, open_tap(client).is_some())?;
            if let (Some(_), Some(members)) = (open_tap(client), timeline.last.node(CONFIG)) {
                client.knows_the_members(members.mzxid)?;
            }
        }
        for (server, host) in hosts.iter().enumerate().filter(|_| is_healthy) {
            if !self.divergence.is_wrong(server) {
                same_tree(server, host, &timeline)?;
            }
            // The server cannot know that a connection ended in silence.
            let knows_all = held[server] == waiting[server].len();
            if let Some(observed) = host.observe().filter(|_| knows_all) {
                let has = observed.watches;
                watches::none_is_left_over(server, has, &waiting[server])?;
            }
        }
        Ok(())
    }

    /// Whether the world is in the sample, one in a hundred, whose history is also searched.
    fn is_sampled(&self) -> bool {
        let last = self.ledger.entries().last();
        let chance = last.map_or(1, |entry| entry.record.chain.0);
        self.locality == Locality::Global && chance.is_multiple_of(100)
    }
}

/// The nodes of a server are exactly the nodes of the model.
fn same_tree(server: usize, host: &impl Server, timeline: &Timeline) -> Result<(), Violation> {
    let Some(observed) = host.observe() else {
        return Ok(());
    };
    let tree = observed.tree;
    let violation = |seen: String| {
        let seen = format!("{} {seen}", server_name(server));
        Err(Rule::FinalTree.violated(seen).server(server))
    };
    let model = &timeline.last;
    if tree.node_count() != model.count() {
        let seen = format!("has {} nodes of {}", tree.node_count(), model.count());
        return violation(seen);
    }
    let everybody = [Identity {
        scheme: "super".to_owned(),
        id: String::new(),
    }];
    for (path, node) in model
        .nodes()
        .into_iter()
        .filter(|(path, _)| *path != CONFIG)
    {
        let usage = path
            .starts_with(QUOTAS)
            .then(|| model.usage_node(path, u64::MAX))
            .flatten();
        let node = usage.as_ref().unwrap_or(node);
        let shown = match tree.get_data(path, &everybody) {
            Ok((data, stat)) => {
                let stat_is_right = (stat.czxid.0, stat.mzxid.0, stat.pzxid.0)
                    == (node.czxid, node.mzxid, node.pzxid)
                    && (stat.ctime.0, stat.mtime.0) == (node.ctime, node.mtime)
                    && (stat.version, stat.aversion) == (node.version, node.aversion)
                    && stat.ephemeral_owner.0 == node.owner
                    && stat.cversion == node.stat().cversion;
                let acl = tree.acl_of(path).into_iter().flat_map(|acl| acl.iter());
                let acl = acl.map(|entry| (entry.perms.0, Id::new(&entry.scheme, &entry.id)));
                stat_is_right
                    && acl.eq(node.acl.entries().iter().cloned())
                    && data.map(|data| &**data) == node.data.as_deref()
            }
            Err(ErrorCode::NoNode) => false,
            Err(error) => return violation(format!("answers {error} for {path}")),
        };
        if !shown {
            return violation(format!("shows another {path}"));
        }
    }
    if timeline.data_limits.is_some() {
        let paths = model.nodes().into_iter().map(|(path, _)| path);
        let self_written = paths.filter(|path| memory::is_self_written(path));
        let lengths = self_written.filter_map(|path| Some(tree.stat(path)?.data_length as usize));
        let bytes = memory::bytes_at(model, u64::MAX) + lengths.sum::<usize>();
        if tree.memory_bytes() != bytes as u64 {
            return violation(format!("counts {} bytes of {bytes}", tree.memory_bytes()));
        }
    }
    let open = observed.session_count;
    if open != model.sessions.len() {
        return violation(format!("has {open} sessions of {}", model.sessions.len()));
    }
    Ok(())
}
