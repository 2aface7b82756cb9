//! Live migration from a running Apache ensemble: this server serves clients with that ensemble's data, and then
//! bootstraps a new ensemble with exactly that data.
//!
//! ```text
//! Apart --old leader found--> Following --cutover applied--> Founding --new leader--> Over
//!   |  ^                                                 (requests are held)
//!   |  +-- the snapshot has the cutover --> Late
//!   |                                        |
//!   +----- a new server reports data --------+--> this server joins without data
//! ```
//!
//! The cutover is the write that gives [`finish::CUTOVER_ZNODE`] an even version. It has one position in the old
//! history, so all servers start from the same data. A request that the old history does not contain before the
//! cutover is sent again to the new leader, so each request takes effect once.

mod asked;
mod outcome;

pub(crate) use outcome::{ends_history, refusal_of};

use crate::addresses::DialAddress;
use crate::between::{ForwardedRequest, FromLeader, RequestTag, ToLeader, Verdict, WireRefusal};
use crate::io::Output;
use crate::notice::{Migration, Notice};
use alloc::boxed::Box;
use alloc::collections::VecDeque;
use alloc::string::{String, ToString};
use alloc::vec::Vec;
use apache_peer::{Input as PeerInput, Observer, Output as PeerOutput, Transaction};
use asked::Asked;
use core::time::Duration;
use ops_core::finish::{self, is_cutover};
use zab_core::{LinkId, Role, SyncTag};
use zab_node::links::PeerPort;
use zk_proto::decode_op;
use zk_types::{
    Epoch, ErrorCode, Instant, MemberAddress, ServerId, SessionId, TxnHeader, WallTime, Zxid,
};
use znode_tree::TreeConfig;

/// The servers of the old ensemble have the highest numbers, by their place in the configuration.
const OLD_SERVERS_MAX: u64 = 256;

/// Epochs that are skipped: more than the old ensemble can begin before it is stopped. Clients that have seen a
/// later one would be refused here.
const EPOCHS_PASSED: u32 = 1_000;

/// What is written shortly after the cutover was under way when it came.
const UNDER_WAY_MS: i64 = 2_000;

/// Pause between two questions to the members of ours.
const ASK_TICKS: u32 = 2;

/// Whether a number stands for a server of the old ensemble, of [`crate::Settings::migrate_from`].
pub fn is_old_server(server: ServerId) -> bool {
    server.0 > u64::MAX - OLD_SERVERS_MAX
}

/// The old ensemble, as a leader of ours would be named.
fn old_server(place: usize) -> ServerId {
    ServerId(u64::MAX - u64::try_from(place).unwrap_or(0))
}

/// The timeout of a session in milliseconds, `None` if the session is not known.
type TimeoutOf<'t> = dyn Fn(SessionId) -> Option<i32> + 't;

