//! The client calls listed in a plan.

use super::Plan;
use holdfast_record::PlannedCall;
use std::collections::{BTreeMap, VecDeque};

/// The calls that clients still have to make.
///
/// A client draws its calls in sequence. Omitted calls are still drawn, so that the remaining ones are unchanged.
#[derive(Clone, Debug)]
pub struct Calls {
    /// The planned calls by client. With `None`, each client makes every call that it draws.
    planned: Option<BTreeMap<u32, VecDeque<PlannedCall>>>,
}

impl Calls {
    /// Collects the calls of a plan.
    pub fn new(plan: &Plan) -> Self {
        let by_client = |calls: &Vec<PlannedCall>| {
            let mut clients: BTreeMap<u32, VecDeque<PlannedCall>> = BTreeMap::new();
            for call in calls {
                clients.entry(call.client).or_default().push_back(*call);
            }
            clients
        };
        Calls {
            planned: plan.calls.as_ref().map(by_client),
        }
    }

    /// Returns whether the plan lists its calls.
    pub fn are_planned(&self) -> bool {
        self.planned.is_some()
    }

    /// Returns a client's next planned call, if any.
    pub fn next(&self, client: u32) -> Option<PlannedCall> {
        let calls = self.planned.as_ref()?.get(&client)?;
        calls.front().copied()
    }

    /// Removes and returns the next planned call of a client.
    pub fn take(&mut self, client: u32) -> Option<PlannedCall> {
        let calls = self.planned.as_mut()?.get_mut(&client)?;
        calls.pop_front()
    }
}
