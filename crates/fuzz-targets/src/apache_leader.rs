//! Fuzzes the stream that an observer receives from an Apache leader.

use apache_peer::{Input, Observer, Output, Settings};
use std::time::Duration;
use zk_types::{Instant, Zxid};
use znode_tree::TreeConfig;

/// The first byte chooses where to split the stream. The observer's behaviour must not depend on
/// it.
pub fn apache_leader(bytes: &[u8]) {
    let Some((split_at, stream)) = bytes.split_first() else {
        return;
    };
    let (head, tail) = stream.split_at(usize::from(*split_at).min(stream.len()));
    assert_eq!(feed(&[stream]), feed(&[head, tail]));
}

/// Feeds the pieces to a new observer, and returns its last zxid and the kinds of its outputs.
fn feed(chunks: &[&[u8]]) -> (Zxid, Vec<&'static str>) {
    let settings = Settings {
        id: 1,
        servers: 1,
        dial_within: Duration::from_secs(1),
        begin_within: Duration::from_secs(1),
        silence_max: Duration::from_secs(1),
        tree: TreeConfig::new([1, 2]),
    };
    let now = Instant::from_millis(1);
    let mut observer = Observer::new(settings, now);
    let mut outputs = Vec::new();
    let mut step = |observer: &mut Observer, input: Input<'_>| {
        observer.handle(now, input);
        while let Some(output) = observer.poll_output() {
            outputs.push(match output {
                Output::Dial { .. } => "dials",
                // Replies are batched, so their number depends on the split.
                Output::Send(_) => continue,
                Output::Close => "closes",
                Output::State(_) => "has a state",
                Output::Transaction(_) => "has a transaction",
                Output::Serving { .. } => "serves",
                Output::Lost(_) => "is lost",
                Output::Revalidated { .. } => "revalidates",
                Output::Synced => "syncs",
                Output::Found(_) => "finds",
            });
        }
    };
    step(&mut observer, Input::Timeout);
    step(&mut observer, Input::Connected);
    for chunk in chunks {
        step(&mut observer, Input::Bytes(chunk));
    }
    (observer.last(), outputs)
}
