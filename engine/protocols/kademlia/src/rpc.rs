//! In-flight queries and their timeouts.

use crate::{
    Id,
    config::Config,
    krpc::Endpoint,
    output::LookupId,
    table::{MAX_SOFT_TIMEOUT, RoundTrips},
    time::{MILLISECOND, Nanos, SECOND},
};
use holdfast_planted::planted;

/// The maximum number of in-flight queries per node.
pub const MAX_UNDER_WAY: usize = 4_096;
/// The soft timeout used until a round trip has been measured.
const INITIAL_TIMEOUT: Nanos = SECOND;
/// The multiple of the soft timeout for which a slow node can delay the end of a lookup.
const GRACE: Nanos = 2;
/// The multiple of the soft timeout within which a response is still accepted.
const LATE: Nanos = 4;
/// The minimum time within which a response is accepted.
const MIN_LATE: Nanos = 1_500 * MILLISECOND;
/// The maximum time within which a response is accepted.
const MAX_LATE: Nanos = 8 * SECOND;

/// The purpose of a query.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Purpose {
    /// Checks that a node is alive, or verifies its address.
    Ping,
    /// Contacts a bootstrap node, whose id is not yet known.
    Seed,
    /// A step of a lookup.
    Step(LookupId),
    /// Stores a peer or an item.
    Store(LookupId),
}

impl Purpose {
    /// Returns the lookup that the query belongs to.
    pub fn lookup(self) -> Option<LookupId> {
        match self {
            Purpose::Step(lookup) | Purpose::Store(lookup) => Some(lookup),
            Purpose::Ping | Purpose::Seed => None,
        }
    }
}

/// An in-flight query.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Rpc<A> {
    pub transaction: u32,
    pub to: A,
    /// The id of the expected responder, if known.
    pub id: Option<Id>,
    pub purpose: Purpose,
    /// The time at which the query was created.
    pub sent: Nanos,
    /// The pacing delay between creation and sending.
    pub delay: Nanos,
    /// The timeout stage reached so far.
    overdue: Option<Overdue>,
    /// The deadline of the next timeout stage.
    due: Nanos,
    soft_timeout: Nanos,
}

/// The timeout stages of a query.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Overdue {
    /// The soft timeout expired, so another node is queried in parallel.
    Slow,
    /// The grace period expired, so the lookup stops waiting.
    Late,
    /// The hard timeout expired, so the query has failed.
    Lost,
}

/// All in-flight queries.
#[derive(Clone, Debug)]
pub(crate) struct Rpcs<A> {
    rpcs: Vec<Rpc<A>>,
    /// The round-trip estimate across all nodes.
    trips: RoundTrips,
}

impl<A: Endpoint> Rpcs<A> {
    pub fn new() -> Self {
        Rpcs {
            rpcs: Vec::new(),
            trips: RoundTrips::default(),
        }
    }

    pub fn is_full(&self) -> bool {
        self.rpcs.len() >= MAX_UNDER_WAY
    }

    pub fn len(&self) -> usize {
        self.rpcs.len()
    }

    /// Returns whether any query to an address is in flight.
    pub fn has_query_to(&self, address: A) -> bool {
        self.rpcs.iter().any(|rpc| rpc.to == address)
    }

    /// Returns whether a retry of the finished query `over` is in flight: one with the same address, id and purpose.
    pub fn has_retry(&self, over: &Rpc<A>) -> bool {
        let same = |rpc: &Rpc<A>| (rpc.to, rpc.id, rpc.purpose) == (over.to, over.id, over.purpose);
        self.rpcs.iter().any(same)
    }

    /// Adds a query that is sent after `delay`. `known` is the round-trip estimate for its destination.
    pub fn begin(
        &mut self,
        (now, delay): (Nanos, Nanos),
        (transaction, to, id): (u32, A, Option<Id>),
        purpose: Purpose,
        known: RoundTrips,
        config: &Config,
    ) {
        let deviations = config.deviations;
        let soft_timeout = known
            .soft_timeout(deviations)
            .or(self.trips.soft_timeout(deviations));
        let soft_timeout = if planted!("fixed-timeout") {
            MAX_SOFT_TIMEOUT
        } else {
            soft_timeout.unwrap_or(INITIAL_TIMEOUT)
        };
        self.rpcs.push(Rpc {
            transaction,
            to,
            id,
            purpose,
            sent: now,
            delay,
            overdue: None,
            due: now + delay + soft_timeout,
            soft_timeout,
        });
    }

    /// Removes and returns the query that matches a response from `from`.
    pub fn take_matching(&mut self, from: A, transaction: &[u8]) -> Option<Rpc<A>> {
        let transaction = u32::from_be_bytes(transaction.try_into().ok()?);
        let is_from = |rpc: &Rpc<A>| rpc.to == from || planted!("reply-from-anywhere");
        let index = self
            .rpcs
            .iter()
            .position(|rpc| rpc.transaction == transaction && is_from(rpc))?;
        Some(self.rpcs.swap_remove(index))
    }

    /// Removes a query that was never sent.
    pub fn forget(&mut self, transaction: u32) {
        self.rpcs.retain(|rpc| rpc.transaction != transaction);
    }

    /// Records a round-trip time sample.
    pub fn measured(&mut self, rtt: Nanos) {
        self.trips.measured(rtt);
    }

    /// Returns the next query whose deadline has passed, with its new timeout stage.
    pub fn overdue(&mut self, now: Nanos) -> Option<(Rpc<A>, Overdue)> {
        // Process queries in deadline order, independent of storage order.
        let indexes = 0..self.rpcs.len();
        let index = indexes.min_by_key(|index| {
            let rpc = &self.rpcs[*index];
            (rpc.due, rpc.transaction)
        })?;
        let rpc = &mut self.rpcs[index];
        if rpc.due > now {
            return None;
        }
        let (overdue, after) = match rpc.overdue {
            None => (Overdue::Slow, rpc.soft_timeout * GRACE),
            Some(Overdue::Slow) => {
                let last = (rpc.soft_timeout * LATE).clamp(MIN_LATE, MAX_LATE);
                (Overdue::Late, last.max(rpc.soft_timeout * GRACE + 1))
            }
            Some(_) => return Some((self.rpcs.swap_remove(index), Overdue::Lost)),
        };
        rpc.overdue = Some(overdue);
        rpc.due = rpc.sent + rpc.delay + after;
        Some((*rpc, overdue))
    }

    /// Returns the earliest deadline.
    pub fn due(&self) -> Option<Nanos> {
        self.rpcs.iter().map(|rpc| rpc.due).min()
    }

    /// Frees the buffer when no queries are in flight.
    pub fn shrink(&mut self) {
        if self.rpcs.is_empty() && self.rpcs.capacity() > 0 {
            self.rpcs = Vec::new();
        }
    }

    pub fn heap_bytes(&self) -> usize {
        self.rpcs.capacity() * size_of::<Rpc<A>>()
    }
}
