//! Draws a fault that follows a write whose size is near a limit. With `sizes_near_limits`, some
//! values make their request or record end within 100 bytes of a sector, segment, batch, window,
//! chunk, frame or the memory limit. A server may then crash.

use super::Nemesis;
use super::draw::Draw;
use crate::event::Event;
use crate::handle::Handle;
use sim_script::fault::Fault;

const FAULTS_MAX: u32 = 2;

impl Nemesis {
    /// The record is then often the last that a recovery reads, or the first that a learner lacks.
    pub(crate) fn strike_after_write(&mut self, server: usize, cx: &mut Handle<'_>) {
        let settings = &cx.env.settings;
        if settings.faults.is_empty()
            || self.size_faults == FAULTS_MAX
            || !self.aiming_rng.percent(20)
        {
            return;
        }
        self.size_faults += 1;
        let draw = &mut Draw::new(&mut self.aiming_rng, cx);
        let (tick, disk) = (draw.settings.tick, &draw.settings.disk);
        let commit = 2 * (draw.settings.net.latency_max + disk.sync.1);
        let delay = draw.uniform(1, commit);
        let crash = (draw.any_crash()).back_after(draw.log_uniform(tick / 20, tick));
        let fault = Box::new(Fault::Crash { server, crash });
        cx.env.queue.after(delay, Event::FollowUp(fault));
    }
}
