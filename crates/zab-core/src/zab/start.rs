//! How a machine begins, on what recovery found.

use super::{Zab, invariants, look};
use crate::configs::Configs;
use crate::context::Context;
use crate::interface::{Config, DiskMark, Note, Recovered};
use crate::quorum::QuorumRule;
use crate::server_set::ServerSet;
use rand_chacha::ChaCha8Rng;
use zk_types::{Instant, Membership, Promise, Standing};

/// Who feeds observers.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Feeders {
    Leader,
    Followers,
}

impl Zab {
    /// A machine on what recovery found. Outputs may be waiting: committed records to deliver,
    /// first notifications; a voter that stands alone starts to lead.
    ///
    /// # Panics
    /// When the configuration or the recovered history is not well formed.
    pub fn new(config: Config, recovered: Recovered, rng: ChaCha8Rng, now: Instant) -> Zab {
        let quorum = QuorumRule::majority(config.voters.iter().copied());
        Zab::with_quorum(config, quorum, recovered, rng, now)
    }

    /// As [`Zab::new`], for an ensemble that may change its members. `listed` are the members of the configuration
    /// file. `stated` are the members named by the base snapshot, if a record of the log named them before. The
    /// [`DiskMark`] says whether the operator marked this server's disk as new.
    ///
    /// # Panics
    /// As [`Zab::new`].
    pub fn with_members(
        config: Config,
        members: (&Membership, Option<Membership>),
        found: (Recovered, DiskMark),
        rng: ChaCha8Rng,
        now: Instant,
    ) -> Zab {
        Zab::of_ensemble(config, members, found, Feeders::Leader, rng, now)
    }

    /// As [`Zab::with_members`], in an ensemble whose followers may feed observers: then observers cost the leader
    /// nothing. A follower begins to do so with [`Zab::feed_observers`].
    ///
    /// # Panics
    /// As [`Zab::new`].
    pub fn with_observer_masters(
        config: Config,
        members: (&Membership, Option<Membership>),
        found: (Recovered, DiskMark),
        rng: ChaCha8Rng,
        now: Instant,
    ) -> Zab {
        Zab::of_ensemble(config, members, found, Feeders::Followers, rng, now)
    }

    fn of_ensemble(
        config: Config,
        (listed, stated): (&Membership, Option<Membership>),
        found: (Recovered, DiskMark),
        feeders: Feeders,
        rng: ChaCha8Rng,
        now: Instant,
    ) -> Zab {
        let rule = QuorumRule::from(listed);
        let mut configs = Configs::new(rule.clone(), listed.clone());
        configs.restart(stated);
        if found.0.promise.standing == Standing::Fresh {
            configs.found(rule, listed.clone());
        }
        Zab::begin(config, configs, found, feeders, rng, now)
    }

    /// As [`Zab::new`], with the voters of `quorum` in place of those that `config` names. A server outside the voters
    /// is an observer: it counts in no quorum, and learns committed records.
    ///
    /// # Panics
    /// As [`Zab::new`].
    pub fn with_quorum(
        config: Config,
        quorum: QuorumRule,
        recovered: Recovered,
        rng: ChaCha8Rng,
        now: Instant,
    ) -> Zab {
        let configs = Configs::new(quorum, Membership::default());
        let found = (recovered, DiskMark::None);
        Zab::begin(config, configs, found, Feeders::Leader, rng, now)
    }

    /// As [`Zab::new`], for a server that stands alone. Configuration records are ignored, because the log may
    /// come from an ensemble.
    ///
    /// # Panics
    /// As [`Zab::new`].
    pub fn alone(config: Config, recovered: Recovered, rng: ChaCha8Rng, now: Instant) -> Zab {
        let configs = Configs::alone(config.me);
        let found = (recovered, DiskMark::None);
        Zab::begin(config, configs, found, Feeders::Leader, rng, now)
    }

    fn begin(
        mut config: Config,
        configs: Configs,
        (recovered, mark): (Recovered, DiskMark),
        feeders: Feeders,
        rng: ChaCha8Rng,
        now: Instant,
    ) -> Zab {
        config.voters.clear();
        let mut cx = Context::new(config, configs, recovered, rng);
        cx.has_masters = feeders == Feeders::Followers;
        let voters = cx.voters();
        cx.marks.note(cx.me, mark, voters);
        heal_promise(&mut cx);
        let (role, next) = look(&mut cx, now, ServerSet::EMPTY);
        let mut zab = Zab { cx, role };
        zab.go(now, next);
        invariants::check(&zab);
        zab
    }
}

/// A log of a later epoch than the promise means that the promise is lost. A server that stands
/// alone has promised nothing to a peer, and goes on.
fn heal_promise(cx: &mut Context) {
    let found = cx.store.promise();
    let mut promise = found;
    if cx.store.current_epoch() > found.accepted {
        promise = Promise {
            accepted: cx.store.current_epoch(),
            standing: Standing::Amnesiac,
        };
    }
    if promise.standing == Standing::Amnesiac && cx.voters() == ServerSet::from_iter([cx.me]) {
        promise.standing = Standing::Member;
    }
    if promise != found {
        cx.store.write_promise(&mut cx.outbox, promise);
        cx.note(Note::Standing(promise.standing));
    }
}
