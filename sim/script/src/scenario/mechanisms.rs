//! Whether a scenario's servers have the features that a real server has by default.

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Mechanisms {
    /// The default, and the statement `shipped mechanisms`.
    Shipped,
    /// The statement `bare mechanisms`, which turns off all that an operator can turn off.
    Bare,
}

impl Mechanisms {
    /// What the output of a run must say, if its servers do not have the default settings.
    pub fn note(self) -> Option<&'static str> {
        (self == Mechanisms::Bare).then_some(
            "this file runs without the shipped mechanisms, because it says `bare mechanisms`, \
             so a real server may answer differently",
        )
    }
}
