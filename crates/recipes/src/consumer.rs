//! The consumer's side of the queue recipe, as a state machine. An [`Ask`] is the ID of a request
//! and of its watch.
//!
//! A consumer claims an item in `entries` by creating an ephemeral node of the same name in
//! `taken`. Acknowledging deletes both. If the session ends first, another consumer gets the item.

use crate::directory::{EnsurePath, Progress, child};
use crate::machine::{
    Ask, Input, NO_AUTH, NO_NODE, NODE_EXISTS, Outbox, Output, RecheckBudget, Recipe, ends_session,
    is_transient, multi_error, reported,
};
use crate::producer::{ENTRIES, TAKEN};
use alloc::collections::VecDeque;
use alloc::string::String;
use alloc::vec::Vec;
use client_core::{
    ClientError, ClientRequest, Create, CreateMode, CreateReply, MultiOp, Response, Watcher,
};
use core::mem;
use zk_types::{Acl, mutant};

/// An item that was taken.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct Item {
    /// Its name among the items of the queue.
    pub name: String,
    /// The payload.
    pub data: Vec<u8>,
}

/// A consumer's state.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum Delivery {
    /// The queue has no free item.
    Waiting,
    /// The consumer has this item. Other consumers get the item only after the session has ended.
    Taken(Item),
    /// The item is acknowledged and gone.
    Acknowledged,
    /// The consumer returned its item to the queue, or stopped waiting.
    Returned,
    /// The session ended, or a request was refused. Another consumer gets the item, unless the
    /// error leaves the outcome of an acknowledgement open.
    Failed(ClientError),
}

/// A consumer of one item.
#[derive(Clone, Debug)]
pub struct Consumer {
    path: String,
    token: Vec<u8>,
    acl: Vec<Acl>,
    outbox: Outbox,
    step: Step,
    pending_id: Option<Ask>,
    /// The child watches on `entries` and `taken`, while there is nothing to take.
    watches: Vec<Ask>,
    /// The items that were unclaimed in the last listing.
    free: VecDeque<String>,
    item: Option<Item>,
    /// The final state, once it is decided. It is reported when `is_done` is set.
    final_state: Option<Delivery>,
    is_done: bool,
    rechecks: RecheckBudget,
}

#[derive(Clone, Debug)]
enum Step {
    /// Lists `entries`. The next step lists `taken`.
    ListingItems(Watching),
    ListingTaken(Watching, Vec<String>),
    MakingPath(EnsurePath),
    /// Waits for a watch, because there was nothing to take.
    Idle,
    Claiming(String),
    /// A claim or return has an unknown outcome. Syncs, and then reads the claim's owner
    /// (`ReadingClaim`).
    Syncing(String),
    ReadingClaim(String),
    Reading(String),
    Holding,
    Acknowledging,
    /// An acknowledgement has an unknown outcome. Syncs, and then checks if the item exists
    /// (`CheckingItem`).
    SyncingItem,
    CheckingItem,
    Releasing(String),
}

/// The first listing sets no watch, or each change of a busy queue would wake all consumers.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Watching {
    No,
    Yes,
}

impl Consumer {
    /// A consumer of the queue at `path`, with the layout of kazoo's `LockingQueue`. `token` must
    /// be unique.
    pub fn new(path: &str, token: &str, acl: Vec<Acl>) -> Consumer {
        Consumer::with_free(path, token, acl, VecDeque::new())
    }

    /// As [`Consumer::new`], but first tries the items in `free`, which come from an earlier
    /// consumer's [`Consumer::free`]. That saves listing the queue again.
    pub fn with_free(path: &str, token: &str, acl: Vec<Acl>, free: VecDeque<String>) -> Consumer {
        let mut consumer = Consumer {
            path: path.into(),
            token: token.as_bytes().into(),
            acl,
            outbox: Outbox::default(),
            step: Step::Idle,
            pending_id: None,
            watches: Vec::new(),
            free,
            item: None,
            final_state: None,
            is_done: false,
            rechecks: RecheckBudget::default(),
        };
        consumer.claim_next();
        consumer
    }

    /// The remaining items that were unclaimed in the last listing, in order.
    pub fn free(&self) -> impl Iterator<Item = &str> {
        self.free.iter().map(|name| &**name)
    }