/// The migration state of this server.
#[derive(Clone)]
pub(crate) struct Migrator {
    servers: Vec<MemberAddress>,
    observer: Observer,
    /// The link to the old leader, or the one that is dialled.
    link: Option<(LinkId, usize)>,
    links: u64,
    stage: Stage,
    /// When the members of ours are asked whether they have a history, and how often.
    asks_at: Instant,
    asks_every: Duration,
    asked: Asked,
    /// Writes of strangers that our ensemble does not have.
    left_behind: u64,
    /// Transactions after which the tree had another digest than the old leader states.
    differences: u64,
    /// How many servers the new ensemble has.
    members: usize,
    /// The version of the cutover znode, if a cutover was aborted.
    aborted: Option<i32>,
    effects: VecDeque<Effect>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Stage {
    /// No old leader is known.
    Apart,
    /// Clients are served with what the old ensemble commits.
    Following,
    /// The state was taken after the cutover of this version: it may have writes that our ensemble must not have.
    Late(i32),
    /// The cutover is applied, and our own ensemble begins.
    Founding(Cutover),
    /// Our own ensemble has begun; the old one is listened to.
    Over(Cutover),
}

/// Where and when the old history ended.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
struct Cutover {
    zxid: Zxid,
    time: WallTime,
}

/// What a change at the old ensemble asks for.
#[derive(Clone)]
pub(crate) enum Effect {
    /// Of the world.
    World(Output),
    /// The state is this one.
    State(Box<apache_peer::State>),
    /// The next committed transaction.
    Transaction(Transaction),
    /// The old leader takes requests, if the state allows that.
    Serving(Epoch),
    /// The old leader is gone.
    Lost,
    /// An answer to a question of this server.
    Answer(FromLeader),
    /// Everything committed before a sync was applied.
    SyncDone(SyncTag),
    /// Of the operator.
    Notice(Notice),
}

impl Migrator {
    /// Starts a migration from the ensemble with these quorum addresses.
    pub(crate) fn new(
        (me, members): (ServerId, usize),
        servers: &[(String, u16)],
        (tick, init_limit, sync_limit): (Duration, u32, u32),
        tree: TreeConfig,
        now: Instant,
    ) -> Migrator {
        let servers: Vec<MemberAddress> = servers
            .iter()
            .map(|(host, port)| MemberAddress {
                host: host.clone(),
                quorum_port: *port,
                election_port: 0,
            })
            .collect();
        let settings = apache_peer::Settings {
            // The numbers of the old members end below, whatever ours are.
            id: 1 << 32 | i64::try_from(me.0 & 0xffff_ffff).expect("32 bits fit"),
            servers: servers.len(),
            dial_within: tick.max(Duration::from_secs(1)),
            begin_within: tick * init_limit,
            silence_max: tick * sync_limit,
            tree,
        };
        Migrator {
            servers,
            observer: Observer::new(settings, now),
            link: None,
            links: 0,
            stage: Stage::Apart,
            asks_at: now + tick * ASK_TICKS,
            asks_every: tick * ASK_TICKS,
            asked: Asked::default(),
            left_behind: 0,
            differences: 0,
            members,
            aborted: None,
            effects: VecDeque::new(),
        }
    }

    /// Where a server of the old ensemble takes learners.
    pub(crate) fn address_of(&self, server: ServerId) -> Option<&MemberAddress> {
        let place = usize::try_from(u64::MAX - server.0).ok()?;
        self.servers.get(place)
    }

    /// What the last call asks for, in order.
    pub(crate) fn poll_effect(&mut self) -> Option<Effect> {
        while self.effects.is_empty() {
            let output = self.observer.poll_output()?;
            self.take_output(output);
        }
        self.effects.pop_front()
    }

    /// When [`Migrator::on_timeout`] has something to do.
    pub(crate) fn next_deadline(&self) -> Instant {
        let observer = self.observer.next_deadline();
        if self.needs_members() {
            observer.min(self.asks_at)
        } else {
            observer
        }
    }

    pub(crate) fn on_timeout(&mut self, now: Instant) {
        self.observer.handle(now, PeerInput::Timeout);
    }

    /// The link that is open or dialled, to be closed.
    pub(crate) fn into_link(self) -> Option<LinkId> {
        self.link.map(|(link, _)| link)
    }

    /// Whether a link leads to the old ensemble.
    pub(crate) fn has(&self, link: LinkId) -> bool {
        self.link.is_some_and(|(own, _)| own == link)
    }

    /// Something happened on the link to the old ensemble.
    pub(crate) fn on_link(&mut self, now: Instant, input: PeerInput<'_>) {
        if let PeerInput::Disconnected = input {
            self.link = None;
        }
        self.observer.handle(now, input);
    }

    /// Whether our own protocol stands still, and questions for a leader go to the old ensemble or are held.
    pub(crate) fn is_hosted(&self) -> bool {
        !matches!(self.stage, Stage::Over(_))
    }

    /// Whether the old history has ended and our own has no leader yet.
    pub(crate) fn is_founding(&self) -> bool {
        matches!(self.stage, Stage::Founding(_))
    }

    /// Whether what the old ensemble commits is to be applied.
    pub(crate) fn follows(&self) -> bool {
        matches!(self.stage, Stage::Apart | Stage::Following | Stage::Late(_))
    }

