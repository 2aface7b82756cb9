//! The reply to a write, in a form that both the model and the tree produce.

use zk_types::Stat;

/// An owned version of `Applied`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum WriteOutcome {
    Done,
    Created {
        path: String,
        stat: Stat,
        with_stat: bool,
    },
    Data(Stat),
    Acl(Stat),
    Multi(Vec<WriteOutcome>),
}

impl WriteOutcome {
    pub fn path(&self) -> &str {
        match self {
            WriteOutcome::Created { path, .. } => path,
            WriteOutcome::Done
            | WriteOutcome::Data(_)
            | WriteOutcome::Acl(_)
            | WriteOutcome::Multi(_) => {
                panic!("{self:?} has no path")
            }
        }
    }

    pub fn stat(&self) -> Stat {
        match self {
            WriteOutcome::Created { stat, .. }
            | WriteOutcome::Data(stat)
            | WriteOutcome::Acl(stat) => *stat,
            WriteOutcome::Done | WriteOutcome::Multi(_) => panic!("{self:?} has no stat"),
        }
    }
}
