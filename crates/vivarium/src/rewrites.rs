//! Follows the rewrites of the config file, because a stop does not wait for a disk that hangs.

use replica::{FileUpdate, Notice};
use shell_std::{ServerEvent, ServerSettings};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use vivarium_log::Log;
use zk_types::Membership;

#[derive(Clone)]
pub(crate) struct Rewrites(Arc<Mutex<Lists>>);

struct Lists {
    committed: Membership,
    stored: Membership,
}

impl Rewrites {
    pub(crate) fn new(in_file: &Membership) -> Rewrites {
        let (committed, stored) = (in_file.clone(), in_file.clone());
        Rewrites(Arc::new(Mutex::new(Lists { committed, stored })))
    }

    pub(crate) fn attach(self, settings: &mut ServerSettings) {
        let Some(write) = settings.file_writer.take() else {
            return;
        };
        let (rewrites, me) = (self.clone(), settings.replica.config.me);
        settings.file_writer = Some(Arc::new(move |update| {
            write(update)?;
            if let FileUpdate::Members { members, is_member } = update {
                rewrites.lists().stored = match is_member {
                    true => members.clone(),
                    false => members.clone().without_member(me),
                };
            }
            Ok(())
        }));
        let mut next_sink = std::mem::replace(&mut settings.events, Box::new(|_| {}));
        settings.events = Box::new(move |event| {
            if let ServerEvent::Replica(Notice::Members(members)) = event {
                self.lists().committed = members.clone();
            }
            next_sink(event);
        });
    }

    pub(crate) fn warn_if_unfinished(&self, log: Log) {
        let Lists { committed, stored } = &*self.lists();
        if committed.version() > stored.version() && committed.iter().ne(stored.iter()) {
            log.warn(
                "stopped before the disk had finished rewriting the config file, which may list \
                 older members; the log has the change, but check the file before you start this \
                 server with an empty disk",
            );
        }
    }

    fn lists(&self) -> MutexGuard<'_, Lists> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}
