//! How long a server's oldest write has waited for its disk. A disk that is always busy need not
//! be slow.

use sim_environment::Micros;
use std::collections::VecDeque;
use zk_types::Zxid;

#[derive(Clone, Default)]
pub(super) struct DiskWait {
    durable: Zxid,
    /// The end of the log after each step that wrote, with the step's time.
    pending: VecDeque<(Zxid, Micros)>,
}

impl DiskWait {
    /// `writing` is the end of the log, if any write is pending.
    pub(super) fn on_step(&mut self, now: Micros, durable: Zxid, writing: Option<Zxid>) {
        if std::mem::replace(&mut self.durable, durable) != durable {
            self.pending.retain(|(last, _)| *last > durable);
        }
        match writing {
            None => self.pending.clear(),
            Some(last) if self.pending.back().is_some_and(|it| it.0 == last) => {}
            Some(last) => self.pending.push_back((last, now)),
        }
    }

    pub(super) fn longest(&self, now: Micros) -> Micros {
        self.pending.front().map_or(0, |(_, since)| now - since)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_the_oldest_pending_write_of_a_busy_disk_counts() {
        let mut wait = DiskWait::default();
        for step in 3..100 {
            wait.on_step(step, Zxid(step - 3), Some(Zxid(step)));
        }
        assert_eq!(wait.longest(100), 3);
        wait.on_step(100, Zxid(99), None);
        assert_eq!(wait.longest(200), 0);
    }
}
