//! Shows on standard error how far a range of seeds has got.

use crate::seeds::{Seeds, now};
use indicatif::{ProgressBar, ProgressStyle};
use std::time::{Duration, Instant};

/// How often a log gets a line. A terminal gets a bar instead.
const LINE_INTERVAL: Duration = Duration::from_secs(5);

pub(crate) struct Progress {
    bar: ProgressBar,
    next_line: Instant,
}

impl Progress {
    pub(crate) fn new(seeds: &Seeds) -> Self {
        let bar = ProgressBar::new((seeds.end() - seeds.start()).saturating_add(1));
        let style = ProgressStyle::with_template("{wide_bar} {pos} of {len} seeds, {msg}");
        bar.set_style(style.expect("the template is valid"));
        let next_line = now();
        Self { bar, next_line }
    }

    /// Counts a finished run.
    #[expect(clippy::print_stderr, reason = "keeps apart from the results")]
    pub(crate) fn advance(&mut self, failures: usize) {
        let (done, all) = (self.bar.position() + 1, self.bar.length().unwrap_or(0));
        let failed = format!("{failures} failed");
        if self.bar.is_hidden() && done < all && now() >= self.next_line {
            self.next_line = now() + LINE_INTERVAL;
            eprintln!("{done} of {all} seeds, {failed}");
        }
        self.bar.set_message(failed);
        self.bar.set_position(done);
    }

    /// Lets `print` write without the bar getting in the way.
    pub(crate) fn suspend(&self, print: impl FnOnce()) {
        self.bar.suspend(print);
    }
}

impl Drop for Progress {
    fn drop(&mut self) {
        self.bar.finish_and_clear();
    }
}
