//! Checks that the membership changes only as a valid `reconfig` request has asked.

use crate::rule::Rule;
use crate::violation::Violation;
use sim_model::collections::SortedSet;
use sim_script::members::listed;
use sim_script::names::zxid_name;
use sim_script::settings::Settings;
use zk_types::Membership;

/// The version that clients see for the members of the config files.
pub const FIRST_VERSION: u64 = 1 << 32;

#[derive(Clone, Debug, Default)]
pub struct ReconfigOracle {
    requests: Vec<ValidRequest>,
    /// The versions that were checked.
    checked: SortedSet<u64>,
    /// The versions from which a request has succeeded.
    replaced: SortedSet<u64>,
    /// The lists that reconfigurations have put in force, oldest first.
    history: Vec<Membership>,
}

/// A request that a leader may accept.
#[derive(Clone, Debug)]
struct ValidRequest {
    /// The version that it applies to.
    base: u64,
    next: Membership,
    /// Whether a leader may still propose this request.
    is_open: bool,
}

/// The number of a valid request.
#[derive(Clone, Copy, Debug)]
pub struct RequestId(usize);

impl ReconfigOracle {
    /// A valid request is sent, to change the members of version `base` to `next`.
    pub fn sent(&mut self, base: u64, next: Membership) -> RequestId {
        let is_open = self.replaced.last().is_none_or(|last| *last < base);
        self.requests.push(ValidRequest {
            base,
            next,
            is_open,
        });
        RequestId(self.requests.len() - 1)
    }

    /// A new ensemble begins with these members.
    pub fn refounded(&mut self, members: Membership) {
        self.requests.push(ValidRequest {
            base: 0,
            next: members,
            is_open: false,
        });
    }

    pub fn rejected(&mut self, RequestId(index): RequestId) {
        self.requests[index].is_open = false;
    }

    /// A request has succeeded, with these members in its reply.
    pub fn accepted(&mut self, RequestId(index): RequestId, reply: &str) -> Result<(), Violation> {
        let ValidRequest { base, next, .. } = &self.requests[index];
        Rule::ConditionalReconfig.checked();
        if !self.replaced.insert(*base) {
            let seen = format!(
                "two requests have replaced the members of {}",
                zxid_name(*base)
            );
            return Err(Rule::ConditionalReconfig.violated(seen));
        }
        if Membership::parse(reply).is_ok_and(|shown| is_same(&shown, next)) {
            return Ok(());
        }
        let seen = format!(
            "a request for {} was answered with {}",
            one_line(next),
            one_line(&reply)
        );
        Err(Rule::RequestedMembers.violated(seen))
    }

    pub fn history(&self) -> &[Membership] {
        &self.history
    }

    /// The member lists that a leader may still propose.
    pub fn open_requests(&self) -> impl Iterator<Item = &Membership> {
        self.requests
            .iter()
            .filter(|request| request.is_open)
            .map(|request| &request.next)
    }

    /// Checks each member list as soon as a server has it, proposed or committed.
    pub fn check(
        &mut self,
        server: usize,
        current: &Membership,
        pending: Option<&Membership>,
        settings: &Settings,
    ) -> Result<(), Violation> {
        if current.version() > self.history.last().map_or(0, Membership::version) {
            self.history.push(current.clone());
        }
        for request in &mut self.requests {
            request.is_open &= current.version() <= request.base;
        }
        for members in [Some(current), pending].into_iter().flatten() {
            let version = members.version();
            if version == 0 || !self.checked.insert(version) {
                continue;
            }
            Rule::RequestedMembers.checked();
            let mut requested = self.requests.iter().map(|request| &request.next);
            if !requested.any(|next| is_same(next, members)) && !is_same(&listed(settings), members)
            {
                let what = format!("has {}", one_line(members));
                return Err(Rule::RequestedMembers
                    .violated_by(server, &what)
                    .at(version));
            }
        }
        Ok(())
    }
}

/// Whether two lists are equal apart from their versions.
fn is_same(one: &Membership, other: &Membership) -> bool {
    one.iter().eq(other.iter())
}

pub fn one_line(members: &impl ToString) -> String {
    members.to_string().replace('\n', ",")
}
