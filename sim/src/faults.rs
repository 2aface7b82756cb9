//! Fault injection: what goes wrong in a run, where and when. `faults.md` lists every kind.

pub(crate) mod hostile;
pub(crate) mod nemesis;
pub(crate) mod rude;
pub(crate) mod sweep;
