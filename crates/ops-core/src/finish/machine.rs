//! The state machine of `vivarium migrate finish`. It polls the old (Apache) and new (Vivarium)
//! servers with four-letter words, and then requests the cutover, after which the new servers
//! accept writes themselves.
//!
//! ```text
//! +-> srvr (new) -> srvr (old) -> mntr (old leader) -> cons (old) -> write the cutover znode -+
//! |                    '-> once: a session on each old server, to identify it -+              |
//! +--------------------------------- pause <-----------------------------------+--------------+
//! ```
//!
//! Once a new server states that it was migrated, an old one is asked whether it had that cutover.

use super::Answer;
use super::error::{Error, Obstacle};
use super::membership::{Identity, OldEnsemble};
use super::new_server::{NewServer, Stage};
use super::old_server::OldServer;
use super::plan::{Plan, Step, is_undecided};
use super::setting::Settings;
use alloc::collections::{BTreeMap, BTreeSet, VecDeque};
use alloc::format;
use alloc::string::String;
use alloc::vec::Vec;
use core::time::Duration;
use zk_types::{Instant, mutant};

/// The pause between two rounds of polling.
const PAUSE: Duration = Duration::from_millis(200);

/// How long a new voter gets to try again, in case the one that it missed has only just started.
const RECHECK: Duration = Duration::from_secs(2);

/// Responses to a four-letter word, by address.
type Responses = BTreeMap<String, Result<String, String>>;

/// The arguments of the command.
#[derive(Clone, Debug)]
#[non_exhaustive]
pub struct Options {
    /// The client addresses of the new servers.
    pub new: Vec<String>,
    /// The client addresses of the old servers.
    pub old: Vec<String>,
    /// The ids of old servers that the operator has stopped for good.
    pub down: Vec<u64>,
    /// How long to wait for the new ensemble.
    pub timeout: Duration,
}

impl Options {
    /// Creates options with no old server declared down.
    pub fn new(new: Vec<String>, old: Vec<String>, timeout: Duration) -> Options {
        Options {
            new,
            old,
            down: Vec::new(),
            timeout,
        }
    }
}

/// An input from the driver, which answers every request exactly once, if necessary with a timeout
/// error.
#[derive(Clone, Debug)]
#[non_exhaustive]
pub enum Input {
    /// The answer to [`Output::Ask`].
    Response(Answer<String>),
    /// The answer to [`Output::Identify`].
    Identified(Answer<Identity>),
    /// The answer to [`Output::Write`]. A lost response or a version conflict is `Ok`: the next
    /// round shows what happened.
    Written(Result<(), WriteError>),
    /// [`Finish::next_deadline`] has passed.
    Timeout,
}

/// A write failure that a retry cannot fix.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum WriteError {
    /// An ACL forbids it.
    NoAuth,
    /// No session could be opened.
    NoSession(String),
}

/// An action for the driver. Requests that are pending together may run concurrently.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum Output {
    /// Send a four-letter word.
    Ask {
        /// The server's address.
        server: String,
        /// The word.
        word: &'static str,
    },
    /// Open a session on this server, read `/zookeeper/config` and [`super::CUTOVER_ZNODE`], and
    /// close the session.
    Identify {
        /// The server's address.
        server: String,
    },
    /// Write to [`super::CUTOVER_ZNODE`].
    Write {
        /// Any one of these servers will do.
        servers: Vec<String>,
        /// The request.
        write: Write,
    },
    /// Print a progress message.
    Progress(&'static str),
    /// The command is over.
    Finished(Result<(), Error>),
    /// Print a warning.
    Warning(String),
}

/// A request for the cutover znode.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum Write {
    /// Create it, with an open ACL.
    Create,
    /// Set its data, if it has this version.
    SetData(i32),
    /// Delete it, whatever its version.
    Delete,
}

/// The response or timer that the machine is waiting for.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Phase {
    NewSrvr,
    OldSrvr,
    Identities,
    LeaderMntr,
    OldCons,
    /// After the cutover: looks for an old server that still runs.
    RemainingSrvr,
    /// Asks that server whether the cutover was its own.
    OldCutover,
    Write,
    Cleanup,
    Pause(Instant),
    Done,
}

