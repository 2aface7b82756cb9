//! Follows the events of the shell's session.

use futures::{Stream, StreamExt, stream};
use vivarium_client::WatchedEvent;

/// Continues `events` with a new subscription after each overflow, which is a gap at the end of a
/// stream. A gap after a reconnect does not end the stream.
pub(crate) fn across_overflows<S, F>(
    events: S,
    subscribe: impl FnMut() -> F,
) -> impl Stream<Item = WatchedEvent>
where
    S: Stream<Item = WatchedEvent> + Unpin,
    F: Future<Output = S>,
{
    let start = (events, subscribe, false);
    stream::unfold(start, |(mut events, mut subscribe, after_gap)| async move {
        let mut next = events.next().await;
        if next.is_none() && after_gap {
            events = subscribe().await;
            next = events.next().await;
        }
        let is_gap = next.as_ref()?.is_gap();
        Some((next?, (events, subscribe, is_gap)))
    })
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::future;
    use vivarium_client::{EventKind, KeeperState, Zxid};

    #[tokio::test]
    async fn only_a_stream_that_ends_with_a_gap_is_continued() {
        let (gap, change) = (EventKind::None, EventKind::NodeDeleted);
        let event = |kind| WatchedEvent {
            kind,
            state: KeeperState::SyncConnected,
            path: String::new(),
            zxid: Some(Zxid(1)),
        };
        for last in [vec![], vec![gap, change]] {
            let parts = [vec![gap, change, gap], vec![change, gap], last];
            let expected = parts.concat();
            let mut parts = parts.into_iter().map(|part| stream::iter(part).map(event));
            let first = parts.next().unwrap();
            let events = across_overflows(first, || future::ready(parts.next().unwrap()));
            let kinds: Vec<_> = events.map(|event| event.kind).collect().await;
            assert_eq!(kinds, expected);
        }
    }
}
