//! Asks the old ensemble whether it has had a cutover, for a server that has `migrate.from` and its
//! own data. Without a cutover, that data cannot be the old ensemble's.
//!
//! After a real cutover the old ensemble is usually gone, so the server waits for less than a tick
//! if nobody answers. It then serves, and goes on asking. While an old leader sends its snapshot,
//! the server waits for the end: data from a rehearsal looks just like data from the real cutover.

use super::{observer_settings, old_server};
use crate::addresses::DialAddress;
use crate::api::Config;
use crate::io::Output;
use alloc::string::String;
use alloc::vec::Vec;
use apache_peer::{Input as PeerInput, Observer, Output as PeerOutput};
use core::time::Duration;
use ops_core::finish::{CUTOVER_ZNODE, is_cutover};
use zab_core::LinkId;
use zab_links::PeerPort;
use zk_types::{Instant, mutant};
use znode_tree::TreeConfig;

#[derive(Clone)]
pub(crate) struct CutoverCheck {
    /// One for each old server, so that a server which drops packets does not use up the wait.
    queries: Vec<Query>,
    links: u64,
    tick: Duration,
    wait: Wait,
    has_cutover: Option<bool>,
}

#[derive(Clone)]
struct Query {
    address: DialAddress,
    observer: Observer,
    link: Option<LinkId>,
    /// Whether the old server has sent anything on that link.
    is_answered: bool,
    next_dial: Instant,
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum Wait {
    /// It begins with the first timeout, because recovery may outlast it.
    NotBegun,
    Until(Instant),
    WhileAnswered,
    Over,
}

impl CutoverCheck {
    pub(crate) fn new(
        config: &Config,
        servers: &[(String, u16)],
        tree: &TreeConfig,
        now: Instant,
    ) -> CutoverCheck {
        let settings = observer_settings(config, 1, tree.clone());
        let queries = servers.iter().map(|(host, port)| Query {
            address: DialAddress::new(host.clone(), *port),
            observer: Observer::looking_up(CUTOVER_ZNODE, settings.clone(), now),
            link: None,
            is_answered: false,
            next_dial: now,
        });
        CutoverCheck {
            queries: queries.collect(),
            links: 0,
            tick: config.tick,
            wait: Wait::NotBegun,
            has_cutover: None,
        }
    }

    /// Whether the server still waits for the answer before it serves.
    pub(crate) fn is_awaited(&self) -> bool {
        self.wait != Wait::Over
    }

    /// The answer, once there is one.
    pub(crate) fn has_cutover(&self) -> Option<bool> {
        self.has_cutover
    }

    /// The links that are open or dialled, to be closed.
    pub(crate) fn links(&self) -> impl Iterator<Item = LinkId> {
        self.queries.iter().filter_map(|query| query.link)
    }

    pub(crate) fn next_deadline(&self) -> Option<Instant> {
        let queries = self.queries.iter();
        let due = queries.map(|query| query.observer.next_deadline().max(query.next_dial));
        match self.wait {
            Wait::Until(end) => due.chain([end]).min(),
            Wait::NotBegun | Wait::WhileAnswered | Wait::Over => due.min(),
        }
    }

    pub(crate) fn on_timeout(&mut self, now: Instant, outputs: &mut impl Extend<Output>) {
        self.wait = match self.wait {
            Wait::NotBegun => Wait::Until(now + self.tick * 3 / 4),
            Wait::Until(end) if end <= now => Wait::WhileAnswered,
            Wait::Until(_) | Wait::WhileAnswered | Wait::Over => self.wait,
        };
        self.end_unanswered_wait();
        for server in 0..self.queries.len() {
            if self.queries[server].next_dial <= now {
                self.handle(now, server, PeerInput::Timeout, outputs);
            }
        }
    }

    pub(crate) fn on_link(
        &mut self,
        now: Instant,
        link: LinkId,
        input: PeerInput<'_>,
        outputs: &mut impl Extend<Output>,
    ) {
        if let Some(server) = self.queries.iter().position(|it| it.link == Some(link)) {
            self.handle(now, server, input, outputs);
        }
    }

    fn handle(
        &mut self,
        now: Instant,
        server: usize,
        input: PeerInput<'_>,
        outputs: &mut impl Extend<Output>,
    ) {
        let query = &mut self.queries[server];
        let had_link = query.link.is_some();
        match input {
            PeerInput::Bytes(_) => query.is_answered = true,
            PeerInput::Disconnected => query.link = None,
            PeerInput::Connected | PeerInput::Timeout => {}
        }
        query.observer.handle(now, input);
        while let Some(output) = query.observer.poll_output() {
            match output {
                PeerOutput::Dial { .. } => {
                    self.links += 1;
                    // Avoids the ids of the new ensemble's links, and those of a `Migrator`.
                    let link = *query.link.insert(LinkId(3 << 61 | self.links << 1));
                    outputs.extend([Output::PeerDial {
                        link,
                        to: old_server(server),
                        port: PeerPort::Quorum,
                        address: query.address.clone(),
                    }]);
                }
                PeerOutput::Send(bytes) => {
                    outputs.extend(query.link.map(|link| Output::PeerSend { link, bytes }));
                }
                PeerOutput::Close => {
                    outputs.extend(query.link.take().map(|link| Output::PeerClose { link }));
                }
                PeerOutput::Found(version) => {
                    mutant!("cutover-znode-overlooked", version = None::<i32>);
                    self.has_cutover = Some(version.is_some_and(is_cutover));
                }
                PeerOutput::State(_)
                | PeerOutput::Transaction(_)
                | PeerOutput::Serving { .. }
                | PeerOutput::Lost(_)
                | PeerOutput::Revalidated { .. }
                | PeerOutput::Synced => {}
            }
        }
        if had_link && query.link.is_none() {
            query.is_answered = false;
            if self.wait == Wait::Over {
                // The setting may stay for years after the old servers are gone.
                query.next_dial = now + self.tick;
            }
        }
        self.end_unanswered_wait();
    }

    fn end_unanswered_wait(&mut self) {
        if self.wait == Wait::WhileAnswered && !self.queries.iter().any(|it| it.is_answered) {
            self.wait = Wait::Over;
        }
    }
}