/// The state machine of `vivarium migrate finish`.
#[derive(Clone, Debug)]
pub struct Finish {
    options: Options,
    deadline: Instant,
    rechecks_until: Instant,
    plan: Plan,
    phase: Phase,
    has_aborted: bool,
    /// The missing settings that a warning has named.
    warned_of: Settings,
    /// The servers that have yet to answer in this phase.
    pending: BTreeSet<String>,
    /// This phase's responses. In [`Phase::Identities`] it holds only the failures.
    responses: Responses,
    new: Vec<Answer<NewServer>>,
    old_srvr: Vec<Answer<String>>,
    old_ensemble: OldEnsemble,
    outputs: VecDeque<Output>,
}

impl Finish {
    /// Starts the command; its first outputs are ready.
    pub fn new(now: Instant, options: Options) -> Finish {
        let mut finish = Finish {
            deadline: now + options.timeout,
            rechecks_until: now + RECHECK.min(options.timeout),
            options,
            plan: Plan::default(),
            phase: Phase::Pause(now),
            has_aborted: false,
            warned_of: Settings::default(),
            pending: BTreeSet::new(),
            responses: BTreeMap::new(),
            new: Vec::new(),
            old_srvr: Vec::new(),
            old_ensemble: OldEnsemble::default(),
            outputs: VecDeque::new(),
        };
        if finish.options.old.is_empty() {
            finish.end(Err(Error::Refused(Obstacle::NoOldServers)));
        }
        finish.handle(now, Input::Timeout);
        finish
    }

    /// Handles one input.
    ///
    /// # Panics
    /// If the input answers no pending request.
    pub fn handle(&mut self, now: Instant, input: Input) {
        let server = match input {
            Input::Timeout => {
                if self.next_deadline().is_some_and(|due| due <= now) {
                    self.send_word(now, Phase::NewSrvr, self.options.new.clone(), "srvr");
                }
                return;
            }
            Input::Written(result) => return self.on_written(now, result),
            Input::Identified((server, Ok(identity)))
                if self.phase == Phase::OldCutover && identity.denies_cutover =>
            {
                return self.end(Err(Error::CannotTell(Obstacle::NoCutover(server))));
            }
            Input::Identified((server, Ok(identity))) => {
                self.old_ensemble.insert(server.clone(), identity);
                server
            }
            Input::Identified((server, Err(why))) => {
                self.responses.insert(server.clone(), Err(why));
                server
            }
            Input::Response((server, response)) => {
                self.responses.insert(server.clone(), response);
                server
            }
        };
        assert!(self.pending.remove(&server), "{server} was not asked");
        self.advance(now);
    }

    /// The next output, if there is one.
    pub fn poll_output(&mut self) -> Option<Output> {
        self.outputs.pop_front()
    }

    /// When [`Input::Timeout`] is due. There is no deadline while a request is pending.
    pub fn next_deadline(&self) -> Option<Instant> {
        if let Phase::Pause(until) = self.phase {
            Some(until)
        } else {
            None
        }
    }

    fn send_word(&mut self, now: Instant, phase: Phase, servers: Vec<String>, word: &'static str) {
        self.request(now, phase, servers, |server| Output::Ask { server, word });
    }

    fn request(
        &mut self,
        now: Instant,
        phase: Phase,
        servers: Vec<String>,
        request: impl Fn(String) -> Output,
    ) {
        self.phase = phase;
        self.pending = servers.into_iter().collect();
        let requests = self.pending.iter().cloned().map(request);
        self.outputs.extend(requests);
        self.advance(now);
    }