    /// Whether a member of ours that speaks is the only hope of this server.
    pub(crate) fn needs_members(&self) -> bool {
        matches!(self.stage, Stage::Apart | Stage::Late(_))
    }

    /// Whether the members of ours are to be asked now: those that have a leader say nothing by themselves.
    pub(crate) fn asks_members(&mut self, now: Instant) -> bool {
        let is_due = self.needs_members() && self.asks_at <= now;
        if is_due {
            self.asks_at = now + self.asks_every;
        }
        is_due
    }

    /// The old leader takes requests. `cutover` is the version of the node [`finish::CUTOVER_ZNODE`] in the state.
    pub(crate) fn on_serving(&mut self, epoch: Epoch, cutover: Option<i32>) -> Option<Role> {
        let server = self.link.map_or(0, |(_, server)| server);
        if !self.follows() {
            return None;
        }
        if let Some(version) = cutover.filter(|version| is_cutover(*version)) {
            self.stage = Stage::Late(version);
            self.notify(Migration::Late);
            return None;
        }
        self.aborted = cutover;
        self.stage = Stage::Following;
        self.notify(Migration::Following {
            server: self.name_of(server),
        });
        Some(Role::Following {
            leader: old_server(server),
            epoch,
        })
    }

    /// The old leader is gone; says whether clients were served through it.
    pub(crate) fn on_lost(&mut self, now: Instant) -> bool {
        let was_serving = self.stage == Stage::Following;
        if self.follows() {
            self.stage = Stage::Apart;
            self.asks_at = now + self.asks_every;
            self.asked = Asked::default();
        }
        was_serving
    }

    /// The state does not fit what the old ensemble commits: a whole one is taken.
    pub(crate) fn start_over(&mut self, now: Instant, why: &str) {
        self.notify(Migration::Unfit { why: why.into() });
        self.observer.start_over(now);
    }

    /// The old leader states another digest of the tree.
    pub(crate) fn on_difference(&mut self, zxid: Zxid) {
        if self.differences == 0 {
            self.notify(Migration::Differs { zxid });
        }
        self.differences += 1;
    }

    /// The cutover was applied: the old history ends here. Returns the last epoch that ours leaves out.
    pub(crate) fn on_cutover(&mut self, header: &TxnHeader) -> Epoch {
        let (zxid, time) = (header.zxid, header.time);
        self.stage = Stage::Founding(Cutover { zxid, time });
        self.notify(Migration::Begun { zxid });
        Epoch(
            zxid.epoch()
                .0
                .saturating_add(EPOCHS_PASSED)
                .min(Epoch::MAX.0 - 1),
        )
    }

    /// An observer has applied the cutover of this version, and will get its data from the new leader. Returns whether
    /// it was serving clients.
    pub(crate) fn on_cutover_as_observer(&mut self, now: Instant, version: i32) -> bool {
        let was_serving = self.on_lost(now);
        self.stage = Stage::Late(version);
        was_serving
    }

    /// A server whose state has the cutover znode sees that it does not count any more: the cutover was aborted.
    /// `cutover` is the version of the node [`finish::CUTOVER_ZNODE`] now.
    pub(crate) fn on_aborted(&mut self, cutover: Option<i32>) -> Option<Role> {
        if cutover.is_some_and(is_cutover) {
            return None;
        }
        let (_, server) = self.link.filter(|_| matches!(self.stage, Stage::Late(_)))?;
        self.aborted = cutover;
        self.stage = Stage::Following;
        self.notify(Migration::CalledOff);
        Some(Role::Following {
            leader: old_server(server),
            epoch: self.observer.last().epoch(),
        })
    }

    /// Our own ensemble has a leader. Returns what it is to be asked, in the order in which clients asked.
    pub(crate) fn on_over(&mut self) -> (Vec<ToLeader>, Vec<SyncTag>) {
        if let Stage::Founding(cutover) = self.stage {
            self.stage = Stage::Over(cutover);
            self.notify(Migration::Over);
        }
        self.asked.take_open()
    }

