//! A log of a run's notable events, from which failure reports quote. In a traced run it also holds
//! the full recorder.

use crate::trace::{Kind, Recorder};
use crate::transcript::Transcript;
use sim_environment::Micros;
use sim_script::options::Tracing;

pub use crate::transcript::Note;

/// How many notes are kept; older ones are dropped.
const NOTES_MAX: usize = 20_000;

#[derive(Clone, Debug)]
pub struct Notes {
    kept: Vec<Note>,
    pub(crate) servers: usize,
    pub transcript: Transcript,
    /// Present if the run is traced.
    pub recorder: Option<Box<Recorder>>,
}

impl Notes {
    pub fn new(trace: Tracing, servers: usize, clients: usize) -> Self {
        Notes {
            kept: Vec::new(),
            servers,
            transcript: Transcript::default(),
            recorder: match trace {
                Tracing::Off => None,
                Tracing::Full => Some(Box::new(Recorder::new(servers, clients))),
            },
        }
    }

    /// Adds a note, which counts as a fault if `who` is `fault`.
    pub fn add(&mut self, time: Micros, who: String, what: String) {
        let kind = if who == "fault" {
            Kind::Fault
        } else {
            Kind::Note
        };
        self.add_as(kind, time, who, what);
    }

    /// Adds a note, and traces it as an event of this kind.
    pub fn add_as(&mut self, kind: Kind, time: Micros, who: String, what: String) {
        self.record(|recorder| recorder.add_note(kind, &who, &what));
        self.transcript.add(time, &who, &what);
        if self.kept.len() == NOTES_MAX {
            self.kept.drain(..NOTES_MAX / 2);
        }
        self.kept.push(Note { time, who, what });
    }

    /// Calls `update` only if the run is traced.
    pub fn record(&mut self, update: impl FnOnce(&mut Recorder)) {
        if let Some(recorder) = &mut self.recorder {
            update(recorder);
        }
    }

    /// The kept notes, oldest first.
    pub fn kept(&self) -> &[Note] {
        &self.kept
    }
}
