//! `vivarium members`: lists the members of an ensemble, or reconfigures it while it serves.

mod command;
mod list;
mod plan;
mod refusal;
mod status;
#[cfg(test)]
mod tests;

pub use self::command::Command;
use self::command::Request;
use self::list::Listing;
pub use self::list::{ListedMember, table};
use self::plan::{Change, Goal, Step};
use alloc::borrow::ToOwned;
use alloc::boxed::Box;
use alloc::collections::VecDeque;
use alloc::format;
use alloc::string::{String, ToString};
use alloc::vec::Vec;
use core::mem;
use core::time::Duration;
use server_metrics::status::{EnsembleView, client_address};
use zk_types::{ErrorCode, Instant, Membership, ServerId, mutant};

/// The znode that lists the members.
pub const CONFIG_PATH: &str = "/zookeeper/config";

const RETRY_INTERVAL: Duration = Duration::from_millis(500);

/// The response to the last request, or a timeout.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum Input {
    /// The request succeeded. The text is empty for [`Output::Connect`].
    Answered(String),
    /// The answer to [`Output::AskEnsemble`].
    Ensemble(EnsembleView),
    /// A server rejected the request.
    Rejected(ErrorCode),
    /// The request got no answer, for this reason. It may have taken effect.
    Failed(String),
    /// [`Members::next_deadline`] is due. Harmless when it is not.
    Timeout,
}

/// An action for the driver. At most one request is outstanding, and the driver answers it in
/// bounded time.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum Output {
    /// Close the session, if there is one, and open another at one of these comma-separated
    /// addresses.
    Connect(String),
    /// Sync, then read [`CONFIG_PATH`]. Answered by the znode's data.
    ReadConfig,
    /// Send a `reconfig` request. Answered by the new data of [`CONFIG_PATH`].
    Reconfig {
        /// The `server.N` line to add or change.
        joining: Option<String>,
        /// The id of the server to remove.
        leaving: Option<String>,
        /// The version of the configuration that the request applies to.
        version: Option<i64>,
    },
    /// Send the four-letter word `srvr` to this address. Answered by the server's text.
    AskStatus(String),
    /// Send [`server_metrics::status::ENSEMBLE_QUERY`] to this address. Answered by
    /// [`Input::Ensemble`].
    AskEnsemble(String),
    /// Print a progress message. Needs no response.
    Log(String),
    /// The rows of `list`, emitted just before [`Output::Finished`], even if they are incomplete.
    /// Needs no response.
    Listed(Vec<ListedMember>),
    /// The command has ended, with the text for standard output or with an error message.
    Finished(Result<String, String>),
}

/// One run of the command. It keeps no progress of its own: each step follows from the current
/// members, so a command that is repeated after an interruption resumes where it stopped.
#[derive(Clone, Debug)]
pub struct Members {
    request: Request,
    /// The addresses that the operator named.
    servers: String,
    give_up_at: Instant,
    state: State,
    outputs: VecDeque<Output>,
    /// False after a request without an answer: the session's server may have been removed.
    has_session: bool,
    /// The members as last seen; empty until the first read.
    members: Membership,
    /// Derived once, from the first read.
    goals: Vec<Goal>,
    /// The members at the first read.
    first_members: Membership,
    /// A version that the leader has rejected as stale.
    stale_version: Option<u64>,
    last_log: String,
}

#[derive(Clone, Debug)]
enum State {
    /// The first connection is not retried, so that a mistyped address fails at once.
    Starting,
    Reconnecting,
    /// The named servers were unreachable for this reason, so the members are tried.
    ConnectingToMembers(String),
    Reading,
    /// Asks whether the server at this address has caught up, before the change gives it a vote.
    Probing(ServerId, Change, String),
    /// Asks which server has answered at that address.
    Identifying(ServerId, Change),
    Reconfiguring(Change),
    Listing(Box<Listing>),
    Pausing(Instant),
    Finished,
}

impl Members {
    /// Starts a command against `servers`. It retries until `timeout` has passed.
    ///
    /// # Errors
    /// A message for the operator, if an argument is malformed.
    pub fn new(
        now: Instant,
        command: &Command,
        servers: &str,
        timeout: Duration,
    ) -> Result<Members, String> {
        Ok(Members {
            request: Request::parse(command)?,
            servers: servers.to_owned(),
            give_up_at: now + timeout,
            state: State::Starting,
            outputs: VecDeque::from([Output::Connect(servers.to_owned())]),
            has_session: false,
            members: Membership::default(),
            goals: Vec::new(),
            first_members: Membership::default(),
            stale_version: None,
            last_log: String::new(),
        })
    }