    /// Something is to be asked of a leader. `timeout_of` says what timeout a client has been granted.
    pub(crate) fn ask(&mut self, question: ToLeader, timeout_of: &TimeoutOf<'_>) {
        match self.stage {
            Stage::Following => self.forward(question, timeout_of),
            // The first leader gives every session its whole time, whoever spoke before.
            Stage::Founding(_) if matches!(question, ToLeader::Touched { .. }) => {}
            Stage::Founding(_) => self.asked.hold(question),
            Stage::Apart | Stage::Late(_) | Stage::Over(_) => {}
        }
    }

    /// Forgets the questions held for the first leader whose clients are gone: a new server may be missing for days.
    pub(crate) fn forget(&mut self, is_abandoned: impl FnMut(&ToLeader) -> bool) {
        self.asked.forget(is_abandoned);
    }

    /// A client wants to see everything that is committed now.
    pub(crate) fn sync(&mut self, tag: SyncTag) {
        self.asked.sync(tag);
        if self.stage == Stage::Following {
            self.observer.sync();
        }
    }

    /// The request of this server that a transaction answers.
    pub(crate) fn take_asked(&mut self, transaction: &Transaction) -> Option<RequestTag> {
        self.asked.settle(&transaction.header, &transaction.txn)
    }

    /// The old ensemble committed something after the cutover. New servers may wait for others long before they serve.
    pub(crate) fn on_left_behind(&mut self, transaction: &Transaction) {
        let (Stage::Founding(cutover) | Stage::Over(cutover)) = self.stage else {
            return;
        };
        let header = &transaction.header;
        if header.time.0 <= cutover.time.0 + UNDER_WAY_MS {
            return;
        }
        if let Some(path) = outcome::written_path(&transaction.txn) {
            self.left_behind += 1;
            self.notify(Migration::LeftBehind {
                path: path.into(),
                session: header.session,
                zxid: header.zxid,
            });
        }
    }

    /// What `srvr` says of the migration.
    pub(crate) fn show(&self) -> finish::Stage {
        match self.stage {
            Stage::Apart => finish::Stage::Disconnected,
            Stage::Following => finish::Stage::Following {
                zxid: self.observer.last().0,
                servers: self.members,
                diverged: self.differences > 0,
                aborted: self.aborted,
            },
            Stage::Late(version) => finish::Stage::Late {
                version,
                servers: self.members,
            },
            Stage::Founding(_) => finish::Stage::Bootstrapping,
            Stage::Over(_) => finish::Stage::Migrated {
                lost_writes: self.left_behind,
            },
        }
    }

    fn forward(&mut self, question: ToLeader, timeout_of: &TimeoutOf<'_>) {
        match question {
            ToLeader::Request(request) => {
                let knows_containers = self.observer.knows_containers();
                let operation = outcome::operation_for_apache(request.opcode, knows_containers);
                let Some(operation) = operation else {
                    return self.refuse(&request, ErrorCode::Unimplemented);
                };
                // A leader of 3.9 gives a request that it cannot read the place of another transaction, and commits
                // nothing from then on.
                if decode_op(operation, &request.body, usize::MAX).is_err() {
                    return self.refuse(&request, ErrorCode::MarshallingError);
                }
                let (client, opcode) = ((request.session, request.cxid), operation.code());
                self.observer
                    .request(client, opcode, &request.body, &request.identities);
                self.asked.request(request);
            }
            ToLeader::Revalidate {
                tag,
                session,
                timeout_ms,
                scope,
            } => {
                self.observer.revalidate(session, timeout_ms);
                self.asked.revalidate(tag, session, timeout_ms, scope);
            }
            ToLeader::Touched {
                sessions: touched, ..
            } => {
                // The old leader counts the stated timeout from now on.
                for session in touched {
                    if let Some(timeout_ms) = timeout_of(session) {
                        self.observer.touch(session, timeout_ms);
                    }
                }
            }
        }
    }

    fn refuse(&mut self, request: &ForwardedRequest, code: ErrorCode) {
        let refused = FromLeader::Refused {
            tag: request.tag,
            refusal: WireRefusal::Error(code.code()),
            after: Zxid::ZERO,
        };
        self.effects.push_back(Effect::Answer(refused));
    }

