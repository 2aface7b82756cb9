//! Derives a [`Defect`] from what recovery has found.

use super::Finding;
use super::access::Access;
use crate::defect::{Defect, Problem};
use crate::{Disk, File};

impl Defect {
    /// A file without valid contents.
    pub(super) fn lost<D: Disk>(access: &Access<'_, D>, file: File) -> Defect {
        match access.length(&file) {
            Some(_) => Defect::new(file, Problem::Invalid),
            None => Defect::new(file, Problem::Missing),
        }
    }

    /// The defect, if the finding can explain missing records.
    pub(super) fn of_finding<D: Disk>(access: &Access<'_, D>, finding: &Finding) -> Option<Defect> {
        match finding {
            Finding::Damage { file, .. } if access.length(file).is_none() => {
                Some(Defect::new(file.clone(), Problem::Missing))
            }
            Finding::Damage { file, offset } => {
                Some(Defect::new(file.clone(), Problem::EndsEarly(*offset)))
            }
            Finding::Gap {
                next,
                invalid: None,
            } => Some(Defect::new(next.clone(), Problem::AfterAGap)),
            Finding::Gap {
                invalid: Some(file),
                ..
            }
            | Finding::Missing { file }
            | Finding::SnapshotInvalid { file, .. } => Some(Defect::lost(access, file.clone())),
            Finding::TornTail { .. }
            | Finding::DamageBelowBase { .. }
            | Finding::CopyRepaired { .. }
            | Finding::PromiseLost
            | Finding::ManifestLost
            | Finding::StrayRemoved { .. } => None,
        }
    }
}
