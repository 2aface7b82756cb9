//! A run as data: what kind of world it is, what clients ask for, what is done to the world, and
//! which of the remaining chances are left to the seed.

use crate::fault::Injection;
use crate::options::Profile;
use crate::settings::Settings;
use client_core::ClientRequest;
use sim_core::internal::{Micros, NoiseRules};

/// A run as data. A run from a seed records one; run again, it is the same run, event by event.
///
/// The seed decides the remaining chances by the names of the entities concerned, so leaving out an operation or a
/// strike changes no other operation, strike or chance.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Script {
    /// Decides what is left to chance.
    pub seed: u64,
    /// From which kind of worlds the seed was drawn.
    pub profile: Profile,
    /// The settings of the world.
    pub knobs: Settings,
    /// What clients ask for, in the order of time.
    pub ops: Vec<Op>,
    /// The strikes against the world, in the order of time.
    pub faults: Vec<Injection>,
    /// The rules for the remaining chances.
    pub noise: NoiseRules,
}

/// A request of a client, or the end of its session.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Op {
    /// When.
    pub at: Micros,
    /// Which client, from 0.
    pub client: usize,
    /// What.
    pub ask: Ask,
}

/// What a client asks for.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Ask {
    /// Something of a server.
    Request(ClientRequest),
    /// Close the session; the client opens a new session after a while.
    Close,
}
