//! One check for all recipes: what a call has reported agrees with what was committed. Each call
//! has a name, and leaves a mark with that name.

use super::consistency::jobs::unique;
use super::{Seen, impatient};
use crate::verdict::require;
use std::cell::RefCell;
use std::collections::BTreeMap;
use std::ops::RangeInclusive;
use vivarium_client::{Acl, Client, Create, CreateMode, CreateReply, Error, MultiError, MultiOp};
use vivarium_sim::Workload;

#[derive(Default)]
pub(super) struct Outcomes(RefCell<BTreeMap<String, Outcome>>);

#[derive(Debug)]
struct Outcome {
    /// What the call has reported: how often it may have taken effect.
    reported: RangeInclusive<u64>,
    /// Its marks: those that were found, and those that a call with an unknown outcome may have removed.
    found: u64,
    in_doubt: u64,
}

/// The errors of recipes.
pub(super) trait Failure {
    fn is_unknown(&self) -> bool;
}

impl Failure for Error {
    fn is_unknown(&self) -> bool {
        self.is_outcome_unknown()
    }
}

impl Failure for MultiError {
    fn is_unknown(&self) -> bool {
        self.is_outcome_unknown()
    }
}

impl Outcomes {
    /// Makes a call, or drops it on the way, and notes what it reports.
    pub(super) async fn record<T, E: Failure>(
        &self,
        name: &str,
        call: impl Future<Output = Result<T, E>>,
    ) -> Option<Result<T, E>> {
        let unknown = Outcome {
            reported: 0..=1,
            found: 0,
            in_doubt: 0,
        };
        self.0.borrow_mut().insert(name.to_owned(), unknown);
        let result = impatient(call).await?;
        if !result.as_ref().is_err_and(E::is_unknown) {
            let times = u64::from(result.is_ok());
            self.update(name, |it| it.reported = times..=times);
        }
        Some(result)
    }

    pub(super) fn find(&self, name: &str, marks: u64) {
        self.update(name, |it| it.found += marks);
    }

    /// Removes a mark. It counts as found if the removal says that it has succeeded.
    pub(super) async fn remove(
        &self,
        name: &str,
        removal: impl Future<Output = Result<(), Error>>,
    ) -> Result<(), Error> {
        self.update(name, |it| it.in_doubt += 1);
        let result = removal.await;
        if !result.as_ref().is_err_and(Error::is_outcome_unknown) {
            self.update(name, |it| it.in_doubt -= 1);
            self.find(name, result.is_ok().into());
        }
        result
    }

    fn update(&self, name: &str, change: impl FnOnce(&mut Outcome)) {
        let mut outcomes = self.0.borrow_mut();
        require!(
            ReportedOutcome,
            outcomes.contains_key(name),
            "no call has made {name:?}"
        );
        outcomes.get_mut(name).map(change);
    }

    /// Records a multi whose mark is a child of `/node`.
    pub(super) async fn record_multi<T>(
        &self,
        multi: impl AsyncFnOnce(MultiOp) -> Result<T, MultiError>,
    ) -> Option<Result<T, MultiError>> {
        let name = unique();
        let mark = MultiOp::Create(Create {
            path: format!("/node/{name}-"),
            data: None,
            acl: Acl::open().to_vec(),
            mode: CreateMode::PersistentSequential,
            reply: CreateReply::PathAndStat,
        });
        self.record(&name, multi(mark)).await
    }
}

/// Lets the last jobs end, and then compares. `find` reports the marks that are not children of `/node`.
pub(super) fn check(
    workload: &mut Workload<Seen>,
    find: impl AsyncFn(&Client, &Outcomes) -> Result<(), Error> + 'static,
) {
    workload.simulation.run_for(super::SESSION_TIMEOUT * 6);
    workload.once(async move |client, Seen { outcomes, .. }| {
        client.sync("/").await?;
        for child in client.get_children("/node").await?.names {
            outcomes.find(child.split('-').next().unwrap_or_default(), 1);
        }
        find(client, outcomes).await?;
        for (name, it) in outcomes.0.borrow().iter() {
            let agrees =
                it.found <= *it.reported.end() && it.found + it.in_doubt >= *it.reported.start();
            require!(ReportedOutcome, agrees, "{name}: {it:?}");
        }
        Ok(())
    });
}
