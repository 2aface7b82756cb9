//! Finds the event at fault, for a violation that was found after the run, and the servers'
//! reasons for what they did.

use super::relevance::names;
use super::{EventId, Kind, LaneId, LaneKind, Trace, TraceEvent};
use crate::reasons::{Concerned, Topic, topic};
use sim_oracles::violation::{Act, Offence, Violation};
use sim_script::scenario::Verdict;
use std::collections::BTreeSet;

impl Trace {
    /// The offending event. If it was not traced, the last event up to its time.
    pub(super) fn offence(&self, violation: &Violation) -> Option<(EventId, &TraceEvent)> {
        let Offence { time, act } = violation.offence?;
        let fit = |event: &TraceEvent| {
            let is_named = violation.who.iter().any(|who| who == self.name(event.lane));
            let is_delivery = event.kind == Kind::Received && self.is_client(event.lane);
            let is_act = match act {
                Act::Reply(Some(xid)) => names(&event.words).any(|word| word == format!("#{xid}")),
                Act::Reply(None) => event.words.starts_with("connected "),
                Act::WatchEvent => event.words.starts_with("watch:"),
                Act::Transaction => {
                    let zxid = violation.zxids.iter().max().copied().unwrap_or(0);
                    return [event.kind == Kind::Applied && event.concerns(zxid); 5];
                }
                Act::Step => return [is_named; 5],
            };
            let has_path = names(&violation.seen).any(|word| Some(word) == event.path.as_deref());
            let has_zxid = violation.zxids.iter().any(|zxid| event.concerns(*zxid));
            [is_delivery, is_named, is_act, has_path, has_zxid]
        };
        let events = || self.numbered().filter(|(_, it)| it.kind != Kind::Violation);
        events()
            .filter(|(_, event)| event.time == time)
            .max_by_key(|(_, event)| fit(event))
            .or_else(|| events().rfind(|(_, event)| event.time < time))
    }

    /// Accepts the notes that say why the clients or servers in `lanes` were refused or cut off.
    pub(super) fn reason_filter(
        &self,
        violation: &Violation,
        lanes: &BTreeSet<LaneId>,
        end: EventId,
    ) -> impl Fn(&TraceEvent) -> bool {
        let earlier = || (self.first..end).rev().filter_map(|id| self.event(id));
        let mut replies = earlier().filter(|it| lanes.contains(&it.lane) && self.is_reply(it));
        let servers = self.lanes.iter().filter(|it| it.kind == LaneKind::Server);
        let concerned = Concerned::new(
            violation,
            servers.count(),
            replies.find_map(|it| it.session),
        );
        let last = earlier().next();
        // Since when reasons count, and the event in which the server acted.
        let (since, action) = match violation.offence.map(|it| it.act).zip(last) {
            Some((Act::Reply(xid), reply)) => {
                let word = xid.map_or("connect".to_owned(), |xid| format!("#{xid}"));
                let request = earlier().find(|it| {
                    (it.kind, it.lane, it.peer) == (Kind::Sent, reply.lane, reply.peer)
                        && names(&it.words).any(|name| name == word)
                });
                (request, reply.causes.first().and_then(|id| self.event(*id)))
            }
            Some((Act::Transaction, _)) => (last, None),
            // A client that gets no service may be refused on one connection after another.
            None if violation.verdict == Verdict::Liveness => (None, last),
            Some((Act::WatchEvent | Act::Step, _)) | None => {
                let handshake = earlier().find(|it| {
                    it.words.starts_with("connect ") && concerned.has_machine(usize::from(it.lane))
                });
                (handshake, last)
            }
        };
        move |event| {
            let Some(topic) = topic(&event.words).filter(|_| event.kind == Kind::Note) else {
                return false;
            };
            // A leader reports a full memory only now and then.
            let is_recent = topic == Topic::Quota || since.is_none_or(|it| it.time <= event.time);
            action.is_some_and(|it| it.step == event.step)
                || is_recent && concerned.is_reason(self.name(event.lane), &event.words)
        }
    }
}
