//! Keeps the start and the stop of a healthy ensemble quiet.

use replica::Notice;
use shell_std::{EventSink, ServerEvent, serves};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU16, Ordering::SeqCst};
use std::time::Duration;
use zab_core::io::Note;
use zk_types::Standing;

/// Drops the warnings that only follow from the way in which an ensemble is run.
pub(crate) struct WarningFilter {
    is_stopping: Arc<AtomicBool>,
    /// The servers of a new ensemble that have yet to serve.
    newcomers: Arc<AtomicU16>,
}

impl WarningFilter {
    pub(crate) fn new(newcomers: u16) -> WarningFilter {
        WarningFilter {
            is_stopping: Arc::default(),
            newcomers: Arc::new(newcomers.into()),
        }
    }

    /// Wraps the default sink of one server.
    pub(crate) fn wrap(&self, mut print: EventSink) -> EventSink {
        let (is_stopping, mut has_served) = (Arc::clone(&self.is_stopping), false);
        let newcomers = Arc::clone(&self.newcomers);
        Box::new(move |event| {
            if !has_served
                && matches!(event, ServerEvent::Replica(Notice::Role(role)) if serves(*role))
            {
                has_served = true;
                let _ = newcomers.try_update(SeqCst, SeqCst, |left| left.checked_sub(1));
            }
            let is_short_wait = matches!(
                event,
                ServerEvent::Replica(Notice::Waiting { waited, .. }) if *waited < FIRST_ELECTION
            );
            let is_routine = is_short_wait && !has_served
                || follows_a_slow_bootstrap(event) && newcomers.load(SeqCst) > 0;
            if !is_stopping.load(SeqCst) && !is_routine {
                print(event);
            }
        })
    }

    /// Servers stop one after another, so the last would report that it has lost the others.
    pub(crate) fn on_stopping(&self) {
        self.is_stopping.store(true, SeqCst);
    }
}

/// On a busy machine, a new server can see the others finish the bootstrap before it does. It then
/// assumes that its disk was wiped, and connects to the leader again.
fn follows_a_slow_bootstrap(event: &ServerEvent) -> bool {
    matches!(
        event,
        ServerEvent::Replica(Notice::Note(
            Note::Standing(Standing::Amnesiac) | Note::LearnerLost { .. }
        ))
    )
}

/// A server warns after a few ticks without a leader. With the short tick of a test, an ordinary
/// start can take that long.
const FIRST_ELECTION: Duration = Duration::from_secs(5);

#[cfg(test)]
mod tests {
    use super::*;
    use std::sync::mpsc;
    use zab_core::Role;

    #[test]
    fn an_empty_disk_is_a_warning_except_while_a_new_ensemble_starts() {
        let empty_disk = ServerEvent::Replica(Notice::Note(Note::Standing(Standing::Amnesiac)));
        let epoch = zk_types::Epoch(1);
        let leads = ServerEvent::Replica(Notice::Role(Role::Leading { epoch }));
        for (newcomers, expected) in [(0, 2), (1, 1), (2, 0)] {
            let (warn, warnings) = mpsc::channel();
            let print = Box::new(move |event: &ServerEvent| warn.send(event.is_warning()).unwrap());
            let mut sink = WarningFilter::new(newcomers).wrap(print);
            for event in [&empty_disk, &leads, &leads, &empty_disk] {
                sink(event);
            }
            assert_eq!(warnings.try_iter().filter(|it| *it).count(), expected);
        }
    }
}
