//! Resizes some of the drawn values, so that their request, reply or record is within a header's
//! length of a limit. Random lengths hardly ever are.

use super::{World, lend};
use crate::handle::Handle;
use client_core::{ClientRequest, Create};
use replica::Replica;
use sim_environment::Rng;
use sim_script::draws::Stream;
use sim_script::policy::DATA_REPLY_BYTES;
use sim_script::script::Ask;
use sim_script::settings::Settings;
use sim_script::settings::security::LARGE_REQUEST_BYTES;
use zk_types::{Bytes, probe};

/// A run is offered about this many requests, of which the writes that can succeed are resized.
const REQUESTS: u64 = 40;
/// The sum of the resized values of a run.
const BYTES_MAX: usize = 48 << 10;
/// More than the longest header.
const DISTANCE_MAX: u64 = 100;

/// The bytes of a `setData` request and of its record, without the path and the data.
const SET_BYTES: (usize, usize) = (20, 60);
/// The same for a `create` with an open ACL.
const CREATE_BYTES: (usize, usize) = (47, 88);
const SEQUENCE_DIGITS: usize = 10;

#[derive(Clone)]
pub(super) struct Sizes {
    rng: Rng,
    bytes_left: usize,
}

impl Sizes {
    pub(super) fn new(seed: u64) -> Sizes {
        Sizes {
            rng: Rng::new(seed, Stream::Sizes, 0),
            bytes_left: BYTES_MAX,
        }
    }
}

/// A write that will probably succeed.
struct Write<'r> {
    data: &'r mut Vec<u8>,
    /// What its request and its record add to the data.
    request_bytes: usize,
    record_bytes: usize,
    replaced_bytes: usize,
}

impl<'r> Write<'r> {
    fn of(request: &'r mut ClientRequest, chroot: &str, replica: &Replica) -> Option<Write<'r>> {
        let stat = |path: &str| replica.tree().stat(&format!("{chroot}{path}"));
        if let ClientRequest::SetData {
            path,
            data,
            version,
        } = request
        {
            let stat =
                stat(path).filter(|it| version.is_none_or(|version| version == it.version))?;
            let path_bytes = chroot.len() + path.len();
            return Some(Write {
                data: data.as_mut()?,
                request_bytes: SET_BYTES.0 + path_bytes,
                record_bytes: SET_BYTES.1 + path_bytes,
                replaced_bytes: usize::try_from(stat.data_length).ok()?,
            });
        }
        let ClientRequest::Create(Create {
            path, data, mode, ..
        }) = request
        else {
            return None;
        };
        let (parent, _) = path.rsplit_once('/')?;
        let is_possible = stat(path).is_none() && (parent.is_empty() || stat(parent).is_some());
        let path_bytes = chroot.len() + path.len();
        let digits = usize::from(mode.is_sequential()) * SEQUENCE_DIGITS;
        Some(Write {
            data: data.as_mut().filter(|_| is_possible)?,
            request_bytes: CREATE_BYTES.0 + path_bytes,
            record_bytes: CREATE_BYTES.1 + path_bytes + digits,
            replaced_bytes: 0,
        })
    }

    /// The lengths of the data with which the request, a reply or the tree reaches a limit.
    fn lengths_for_clients(&self, client: usize, settings: &Settings) -> Vec<usize> {
        let throttled = settings.throttles.large_bytes_max;
        let mut requests = vec![settings.frame_bytes_max, throttled];
        requests.extend((throttled > 0).then_some(LARGE_REQUEST_BYTES));
        requests.extend(settings.request_limit(client));
        let reply = settings.frame_bytes_max.saturating_sub(DATA_REPLY_BYTES);
        let of_requests = requests
            .iter()
            .map(|it| it.saturating_sub(self.request_bytes));
        of_requests.chain([reply, Bytes::LARGE]).collect()
    }
}

impl World {
    pub(super) fn resize(&mut self, client: usize, mut ask: Ask) -> Ask {
        let settings = &self.env.settings;
        if settings.sizes_near_limits
            && let requests = settings.faults_end * settings.clients as u64 / settings.think_time
            && self.sizes.rng.below(requests.max(3 * REQUESTS)) < REQUESTS
            && let Ask::Request(request) = &mut ask
            && let Some(server) = self.resize_request(client, request)
        {
            probe!("size-near-a-limit");
            self.nemesis.strike_after_write(server, lend!(self));
        }
        ask
    }

    /// Returns the server whose limits were used.
    fn resize_request(&mut self, client: usize, request: &mut ClientRequest) -> Option<usize> {
        let (settings, Sizes { rng, bytes_left }) = (&self.env.settings, &mut self.sizes);
        let leader = self.ensemble.leader()?;
        let replica = self.ensemble.hosts[leader].replica()?;
        let write = Write::of(request, settings.chroot(client), replica)?;
        let server = rng.index(settings.servers);
        let host = &self.ensemble.hosts[server];
        let for_record = |bodies: Vec<usize>| {
            Vec::from_iter(
                bodies
                    .iter()
                    .map(|it| it.saturating_sub(write.record_bytes)),
            )
        };
        let mut lengths = match rng.below(3) {
            0 => for_record(host.bodies_that_fill_the_log()),
            1 => for_record(host.bodies_that_fill_memory(settings)),
            _ => write.lengths_for_clients(client, settings),
        };
        let memory = replica.show_memory();
        let free = memory.data_limit.and_then(|it| it.checked_sub(memory.data));
        lengths.extend(free.and_then(|it| Some(usize::try_from(it).ok()? + write.replaced_bytes)));
        let longest = longest_value(settings).min(*bytes_left);
        lengths.retain(|length| (1..=longest).contains(length));
        if lengths.is_empty() || write.data.is_empty() {
            return None;
        }
        let length = rng.pick(&lengths);
        let distance = match rng.below(4) {
            0 => 0,
            1 => 1,
            2 => rng.range(1, 16),
            _ => rng.range(1, DISTANCE_MAX),
        };
        let distance = isize::try_from(distance).expect("a short distance") * rng.pick(&[-1, 1]);
        let length = length.checked_add_signed(distance)?;
        *bytes_left = bytes_left.saturating_sub(length);
        *write.data = repeat_to(write.data, length);
        Some(server)
    }
}

/// Long values need room on the disks, and a network that carries them within the timeouts.
fn longest_value(settings: &Settings) -> usize {
    let is_roomy = settings.disk.volume.bytes.is_none() && settings.net.socket_bytes >= 4 << 10;
    // A client's limit also bounds the replies that it accepts.
    let longest = match settings.client_request_bytes {
        None if is_roomy => 24 << 10,
        None | Some(_) => 5 << 10,
    };
    longest.min(128 * settings.chunk_bytes as usize)
}

/// A scenario prints the result as `"piece" times N`.
fn repeat_to(tag: &[u8], length: usize) -> Vec<u8> {
    let piece_bytes = (1..=16).rfind(|it| length.is_multiple_of(*it)).unwrap_or(1);
    let piece = Vec::from_iter(tag.iter().copied().cycle().take(piece_bytes));
    piece.repeat(length / piece_bytes)
}