    /// The current state.
    pub fn delivery(&self) -> Delivery {
        match (&self.final_state, &self.item) {
            (Some(final_state), _) if self.is_done => final_state.clone(),
            (_, Some(item)) => Delivery::Taken(item.clone()),
            (_, None) => Delivery::Waiting,
        }
    }

    /// Removes the item from the queue: the work is done. Without an item this is
    /// [`Consumer::give_back`].
    pub fn acknowledge(&mut self) {
        if self.item.is_none() {
            return self.give_back();
        }
        if self.final_state.is_none() {
            self.final_state = Some(Delivery::Acknowledged);
            self.remove_item();
        }
    }

    /// Returns the item to the queue, or stops waiting for one.
    pub fn give_back(&mut self) {
        if self.final_state.is_some() {
            return;
        }
        self.final_state = Some(Delivery::Returned);
        match self.step {
            Step::Holding => {
                let item = self.item.take().expect("it holds an item");
                self.release_claim(item.name);
            }
            Step::Idle | Step::ListingItems(_) | Step::ListingTaken(..) | Step::MakingPath(_) => {
                self.finish();
            }
            // The answer decides whether there is an item to give back.
            Step::Claiming(_) | Step::Syncing(_) | Step::ReadingClaim(_) | Step::Reading(_) => {}
            Step::Releasing(_) | Step::Acknowledging | Step::SyncingItem | Step::CheckingItem => {}
        }
    }

    fn send(&mut self, step: Step, request: ClientRequest) {
        self.step = step;
        self.pending_id = Some(self.outbox.send(request));
    }

    fn list(&mut self, watching: Watching) {
        for watch in mem::take(&mut self.watches) {
            self.outbox.unwatch(watch);
        }
        let path = child(&self.path, ENTRIES);
        let watch = (watching == Watching::Yes).then_some(Watcher::Own);
        mutant!("queue-misses-a-new-item", watch = None);
        let request = ClientRequest::GetChildren { path, watch };
        self.send(Step::ListingItems(watching), request);
        self.note_watch(watching);
    }

    fn note_watch(&mut self, watching: Watching) {
        if watching == Watching::Yes {
            self.watches.extend(self.pending_id);
        }
    }

    fn list_taken(&mut self, watching: Watching, items: Vec<String>) {
        let path = child(&self.path, TAKEN);
        let watch = (watching == Watching::Yes).then_some(Watcher::Own);
        mutant!("queue-misses-a-returned-item", watch = None);
        let request = ClientRequest::GetChildren { path, watch };
        self.send(Step::ListingTaken(watching, items), request);
        self.note_watch(watching);
    }

    fn on_listings(&mut self, watching: Watching, mut items: Vec<String>, taken: &[String]) {
        items.retain(|name| !taken.contains(name));
        items.sort_unstable();
        self.free = items.into();
        match (self.free.is_empty(), watching) {
            (false, _) => self.claim_next(),
            // A watch has already fired, so the listings are stale.
            (true, Watching::Yes) if self.watches.len() < 2 => self.list(Watching::Yes),
            (true, Watching::No) => self.list(Watching::Yes),
            (true, Watching::Yes) => {
                self.step = Step::Idle;
                self.pending_id = None;
            }
        }
    }

    /// Claims the next free item. The multi's check fails if the item was acknowledged in the
    /// meantime.
    fn claim_next(&mut self) {
        if self.final_state.is_some() {
            return self.finish();
        }
        let Some(name) = self.free.pop_front() else {
            return self.list(Watching::No);
        };
        let path = self.item_path(&name);
        let version = None;
        let check = mutant!(
            "queue-removes-what-it-takes",
            MultiOp::Check { path, version },
            MultiOp::Delete { path, version }
        );
        let create = MultiOp::Create(Create {
            path: self.taken_path(&name),
            data: Some(self.token.clone()),
            acl: self.acl.clone(),
            mode: CreateMode::Ephemeral,
            reply: CreateReply::Path,
        });
        self.send(
            Step::Claiming(name),
            ClientRequest::Multi([check, create].into()),
        );
    }

    fn start_again(&mut self) {
        self.free.clear();
        self.claim_next();
    }

    fn read(&mut self, name: String) {
        let path = self.item_path(&name);
        let watch = None;
        self.send(Step::Reading(name), ClientRequest::GetData { path, watch });
    }

