//! The two roles of clients under load: the bystander takes and releases locks, and the others
//! cause the load.

use super::{ClientMode, SimClient};
use crate::event::{ClientEvent, Event};
use crate::host::Context;
use crate::workload::load;
use crate::workload::patterns::{create, delete, get_children};
use client_core::{CreateMode, Watcher};
use sim_model::wire::Tap;
use sim_oracles::load::BYSTANDER;
use sim_oracles::violation::Violation;
use sim_script::fault::LoadKind;
use sim_script::settings::Settings;

const LOCKS_PER_TICK: u64 = 3;
pub(super) const LOCK_PREFIX: &str = "/bystander";

impl SimClient {
    /// The health check is not the bystander's job: it creates a persistent znode, which a full
    /// ensemble refuses.
    pub(super) fn is_bystander(&self, settings: &Settings) -> bool {
        settings.crowd.is_some() && self.index == BYSTANDER && self.mode == ClientMode::Work
    }

    /// Takes and releases a lock, unless the last attempt is still in progress. Like Curator, it
    /// creates the parent as a container.
    pub(super) fn take_lock(
        &mut self,
        taps: &mut [Tap],
        cx: &mut Context<'_>,
    ) -> Result<(), Violation> {
        if !self.is_bystander(cx.settings) {
            return Ok(());
        }
        let next = Event::Client(self.index, ClientEvent::TakeLock);
        cx.queue.after(self.tick / LOCKS_PER_TICK, next);
        if !self.can_submit() || !self.is_idle() || !cx.oracles.load.has_begun() {
            return Ok(());
        }
        let lock = format!("{LOCK_PREFIX}{}", self.next_ticket);
        let holder = format!("{lock}/holder");
        for request in [
            create(lock.clone(), CreateMode::Container, None),
            create(
                holder.clone(),
                CreateMode::Ephemeral,
                Some(self.name().into()),
            ),
            get_children(lock, Some(Watcher::Own)),
            delete(holder, None),
        ] {
            self.ask(request, taps, cx)?;
        }
        Ok(())
    }

    pub(crate) fn send_load(
        &mut self,
        kind: LoadKind,
        count: usize,
        taps: &mut [Tap],
        cx: &mut Context<'_>,
    ) -> Result<(), Violation> {
        if kind == LoadKind::Watches && self.can_submit() {
            self.leaked_watch_bytes += count * load::LEAK_BYTES;
        }
        let tag = format!("{}.{}", self.name(), self.next_ticket);
        for request in load::requests(kind, count, &tag) {
            if self.can_submit() {
                self.ask(request, taps, cx)?;
            }
        }
        Ok(())
    }
}