    /// Ends the phase once every server has answered.
    fn advance(&mut self, now: Instant) {
        if !self.pending.is_empty() {
            return;
        }
        let responses = core::mem::take(&mut self.responses);
        match self.phase {
            Phase::NewSrvr => self.on_new_srvr(now, responses),
            Phase::OldSrvr => self.on_old_srvr(now, responses),
            Phase::Identities => match responses.into_iter().next() {
                Some((server, Err(why))) => {
                    self.on_obstacle(now, Obstacle::OldServerUnavailable { server, why });
                }
                // The servers must have dropped these sessions' connections before clients are
                // counted.
                Some((_, Ok(_))) | None => self.pause(now),
            },
            Phase::LeaderMntr => self.on_leader_mntr(now, &responses),
            Phase::OldCons => {
                let old = self.old_servers(&responses);
                let step = self.plan.with_old_servers(&self.new, &old);
                self.execute(now, step);
            }
            Phase::RemainingSrvr => {
                self.old_srvr = responses.into_iter().collect();
                let old = self.old_servers(&BTreeMap::new()).into_iter();
                let mut running = old.filter_map(|(server, old)| old.is_ok().then_some(server));
                let one = running.next().into_iter().collect();
                let identify = |server| Output::Identify { server };
                self.request(now, Phase::OldCutover, one, identify);
            }
            // The old servers may be stopped by now, so only a denial counts.
            Phase::OldCutover => self.clean_up(),
            Phase::Write | Phase::Cleanup | Phase::Pause(_) | Phase::Done => {
                unreachable!("no server is asked in this phase")
            }
        }
    }

    fn on_new_srvr(&mut self, now: Instant, responses: Responses) {
        let parse = |(server, srvr): Answer<String>| {
            (server, srvr.and_then(|srvr| NewServer::parse(&srvr)))
        };
        self.new = responses.into_iter().map(parse).collect();
        self.warn_of_settings();
        mutant!("finish-takes-silence-for-success", {
            let is_silent = |new: &NewServer| new.stage == Stage::Unknown;
            if self
                .new
                .iter()
                .all(|(_, new)| new.as_ref().is_ok_and(is_silent))
            {
                return self.clean_up();
            }
        });
        match self.plan.with_new_servers(&self.new) {
            Some(step) => self.execute(now, step),
            None => self.ask_old_srvr(now, Phase::OldSrvr),
        }
    }

    /// Any voter may lead, so a setting that one server lacks is enough.
    fn warn_of_settings(&mut self) {
        for (server, new) in &self.new {
            for setting in new.iter().flat_map(|new| new.lacks.iter()) {
                if self.warned_of.insert(setting) {
                    self.outputs.push_back(Output::Warning(format!(
                        "{server} lacks a setting: {setting} on every new server, and restart them one at a time"
                    )));
                }
            }
        }
    }

    /// Two connections to one server would count each other as clients, so each server is asked at
    /// one address.
    fn ask_old_srvr(&mut self, now: Instant, phase: Phase) {
        let mut servers = self.options.old.clone();
        servers.retain(|server| self.old_ensemble.alias_of(server).is_none());
        self.send_word(now, phase, servers, "srvr");
    }

    fn on_old_srvr(&mut self, now: Instant, responses: Responses) {
        self.old_srvr = responses.into_iter().collect();
        let (mut unidentified, mut leaders) = (Vec::new(), Vec::new());
        for (server, old) in self.old_servers(&BTreeMap::new()) {
            match old {
                Err(why) => {
                    return self.on_obstacle(now, Obstacle::OldServerUnavailable { server, why });
                }
                Ok(_) if !self.old_ensemble.knows(&server) => unidentified.push(server),
                Ok(old) if old.is_leader => leaders.push(server),
                Ok(_) => {}
            }
        }
        if unidentified.is_empty() {
            return self.send_word(now, Phase::LeaderMntr, leaders, "mntr");
        }
        let identify = |server| Output::Identify { server };
        self.request(now, Phase::Identities, unidentified, identify);
    }

    fn on_leader_mntr(&mut self, now: Instant, responses: &Responses) {
        let mntr = responses.values().flatten().next().map(String::as_str);
        let complete = self
            .old_ensemble
            .check(&self.options.down, mntr, self.new.len());
        mutant!("cutover-without-every-old-server", complete = Ok(()));
        if let Err(obstacle) = complete {
            return self.on_obstacle(now, obstacle);
        }
        let servers = self.old_srvr.iter().map(|(server, _)| server.clone());
        self.send_word(now, Phase::OldCons, servers.collect(), "cons");
    }

    fn old_servers(&self, cons: &Responses) -> Vec<Answer<OldServer>> {
        let parse = |(server, srvr): Answer<String>| {
            let cons = cons.get(&server).and_then(|cons| cons.as_deref().ok());
            (server, srvr.and_then(|srvr| OldServer::parse(&srvr, cons)))
        };
        self.old_srvr.iter().cloned().map(parse).collect()
    }