    fn remove_item(&mut self) {
        let Item { name, .. } = self.item.as_ref().expect("an item is being acknowledged");
        let delete = |path| MultiOp::Delete {
            path,
            version: None,
        };
        let both = [self.item_path(name), self.taken_path(name)].map(delete);
        self.send(Step::Acknowledging, ClientRequest::Multi(both.into()));
    }

    fn release_claim(&mut self, name: String) {
        let path = self.taken_path(&name);
        let version = None;
        self.send(
            Step::Releasing(name),
            ClientRequest::Delete { path, version },
        );
    }

    fn sync(&mut self, step: Step) {
        let path = self.path.clone();
        self.send(step, ClientRequest::Sync { path });
    }

    fn on_path_progress(&mut self, ensure: EnsurePath, progress: Progress) {
        match progress {
            Progress::Send(request) => self.send(Step::MakingPath(ensure), request),
            Progress::Done => self.list(Watching::No),
            Progress::Failed(error) => self.fail(error),
        }
    }

    fn create_directory(&mut self, part: &str) {
        let ensure = EnsurePath::new(&child(&self.path, part));
        let request = ensure.request(&self.acl);
        self.on_path_progress(ensure, Progress::Send(request));
    }

    fn fail(&mut self, error: ClientError) {
        // A failed clean-up must not hide the first error, which may leave an outcome open.
        if !matches!(self.final_state, Some(Delivery::Failed(_))) {
            self.final_state = Some(Delivery::Failed(error));
        }
        self.finish();
    }

    /// Fails, and releases the claim, so that other consumers need not wait for the session to end.
    fn fail_and_release(&mut self, name: String, error: ClientError) {
        if ends_session(error) {
            return self.fail(error);
        }
        self.note_failure(error);
        if error == NO_NODE {
            // The item may have been given to another consumer.
            self.sync(Step::Syncing(name));
        } else {
            self.release_claim(name);
        }
    }

    fn note_failure(&mut self, error: ClientError) {
        if let None | Some(Delivery::Acknowledged) = self.final_state {
            self.final_state = Some(Delivery::Failed(error));
        }
    }

    fn fail_to_acknowledge(&mut self, error: ClientError) {
        let item = self.item.take().expect("an item is being acknowledged");
        self.fail_and_release(item.name, error);
    }

    fn finish(&mut self) {
        for watch in mem::take(&mut self.watches) {
            self.outbox.unwatch(watch);
        }
        self.pending_id = None;
        self.is_done = true;
    }

    fn item_path(&self, name: &str) -> String {
        child(&child(&self.path, ENTRIES), name)
    }

    fn taken_path(&self, name: &str) -> String {
        child(&child(&self.path, TAKEN), name)
    }

    /// Reads a newly claimed item, or returns it if the caller no longer wants one.
    fn on_claimed(&mut self, name: String) {
        if self.final_state.is_some() {
            self.release_claim(name);
        } else {
            self.read(name);
        }
    }

