//! Whether a scenario's servers have the features that a real server has by default.

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Mechanisms {
    /// The default, and the statement `shipped mechanisms`.
    Shipped,
    /// The statement `bare mechanisms`.
    Bare,
    /// A file with a `seed` line and neither statement. Earlier releases recorded these without the
    /// mechanisms, and with them it would be another run.
    AsRecorded,
}

impl Mechanisms {
    pub(super) fn statement(self) -> Option<&'static str> {
        match self {
            Mechanisms::Shipped => Some("shipped mechanisms"),
            Mechanisms::Bare => Some("bare mechanisms"),
            Mechanisms::AsRecorded => None,
        }
    }

    /// What the output of a run must say, if its servers are not those that we ship.
    pub fn note(self) -> Option<&'static str> {
        match self {
            Mechanisms::Shipped => None,
            Mechanisms::Bare => Some(
                "this file runs without the shipped mechanisms, because it says `bare mechanisms`, \
                 so a real server may answer differently",
            ),
            Mechanisms::AsRecorded => Some(
                "this file runs without the shipped mechanisms, because it has a `seed` line, so a \
                 real server may answer differently; add `shipped mechanisms` to turn them on, \
                 which changes the run",
            ),
        }
    }
}