    fn on_obstacle(&mut self, now: Instant, obstacle: Obstacle) {
        self.execute(now, self.plan.on_obstacle(obstacle));
    }

    fn execute(&mut self, now: Instant, step: Step) {
        match step {
            Step::Cutover { version } => {
                self.outputs
                    .push_back(Output::Progress("requesting the cutover"));
                let write = version.map_or(Write::Create, Write::SetData);
                self.write(Phase::Write, self.options.new.clone(), write);
            }
            Step::Abort { version } => {
                self.has_aborted = true;
                self.rechecks_until = now + RECHECK;
                let progress = "every new server missed the cutover; aborting it to try again";
                self.outputs.push_back(Output::Progress(progress));
                self.write(
                    Phase::Write,
                    self.options.old.clone(),
                    Write::SetData(version),
                );
            }
            Step::Wait(obstacle) => self.wait(now, obstacle),
            Step::Refuse(Obstacle::Unreached(..)) if now < self.rechecks_until => self.pause(now),
            Step::Refuse(obstacle) if self.has_aborted => self.fail(Error::Aborted, obstacle),
            Step::Refuse(obstacle) => self.fail(Error::Refused, obstacle),
            Step::Done => self.ask_old_srvr(now, Phase::RemainingSrvr),
        }
    }

    fn write(&mut self, phase: Phase, servers: Vec<String>, write: Write) {
        self.phase = phase;
        self.outputs.push_back(Output::Write { servers, write });
    }

    /// A second request for the cutover creates the znode in the new ensemble, where it means
    /// nothing. A server that has not answered could pass the deletion on to the old ensemble, and
    /// empty new servers would then serve that one's data again.
    fn clean_up(&mut self) {
        let answered = self.new.iter().filter(|(_, new)| new.is_ok());
        let servers = answered.map(|(server, _)| server.clone()).collect();
        self.write(Phase::Cleanup, servers, Write::Delete);
    }

    fn on_written(&mut self, now: Instant, result: Result<(), WriteError>) {
        if self.phase == Phase::Cleanup {
            self.warn_of_leftovers();
            return self.end(Ok(()));
        }
        assert_eq!(self.phase, Phase::Write, "no write was requested");
        match result {
            Ok(()) => self.wait(now, Obstacle::WritePending),
            Err(WriteError::NoAuth) => self.end(Err(Error::NoAuth)),
            Err(WriteError::NoSession(why)) => self.end(Err(Error::NoSession(why))),
        }
    }

    /// Says what the operator should know before stopping the old servers.
    fn warn_of_leftovers(&mut self) {
        let mut most_lost = 0;
        for (server, new) in &self.new {
            match new.as_ref().map(|new| new.stage) {
                Ok(Stage::Migrated { lost_writes }) => most_lost = most_lost.max(lost_writes),
                Ok(_) => {}
                Err(why) => self.outputs.push_back(Output::Warning(format!(
                    "the new server {server} is not available: {why}"
                ))),
            }
        }
        if most_lost > 0 {
            self.outputs.push_back(Output::Warning(format!(
                "writes to the old ensemble after the cutover, which were not migrated: {most_lost}; the new \
                 servers' logs have some paths, and `vivarium inspect` on Apache's transaction log shows all. Keep \
                 the old data until you have checked them"
            )));
        }
    }

    fn wait(&mut self, now: Instant, obstacle: Obstacle) {
        if now >= self.deadline {
            return self.fail(Error::TimedOut, obstacle);
        }
        self.pause(now);
    }

    fn pause(&mut self, now: Instant) {
        self.phase = Phase::Pause(now + PAUSE);
    }

    /// Ends with `error`, unless that could be read as "nothing was migrated" when nobody knows.
    fn fail(&mut self, error: fn(Obstacle) -> Error, obstacle: Obstacle) {
        let error = if is_undecided(&self.new) {
            Error::CannotTell
        } else {
            error
        };
        self.end(Err(error(obstacle)));
    }

    fn end(&mut self, result: Result<(), Error>) {
        self.phase = Phase::Done;
        self.outputs.push_back(Output::Finished(result));
    }
}