    /// Handles one input.
    ///
    /// # Panics
    /// If a response arrives while no request is outstanding.
    pub fn handle(&mut self, now: Instant, input: Input) {
        if let State::Listing(listing) = &mut self.state
            && input != Input::Timeout
        {
            listing.on_answer(input);
            return self.continue_listing();
        }
        let (answer, code) = match input {
            Input::Ensemble(view) if matches!(self.state, State::Identifying(..)) => {
                (Ok(view.server.to_string()), None)
            }
            Input::Ensemble(_) => unreachable!("an answer without a request"),
            Input::Answered(text) => (Ok(text), None),
            Input::Rejected(code) => (Err(code.to_string()), Some(code)),
            Input::Failed(reason) => (Err(reason), None),
            Input::Timeout => {
                if self.next_deadline().is_some_and(|deadline| deadline <= now) {
                    self.read_config();
                }
                return;
            }
        };
        if let Err(message) = self.on_response(now, answer, code) {
            self.finish(Err(message));
        }
    }

    /// The next thing to do.
    pub fn poll_output(&mut self) -> Option<Output> {
        self.outputs.pop_front()
    }

    /// When [`Input::Timeout`] is due.
    pub fn next_deadline(&self) -> Option<Instant> {
        if let State::Pausing(until) = self.state {
            Some(until)
        } else {
            None
        }
    }

    /// Handles the response to the outstanding request. An error ends the command.
    fn on_response(
        &mut self,
        now: Instant,
        answer: Result<String, String>,
        code: Option<ErrorCode>,
    ) -> Result<(), String> {
        match (mem::replace(&mut self.state, State::Finished), answer) {
            (State::Starting | State::Reconnecting | State::ConnectingToMembers(_), Ok(_)) => {
                self.has_session = true;
                self.read_config();
            }
            // A server without a leader rejects sessions, but still reports its view of the
            // ensemble.
            (State::Starting, Err(reason)) if self.request == Request::List => {
                self.list(Err(reason));
            }
            (State::Starting, Err(reason)) => return Err(reason),
            (State::Reconnecting, Err(reason)) => self.connect_to_members(now, reason)?,
            (State::ConnectingToMembers(reason), Err(_)) => self.retry(now, reason)?,
            (State::Reconfiguring(change), Err(reason)) => {
                self.has_session = code.is_some();
                if code == Some(ErrorCode::BadVersion) {
                    self.stale_version = Some(self.members.version());
                }
                // A permanent rejection ends the command here; any other failure is retried.
                let explanation = code.map(|code| refusal::explain(code, &change, &self.members));
                self.retry(now, explanation.transpose()?.unwrap_or(reason))?;
            }
            // The answer to a reconfiguration has the new members, so a removed server is asked
            // nothing more.
            (State::Reading | State::Reconfiguring(_), answer) => {
                match answer.and_then(|text| self.update_members(&text)) {
                    Ok(()) => self.advance(now)?,
                    Err(reason) if self.request == Request::List => return Err(reason),
                    Err(reason) => {
                        self.has_session = false;
                        self.retry(now, reason)?;
                    }
                }
            }
            (State::Probing(id, change, address), answer) => {
                let caught_up = answer.and_then(|text| status::check_caught_up(&text));
                mutant!("members-promotes-unchecked", caught_up = Ok(()));
                match caught_up {
                    Ok(()) => {
                        self.ask(State::Identifying(id, change), Output::AskEnsemble(address));
                    }
                    Err(reason) => self.await_catch_up(now, id, &reason)?,
                }
            }
            (State::Identifying(id, _), Ok(other)) if other != id.to_string() => {
                let reason =
                    format!("server {other} answers at its client address; correct that address");
                self.await_catch_up(now, id, &reason)?;
            }
            // Apache does not state its id.
            (State::Identifying(_, change), _) => self.reconfigure(change),
            (State::Listing(_) | State::Pausing(_) | State::Finished, _) => {
                unreachable!("an answer without a request")
            }
        }
        Ok(())
    }

    fn read_config(&mut self) {
        if self.has_session {
            self.ask(State::Reading, Output::ReadConfig);
        } else {
            self.ask(State::Reconnecting, Output::Connect(self.servers.clone()));
        }
    }

    /// The servers that the operator named may have been removed by this very command.
    fn connect_to_members(&mut self, now: Instant, reason: String) -> Result<(), String> {
        let members = self.members.iter();
        let addresses: Vec<String> = members
            .filter_map(|(_, one)| client_address(one, None))
            .collect();
        if addresses.is_empty() {
            return self.retry(now, reason);
        }
        let connect = Output::Connect(addresses.join(","));
        self.ask(State::ConnectingToMembers(reason), connect);
        Ok(())
    }

