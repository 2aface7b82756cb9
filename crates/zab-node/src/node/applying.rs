//! Applies committed records, and answers the requests behind them.

use super::entry::{Entry, Header};
use super::{Change, Context, Node, Output, RequestError, StateMachine, UnknownCommand};
use core::time::Duration;
use zab_core::ConfigRecord;
use zk_types::{Bytes, Record, RecordBody, Zxid};

impl<M: StateMachine> Node<M> {
    pub(super) fn apply_all(&mut self, records: &[Record]) {
        for record in records {
            if !self.is_stopped {
                self.apply(record);
            }
        }
    }

    fn apply(&mut self, record: &Record) {
        let zxid = record.zxid;
        match &record.body {
            RecordBody::Marker => {}
            RecordBody::Txn(payload) => {
                match Entry::parse(payload).and_then(|entry| Ok((entry.header, entry.command()?))) {
                    Ok((header, command)) => self.apply_entry(zxid, payload, header, command),
                    Err(reason) => return self.stop(Output::Stop(UnknownCommand { zxid, reason })),
                }
            }
            RecordBody::Config(body) => {
                if let Some(ConfigRecord { members, .. }) = ConfigRecord::decode(body) {
                    self.state.members = Some(members);
                    self.report_members();
                }
                let id = self.requests.finish(zxid, None);
                self.outputs
                    .extend(id.map(|id| Output::Reconfigured { id }));
            }
        }
        self.store.on_applied(record);
    }

    fn apply_entry(
        &mut self,
        zxid: Zxid,
        payload: &Bytes,
        header: Option<Header>,
        command: Option<M::Command>,
    ) {
        let state = &mut self.state;
        state.count_command(payload);
        state.format = state.format.max(Some(if header.is_some() { 2 } else { 1 }));
        let Header {
            time_ms, sequence, ..
        } = header.unwrap_or_default();
        state.time_ms = state.time_ms.max(time_ms);
        if sequence.is_some_and(|sequence| !state.senders.accept(sequence, command.is_none(), zxid))
        {
            return;
        }
        let id = self.requests.finish(zxid, sequence);
        if let Some(command) = command {
            let reply = self.state.machine.apply_with(command, self.context(zxid));
            self.report_change(zxid, Some(payload));
            self.outputs
                .extend(id.map(|id| Output::Applied { id, reply }));
        } else if let Some(id) = id {
            self.fail(id, RequestError::InvalidCommand);
        }
    }

    pub(super) fn report_change(&mut self, zxid: Zxid, payload: Option<&Bytes>) {
        if self.settings.reports_changes {
            let (context, payload) = (self.context(zxid), payload.cloned());
            self.outputs
                .push_back(Output::Changed(Change { context, payload }));
        }
    }

    fn context(&self, zxid: Zxid) -> Context {
        Context::new(zxid, Duration::from_millis(self.state.time_ms))
    }
}
