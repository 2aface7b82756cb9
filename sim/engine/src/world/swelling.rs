//! Makes the data outgrow the server with the least memory for a while. Ordinary requests seldom
//! make it shrink again.

use super::World;
use crate::event::Event;
use client_core::{ClientRequest, Create, CreateMode, CreateReply};
use sim_environment::Rng;
use sim_oracles::violation::Violation;
use sim_script::draws::Stream;
use sim_script::script::Ask;
use zk_types::{Acl, Perms};

const PATH: &str = "/swelling";
/// This fits into the smallest frame limit that seeds draw.
const BYTES_MAX: u64 = 15_000;

impl World {
    pub(super) fn schedule_swelling(&mut self) {
        let settings = &self.env.settings;
        let limits = &settings.memory_limits;
        let (Some(least), Some(most)) = (limits.iter().min(), limits.iter().max()) else {
            return;
        };
        if *most < least * 2 || settings.has_load() || settings.faults.is_empty() {
            return;
        }
        let rng = &mut Rng::new(self.env.noise.seed(), Stream::Nemesis, 0x5e11);
        // Half of a server's memory is for data.
        let bytes = rng.range(least * 5 / 8, *least).min(BYTES_MAX);
        let bytes = usize::try_from(bytes).expect("small");
        let end = settings.faults_end;
        let (from, until) = (rng.range(end / 6, end / 3), rng.range(end / 2, end * 3 / 4));
        self.env.queue.at(from, Event::Swell(Some(bytes)));
        // A fault may swallow the first attempt.
        for at in [until, end * 9 / 10] {
            self.env.queue.at(at, Event::Swell(None));
        }
    }

    /// Every client tries to create the large znode, or with `None` to delete it.
    pub(super) fn swell(&mut self, bytes: Option<usize>) -> Result<(), Violation> {
        let path = PATH.to_owned();
        let request = match bytes {
            Some(bytes) => ClientRequest::Create(Create {
                path,
                data: Some(vec![b'x'; bytes]),
                acl: vec![Acl::world(Perms::ALL)],
                mode: CreateMode::Persistent,
                reply: CreateReply::Path,
            }),
            None => ClientRequest::Delete {
                path,
                version: None,
            },
        };
        let mut clients = 0..self.workload.clients.len();
        clients.try_for_each(|client| self.submit(client, Ask::Request(request.clone())))
    }
}