    fn update_members(&mut self, text: &str) -> Result<(), String> {
        let members = Membership::parse(text).map_err(|error| error.to_string())?;
        if !is_same_ensemble(&self.members, &members) {
            return Err("a server of another ensemble answers at a member's address".to_owned());
        }
        self.members = members;
        Ok(())
    }

    /// Takes the next step from the members just seen.
    fn advance(&mut self, now: Instant) -> Result<(), String> {
        if self.members.is_empty() {
            return Err(
                "this is a standalone server, or its migration is not finished; to let others join a \
                 standalone server, give it a `myid` file and its own server.N line, set \
                 standaloneEnabled=false and reconfigEnabled=true, and restart it"
                    .to_owned(),
            );
        }
        if self.request == Request::List {
            self.list(Ok(self.members.clone()));
            return Ok(());
        }
        if self.goals.is_empty() {
            self.goals = self.request.goals(&self.members)?;
            self.first_members = self.members.clone();
        }
        match plan::next(&self.goals, &self.members)? {
            Step::Done => {
                for goal in mem::take(&mut self.goals) {
                    self.log(goal.outcome(&self.first_members));
                }
                self.finish(Ok(String::new()));
            }
            Step::Change(change) => self.reconfigure(change),
            Step::Promote(id, member) => match client_address(&member, None) {
                Some(address) => {
                    let probing = State::Probing(id, Change::Join(id, member), address.clone());
                    self.ask(probing, Output::AskStatus(address));
                }
                None => self.await_catch_up(now, id, "its line has only wildcard addresses")?,
            },
        }
        Ok(())
    }

    fn await_catch_up(&mut self, now: Instant, id: ServerId, reason: &str) -> Result<(), String> {
        let reason = format!("server {id} has to catch up before it votes ({reason})");
        self.retry(now, reason)
    }

    fn reconfigure(&mut self, change: Change) {
        let (joining, leaving) = match &change {
            Change::Join(id, member) => {
                self.log(format!("adding server.{id}={member}"));
                (Some(format!("server.{id}={member}")), None)
            }
            Change::Leave(id) => {
                self.log(format!("removing server {id}"));
                (None, Some(id.to_string()))
            }
        };
        // The version keeps a concurrent command from invalidating the plan. If a rejected version
        // is still shown after a sync, it comes from the server's own config file, and the leader
        // will never accept it.
        let version = Some(self.members.version()).filter(|seen| self.stale_version != Some(*seen));
        mutant!("members-omits-version", version = None);
        let request = Output::Reconfig {
            joining,
            leaving,
            version: version.map(u64::cast_signed),
        };
        self.ask(State::Reconfiguring(change), request);
    }

    fn list(&mut self, members: Result<Membership, String>) {
        self.state = State::Listing(Box::new(Listing::new(members, &self.servers)));
        self.continue_listing();
    }

    fn continue_listing(&mut self) {
        let State::Listing(listing) = &mut self.state else {
            unreachable!("the command is listing");
        };
        if let Some(request) = listing.next_request() {
            return self.outputs.push_back(request);
        }
        let (rows, failure) = listing.finish();
        let result = failure.map_or_else(|| Ok(table(&rows)), Err);
        if !rows.is_empty() {
            self.outputs.push_back(Output::Listed(rows));
        }
        self.finish(result);
    }

    fn retry(&mut self, now: Instant, reason: String) -> Result<(), String> {
        if now >= self.give_up_at {
            return Err(format!(
                "timed out: {reason}; run the command again to resume"
            ));
        }
        self.log(reason);
        self.state = State::Pausing(now + RETRY_INTERVAL);
        Ok(())
    }

    fn ask(&mut self, state: State, request: Output) {
        self.state = state;
        self.outputs.push_back(request);
    }

    fn log(&mut self, text: String) {
        if self.last_log != text {
            self.last_log.clone_from(&text);
            self.outputs.push_back(Output::Log(text));
        }
    }

    fn finish(&mut self, result: Result<String, String>) {
        self.state = State::Finished;
        self.outputs.push_back(Output::Finished(result));
    }
}

/// Whether two lists can belong to one ensemble. From the operator's machine, an address such as
/// `127.0.0.1` in a member's line may reach another ensemble.
fn is_same_ensemble(earlier: &Membership, later: &Membership) -> bool {
    let mut members = earlier.iter();
    earlier.is_empty()
        || members.any(|(id, member)| {
            later
                .get(id)
                .is_some_and(|now| now.addresses == member.addresses)
        })
}