    fn on_reply(&mut self, result: Result<Response, ClientError>) {
        match (mem::replace(&mut self.step, Step::Idle), result) {
            (Step::ListingItems(watching), Ok(Response::Children { names, .. })) => {
                self.list_taken(watching, names);
            }
            (Step::ListingItems(_), Err(NO_NODE)) => self.create_directory(ENTRIES),
            (Step::ListingTaken(watching, items), Ok(Response::Children { names, .. })) => {
                self.on_listings(watching, items, &names);
            }
            (Step::ListingTaken(..), Err(NO_NODE)) => self.create_directory(TAKEN),
            (Step::ListingItems(_) | Step::ListingTaken(..), Err(error)) if is_transient(error) => {
                self.list(Watching::No);
            }
            (Step::MakingPath(mut ensure), result) => {
                let progress = ensure.on_reply(&result, &self.acl);
                self.on_path_progress(ensure, progress);
            }
            (Step::Claiming(name), Ok(Response::Multi(parts))) => match multi_error(&parts) {
                None => self.on_claimed(name),
                // Another consumer was quicker.
                Some(NODE_EXISTS) => self.claim_next(),
                // The item was acknowledged long ago, so the other listed items may be gone too.
                Some(NO_NODE) => self.start_again(),
                Some(error) => self.fail(error),
            },
            (Step::Claiming(name) | Step::Syncing(name), Err(error)) if is_transient(error) => {
                self.sync(Step::Syncing(name));
            }
            (Step::Syncing(name), Ok(_)) => {
                let path = self.taken_path(&name);
                let watch = None;
                self.send(
                    Step::ReadingClaim(name),
                    ClientRequest::GetData { path, watch },
                );
            }
            (Step::ReadingClaim(name), Ok(Response::Data { data, .. })) => {
                if data.as_deref() == Some(&self.token[..]) {
                    self.on_claimed(name);
                } else {
                    self.claim_next();
                }
            }
            // The item may still be free, and then it comes before the other listed items.
            (Step::ReadingClaim(_), Err(NO_NODE)) => self.start_again(),
            // An unreadable claim belongs to another consumer.
            (Step::ReadingClaim(_), Err(NO_AUTH)) => self.claim_next(),
            (Step::ReadingClaim(name), Err(error)) if is_transient(error) => {
                self.sync(Step::Syncing(name));
            }
            (Step::Reading(name), Ok(Response::Data { data, .. })) => {
                if self.final_state.is_some() {
                    return self.release_claim(name);
                }
                let data = data.unwrap_or_default();
                self.item = Some(Item { name, data });
                self.step = Step::Holding;
                self.pending_id = None;
            }
            // Another client deleted the item without claiming it.
            (Step::Reading(name), Err(NO_NODE)) => self.release_claim(name),
            (Step::Reading(name), Err(error)) if is_transient(error) => self.read(name),
            (Step::Reading(name), Err(error)) => self.fail_and_release(name, error),
            (Step::Acknowledging, Ok(Response::Multi(parts))) => match multi_error(&parts) {
                None => self.finish(),
                Some(error) => self.fail_to_acknowledge(error),
            },
            (Step::Acknowledging | Step::SyncingItem | Step::CheckingItem, Err(error))
                if is_transient(error) || self.rechecks.should_recheck(error) =>
            {
                self.sync(Step::SyncingItem);
            }
            (Step::Acknowledging, Err(error)) => self.fail_to_acknowledge(error),
            (Step::SyncingItem | Step::CheckingItem, Err(error)) => {
                self.note_failure(reported(error, true));
                self.fail_to_acknowledge(error);
            }
            (Step::SyncingItem, Ok(_)) => {
                let Item { name, .. } = self.item.as_ref().expect("an item is being acknowledged");
                let path = self.item_path(name);
                let watch = None;
                self.send(Step::CheckingItem, ClientRequest::Exists { path, watch });
            }
            (Step::CheckingItem, Ok(Response::Exists(None))) => self.finish(),
            (Step::CheckingItem, Ok(_)) => self.remove_item(),
            (Step::Releasing(_), Ok(_) | Err(NO_NODE)) => self.claim_next(),
            // Do not retry blindly: another consumer may have claimed the item since.
            (Step::Releasing(name), Err(error)) if is_transient(error) => {
                self.sync(Step::Syncing(name));
            }
            (
                Step::Claiming(name)
                | Step::Syncing(name)
                | Step::ReadingClaim(name)
                | Step::Releasing(name),
                Err(error),
            ) if self.rechecks.should_recheck(error) => {
                self.note_failure(error);
                self.sync(Step::Syncing(name));
            }
            (_, Err(error)) => self.fail(error),
            (_, Ok(response)) => unreachable!("{response:?} answers another request"),
        }
    }
}

impl Recipe for Consumer {
    fn handle(&mut self, input: Input<'_>) {
        match input {
            Input::Answer { ask, result } if self.pending_id == Some(ask) => self.on_reply(result),
            Input::Event { ask, .. } | Input::WatchEnded { ask } if self.watches.contains(&ask) => {
                self.watches.retain(|watch| *watch != ask);
                if let Step::Idle = self.step
                    && !self.is_done
                {
                    self.list(Watching::No);
                }
            }
            Input::Answer { .. } | Input::Event { .. } | Input::WatchEnded { .. } => {}
        }
    }

    fn poll_output(&mut self) -> Option<Output> {
        self.outbox.poll()
    }

    fn is_over(&self) -> bool {
        self.is_done
    }
}