    /// Turns an output of the observer into effects, if it has any.
    fn take_output(&mut self, output: PeerOutput) {
        let effect = match output {
            PeerOutput::Dial { server } => {
                self.links += 1;
                // Out of the way of the links between our own servers.
                let link = LinkId(1 << 62 | self.links << 1);
                self.link = Some((link, server));
                let (to, port) = (old_server(server), PeerPort::Quorum);
                let old = &self.servers[server];
                let address = DialAddress::new(old.host.clone(), old.quorum_port);
                Effect::World(Output::PeerDial {
                    link,
                    to,
                    port,
                    address,
                })
            }
            PeerOutput::Send(bytes) => match self.link {
                Some((link, _)) => Effect::World(Output::PeerSend { link, bytes }),
                None => return,
            },
            PeerOutput::Close => match self.link.take() {
                Some((link, _)) => Effect::World(Output::PeerClose { link }),
                None => return,
            },
            PeerOutput::State(state) => Effect::State(state),
            PeerOutput::Transaction(transaction) => Effect::Transaction(transaction),
            PeerOutput::Serving { epoch } => Effect::Serving(epoch),
            PeerOutput::Lost(why) => {
                if let (Some(why), true) = (why, self.follows()) {
                    self.notify(Migration::Left {
                        why: why.to_string(),
                    });
                }
                Effect::Lost
            }
            PeerOutput::Revalidated { session, is_valid } => {
                let Some(tag) = self.asked.on_revalidated(session) else {
                    return;
                };
                let verdict = if is_valid {
                    Verdict::Valid
                } else {
                    Verdict::Expired
                };
                Effect::Answer(FromLeader::Revalidated {
                    tag,
                    verdict,
                    // Every earlier transaction is applied. The observer may have read later ones already, and
                    // waiting for those would hold back other clients' refusals.
                    after: Zxid::ZERO,
                })
            }
            PeerOutput::Synced => match self.asked.on_synced() {
                Some(tag) => Effect::SyncDone(tag),
                None => return,
            },
        };
        self.effects.push_back(effect);
    }

    fn name_of(&self, server: usize) -> String {
        let address = self.servers.get(server);
        address.map_or_else(String::new, |address| {
            alloc::format!("{}:{}", address.host, address.quorum_port)
        })
    }

    fn notify(&mut self, what: Migration) {
        self.effects
            .push_back(Effect::Notice(Notice::Migration(what)));
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::between::Scope;
    use std::vec;

    /// A server that has applied the cutover and waits for the first leader.
    fn founding() -> Migrator {
        let servers = [(String::from("old"), 2888)];
        let patience = (Duration::from_secs(2), 10, 5);
        let tree = TreeConfig::new([1, 2]);
        let now = Instant::from_millis(1_000);
        let mut migrator = Migrator::new((ServerId(1), 3), &servers, patience, tree, now);
        migrator.on_cutover(&TxnHeader {
            session: SessionId::NONE,
            cxid: 0,
            zxid: Zxid(7),
            time: WallTime(0),
        });
        migrator
    }

    #[test]
    fn only_questions_of_clients_that_are_there_wait_for_the_first_leader() {
        let mut migrator = founding();
        for tag in 1..=3 {
            let session = SessionId(7);
            let touched = ToLeader::Touched {
                sessions: vec![session],
            };
            migrator.ask(touched, &|_| None);
            let revalidate = ToLeader::Revalidate {
                tag: RequestTag(tag),
                session,
                timeout_ms: 4_000,
                scope: Scope::Global,
            };
            migrator.ask(revalidate, &|_| None);
        }
        let tag_of = |question: &ToLeader| {
            if let ToLeader::Revalidate { tag, .. } = question {
                Some(tag.0)
            } else {
                None
            }
        };
        migrator.forget(|question| tag_of(question) == Some(2));
        let (held, _) = migrator.on_over();
        let held: Vec<Option<u64>> = held.iter().map(tag_of).collect();
        assert_eq!(held, [Some(1), Some(3)]);
    }
}
