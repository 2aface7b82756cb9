//! The files beside the log that a server keeps up to date. Each has one write in flight at most,
//! the newest content wins, and a failed write is retried.

use super::stored::StoredMembers;
use crate::addresses::{FileTicket, FileUpdate};
use crate::io::Output;
use crate::notice::Notice;
use alloc::collections::VecDeque;
use core::time::Duration;
use zk_types::Instant;

/// A read-only file stays read-only for a long time, so the pause between attempts doubles up to 2⁸
/// ticks.
const DOUBLINGS_MAX: u32 = 8;
/// The index of the member file.
const MEMBERS: usize = 0;

#[derive(Clone)]
pub(super) struct Files {
    tick: Duration,
    tickets: u64,
    files: [File; 3],
}

#[derive(Clone, Default)]
struct File {
    waiting: Option<FileUpdate>,
    in_flight: Option<(FileTicket, FileUpdate)>,
    retry_at: Option<Instant>,
    /// Consecutive failures.
    failures: u32,
    /// The last update among them that got a warning.
    reported: Option<FileUpdate>,
}

impl Files {
    pub(super) fn new(tick: Duration) -> Files {
        Files {
            tick,
            tickets: 0,
            files: Default::default(),
        }
    }

    pub(super) fn update(&mut self, update: FileUpdate, outputs: &mut VecDeque<Output>) {
        let index = match update {
            FileUpdate::Members { .. } => MEMBERS,
            FileUpdate::AddressHistory(_) => 1,
            FileUpdate::RemoveInitialize => 2,
        };
        self.files[index].waiting = Some(update);
        self.write(index, outputs);
    }

    /// Returns the update if it has succeeded.
    pub(super) fn on_done(
        &mut self,
        now: Instant,
        ticket: FileTicket,
        outcome: Result<(), &str>,
        stored: &StoredMembers,
        outputs: &mut VecDeque<Output>,
    ) -> Option<FileUpdate> {
        let has_ticket = |file: &File| {
            file.in_flight
                .as_ref()
                .is_some_and(|(issued, _)| *issued == ticket)
        };
        let index = self
            .files
            .iter()
            .position(has_ticket)
            .expect("a ticket is answered once");
        let file = &mut self.files[index];
        let (_, update) = file.in_flight.take().expect("it has the ticket");
        let Err(why) = outcome else {
            (file.failures, file.reported) = (0, None);
            self.write(index, outputs);
            return Some(update);
        };
        // The warning is about the newest content, because the server may stop before its retry.
        let update = file.waiting.get_or_insert(update).clone();
        let is_news = if let FileUpdate::Members { members, is_member } = &update {
            let was_reported = matches!(&file.reported,
                Some(FileUpdate::Members { members: last, is_member: was_member })
                    if last.iter().eq(members.iter()) && was_member == is_member);
            // The operator of a read-only file may have made the change by hand.
            !was_reported && !stored.has_lines(members, *is_member)
        } else {
            file.reported.is_none()
        };
        if is_news {
            file.reported = Some(update.clone());
            let why = why.into();
            outputs.push_back(Output::Notice(Notice::FileNotUpdated { update, why }));
        }
        file.retry_at = Some(now + self.tick * (1 << file.failures.min(DOUBLINGS_MAX)));
        file.failures = file.failures.saturating_add(1);
        None
    }

    /// Whether a write of the members has failed, and waits for its retry.
    pub(super) fn have_members_failed(&self) -> bool {
        self.files[MEMBERS].retry_at.is_some()
    }

    /// Whether an update is neither behind a write nor due for a retry.
    pub(super) fn has_stalled(&self) -> bool {
        let is_idle = |file: &&File| file.in_flight.is_none() && file.retry_at.is_none();
        self.files
            .iter()
            .filter(is_idle)
            .any(|file| file.waiting.is_some())
    }

    pub(super) fn next_deadline(&self) -> Option<Instant> {
        self.files.iter().filter_map(|file| file.retry_at).min()
    }

    pub(super) fn on_timeout(&mut self, now: Instant, outputs: &mut VecDeque<Output>) {
        for index in 0..self.files.len() {
            if self.files[index].retry_at.is_some_and(|at| at <= now) {
                self.write(index, outputs);
            }
        }
    }

    fn write(&mut self, index: usize, outputs: &mut VecDeque<Output>) {
        let file = &mut self.files[index];
        if file.in_flight.is_none()
            && let Some(update) = file.waiting.take()
        {
            self.tickets += 1;
            let ticket = FileTicket(self.tickets);
            file.retry_at = None;
            file.in_flight = Some((ticket, update.clone()));
            outputs.push_back(Output::UpdateFile { ticket, update });
        }
    }
}
