//! A short description of a run's settings.

use crate::settings::migration::Setup;
use crate::settings::security::PeerAuth;
use crate::settings::{Locality, MemberLists, ReadOnly, Settings};

impl Settings {
    /// The size of the run, and the features that it has turned on.
    pub fn describe(&self) -> String {
        let mut parts = vec![count(self.servers - self.observers, "voter")];
        if self.observers > 0 {
            parts.push(count(self.observers, "observer"));
        }
        parts.push(count(self.clients, "client"));
        parts.push(format!("{} ms ticks", self.tick / 1_000));
        parts.push(match self.faults.len() {
            _ if self.neighbours => "a second ensemble".to_owned(),
            _ if self.crowd.is_some() => "overloads".to_owned(),
            _ if self.degraded.is_some() => "faults that do not heal".to_owned(),
            0 if self.adversary.is_some() => "an adversary".to_owned(),
            0 if self.has_scripted_faults => "scripted actions".to_owned(),
            0 => "no faults".to_owned(),
            kinds => format!("{} of fault", count(kinds, "kind")),
        });
        if !self.focus.is_empty() {
            parts.push(format!("focus on {}", self.focus));
        }
        parts.extend(self.migration.map(Setup::describe));
        let features: Vec<&str> = self.features().collect();
        match features[..] {
            [] => parts.join(", "),
            _ => format!("{}; with {}", parts.join(", "), features.join(", ")),
        }
    }

    fn features(&self) -> impl Iterator<Item = &'static str> {
        let is_throttled = self.requests_max > 0 || self.connects_max > 0;
        let has_peer_auth = self.peer_auth != PeerAuth::Off;
        let follows_members = self.member_lists == MemberLists::Followed;
        let aims_faults = !self.targets.is_empty() || !self.session_targets.is_empty();
        let features = [
            (self.has_defaults, "the shipped defaults"),
            (!self.sizes.are_shipped(), "small limits"),
            (aims_faults, "aimed faults"),
            (self.watch_batch.is_some(), "small batches of watches"),
            (self.frame_cuts_percent > 0, "cuts between frames"),
            (self.sizes_near_limits, "sizes near limits"),
            (self.failover_timeout.is_some(), "heartbeats"),
            (self.scrub_interval.is_some(), "scrubbing"),
            (self.observer_masters, "observer masters"),
            (!self.weights.is_empty(), "weights"),
            (self.groups > 1, "groups"),
            (self.reconfigures, "reconfiguration"),
            (self.late_servers > 0, "late servers"),
            (self.locality != Locality::Global, "local sessions"),
            (self.read_only == ReadOnly::On, "read-only mode"),
            (has_peer_auth, "peer authentication"),
            (self.kerberos_delay > 0, "late Kerberos answers"),
            (self.net.backs_off, "TCP back-off"),
            (self.requires_auth, "required authentication"),
            (self.lock_holders > 0, "lock holders"),
            (self.probes.is_some(), "security probes"),
            (self.linearizable_reads, "linearizable reads"),
            (self.has_chroots, "chroots"),
            (is_throttled, "throttles"),
            (!self.memory_limits.is_empty(), "a memory limit"),
            (self.disk.volume.bytes.is_some(), "small volumes"),
            (self.first_counter.is_some(), "high zxid counters"),
            (self.work.root_age != 0, "counters near overflow"),
            (self.roaming > 0 || follows_members, "changing server lists"),
        ];
        let features = features.into_iter();
        features.filter_map(|(is_on, name)| is_on.then_some(name))
    }
}

fn count(number: usize, noun: &str) -> String {
    format!("{number} {noun}{}", if number == 1 { "" } else { "s" })
}
