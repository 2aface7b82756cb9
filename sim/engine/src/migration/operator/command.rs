//! Runs the real state machine of `vivarium migrate finish` on the simulated network. The command
//! requests the *cutover*: the write with which Apache hands over to the new ensemble.

use super::{OperatorEvent, note};
use crate::handle::Handle;
use crate::migration::apache::Apache;
use crate::migration::operator::arguments::resolve;
use crate::migration::operator::call::Call;
use ops_core::finish::{Error, Finish, Input, Options, Output, Write};
use sim_environment::{ConnNumber, Micros, Node, Port, Rng, Side, SocketEvent};
use sim_oracles::rule::Rule;
use sim_oracles::violation::Violation;
use sim_script::bound::Bound;
use sim_script::names::client_name;
use sim_script::settings::migration::host;
use std::collections::BTreeMap;
use zk_types::Instant;

#[derive(Clone)]
pub(super) struct Command {
    number: u64,
    machine: Finish,
    started: Micros,
    calls: BTreeMap<ConnNumber, Call>,
    wakes_at: Option<Micros>,
    pub(super) has_requested_cutover: bool,
    pub(super) names_all_new_servers: bool,
}

impl Command {
    pub(super) fn new(number: u64, options: Options, now: Micros) -> Command {
        Command {
            number,
            machine: Finish::new(Instant::from_micros(now), options),
            started: now,
            calls: BTreeMap::new(),
            wakes_at: None,
            has_requested_cutover: false,
            names_all_new_servers: false,
        }
    }

    pub(super) fn owns(&self, conn: ConnNumber) -> bool {
        self.calls.contains_key(&conn)
    }

    pub(super) fn receive(&mut self, event: SocketEvent, cx: &mut Handle<'_>) {
        let call = self
            .calls
            .get_mut(&event.conn)
            .expect("the command owns the connection");
        call.receive(event, cx);
    }

    pub(super) fn kill(self, cx: &mut Handle<'_>) {
        for conn in self.calls.into_keys() {
            cx.env.net.close(conn, Side::Dialler);
        }
    }

    /// Feeds the state machine its pending inputs, and carries out its outputs. Returns the result
    /// when the command ends.
    pub(super) fn advance(
        &mut self,
        node: Node,
        apache: &Apache,
        rng: &mut Rng,
        cx: &mut Handle<'_>,
    ) -> Result<Option<Result<(), Error>>, Violation> {
        let now = cx.env.queue.now();
        let calls = std::mem::take(&mut self.calls).into_iter();
        let (ended, open): (BTreeMap<_, _>, _) = calls.partition(|(_, call)| call.ends_at <= now);
        self.calls = open;
        for (conn, call) in ended {
            cx.env.net.close(conn, Side::Dialler);
            let input = call.into_input();
            self.machine.handle(Instant::from_micros(now), input);
        }
        self.machine
            .handle(Instant::from_micros(now), Input::Timeout);
        let mut bound = Bound::default();
        while let Some(output) = self.machine.poll_output() {
            bound.step();
            let server = match &output {
                Output::Finished(result) => return Ok(Some(result.clone())),
                Output::Progress(words) => {
                    note(&format!("reads: {words}"), cx);
                    continue;
                }
                Output::Warning(words) => {
                    note(&format!("is warned: {words}"), cx);
                    continue;
                }
                Output::Ask { server, .. } | Output::Identify { server } => server,
                Output::Write { servers, write } => {
                    // A write that gives the cutover znode an even version requests the cutover.
                    if *write == Write::Create
                        || matches!(write, Write::SetData(version) if version % 2 == 1)
                    {
                        self.has_requested_cutover = true;
                        self.check_old_servers_drained(apache)?;
                    }
                    &servers[rng.index(servers.len())]
                }
                _ => unreachable!("the machine has no other output"),
            };
            let conn = cx.env.net.dial(node, resolve(server, apache), Port::Client);
            self.calls.insert(conn, Call::new(output, now));
        }
        let calls = self.calls.values().map(|call| call.ends_at);
        let due = calls
            .chain(self.machine.next_deadline().map(Instant::as_micros))
            .min();
        if let Some(due) = due.filter(|due| self.wakes_at != Some(*due)) {
            self.wakes_at = Some(due);
            let wake = OperatorEvent::Wake(self.number);
            cx.env.queue.at(due, wake.into());
        }
        Ok(None)
    }

    /// Fails if a client has been connected to Apache since before the command started, which it
    /// must have noticed.
    fn check_old_servers_drained(&self, apache: &Apache) -> Result<(), Violation> {
        Rule::OldServersDrained.checked();
        let Some((client, server)) = apache.client_since(self.started) else {
            return Ok(());
        };
        let seen = format!(
            "migrate finish requests the cutover, and {} has been connected to {} since before it started",
            client_name(client),
            host(server)
        );
        Err(Rule::OldServersDrained.violated(seen).client(client))
    }
}
