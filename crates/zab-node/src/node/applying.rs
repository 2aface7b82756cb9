//! Applies committed records, and answers the requests behind them.

use super::encoding::Encoding;
use super::entry::{Entry, PayloadReader};
use super::proposals::Position;
use super::{Change, Context, Node, Output, RequestError, StateMachine, UnknownCommand};
use alloc::string::String;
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
                if let Err(reason) = self.apply_payload(zxid, payload) {
                    return self.stop(Output::Stop(UnknownCommand { zxid, reason }));
                }
            }
            RecordBody::Config(body) => {
                if let Some(ConfigRecord { members, .. }) = ConfigRecord::decode(body) {
                    self.state.members = Some(members);
                    self.report_members();
                }
                let id = self.requests.finish(Position::first_in(zxid), None);
                self.outputs
                    .extend(id.map(|id| Output::Reconfigured { id }));
            }
        }
        self.store.on_applied(record);
    }

    fn apply_payload(&mut self, zxid: Zxid, payload: &Bytes) -> Result<(), String> {
        let mut reader = PayloadReader::new(payload)?;
        self.state.format = self.state.format.max(Some(reader.format));
        self.state.time_ms = self.state.time_ms.max(reader.time_ms);
        let mut position = Position::first_in(zxid);
        while let Some(entry) = reader.next_entry()? {
            self.apply_entry(position, payload, entry)?;
            position.index += 1;
        }
        self.state.count_commands(position.index, payload);
        self.store.count_as_records(position.index);
        Ok(())
    }

    fn apply_entry(
        &mut self,
        position: Position,
        payload: &Bytes,
        entry: Entry<'_>,
    ) -> Result<(), String> {
        let decode =
            |encoding: Encoding| Ok::<_, String>((encoding, encoding.decode(entry.command)?));
        let command = entry.encoding.map(decode).transpose()?;
        let senders = &mut self.state.senders;
        if let Some(sequence) = entry.sequence
            && !senders.accept(sequence, command.is_none(), position.zxid)
        {
            return Ok(());
        }
        let id = self.requests.finish(position, entry.sequence);
        if let Some((encoding, command)) = command {
            let next = Zxid(self.state.last_command.0.saturating_add(1));
            self.state.last_command = next.max(position.zxid);
            let context = self.context(position.zxid);
            let reply = self.state.machine.apply_with(command, context);
            if self.settings.reports_changes {
                let command = Some((encoding, payload.slice_or_copy(entry.command)));
                self.outputs
                    .push_back(Output::Changed(Change { context, command }));
            }
            if let Some(id) = id {
                self.outputs.push_back(Output::Applied { id, reply });
            }
        } else if let Some(id) = id {
            self.fail(id, RequestError::InvalidCommand);
        }
        Ok(())
    }

    pub(super) fn report_installed_snapshot(&mut self) {
        if self.settings.reports_changes {
            let (context, command) = (self.context(self.store.applied()), None);
            self.outputs
                .push_back(Output::Changed(Change { context, command }));
        }
    }

    fn context(&self, record: Zxid) -> Context {
        let time = Duration::from_millis(self.state.time_ms);
        Context::new(record.max(self.state.last_command), time)
    }
}
