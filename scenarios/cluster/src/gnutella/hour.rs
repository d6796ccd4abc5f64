//! A network under load: nodes join and leave, and each issues one query per hour. All settings and rate limits are the
//! defaults.

use crate::gnutella::{
    MINUTE, oracle,
    workload::{NetworkParameters, STEP, Workload},
};
use holdfast_gnutella::{SECOND, SearchCriteria};

/// The median session length of a leaf (Saroiu, Gummadi and Gribble 2002).
pub(crate) const SESSION: u64 = 60 * MINUTE;
/// One in this many queries is checked against the ground truth, which requires scanning every node.
const SAMPLED: u64 = 10;
/// The minimum age of a node for its files to count. Joining takes about a second.
const JOINING: u64 = 5 * SECOND;

/// The statistics of a run.
#[derive(Clone, Copy, Debug, Default)]
pub struct Worked {
    /// The number of messages, including those sent while the network grew.
    pub messages: u64,
    /// The bytes of all messages and handshakes.
    pub bytes: u64,
    /// The number of nodes replaced.
    pub departed: u64,
    /// The number of queries issued.
    pub questions: u64,
    /// The number of sampled queries with a match on a node that was alive throughout the search.
    pub answerable: u64,
    /// The number of those queries that got the requested number of results, or all that such nodes had.
    pub satisfied: u64,
    /// The mean number of messages per sampled query.
    pub cost: f64,
    /// The trace hash.
    pub hash: u64,
}

/// Grows a network and runs the workload for `minutes` minutes.
pub fn run(seed: u64, nodes: u32, minutes: u64) -> Worked {
    let mut workload = Workload::new(seed, NetworkParameters::usual(nodes));
    workload.grow();
    workload.set_churn(Some(SESSION));
    let mut worked = Worked::default();
    for step in 0..minutes * MINUTE / STEP {
        while worked.questions < step * STEP / SECOND * u64::from(nodes) / 3_600 {
            let node = workload.random_honest_node();
            let Workload {
                catalog,
                rng,
                world,
                ..
            } = &mut workload;
            let is_sampled = worked.questions % SAMPLED == 0;
            if is_sampled {
                world.meter.follow(node);
            }
            let criteria = SearchCriteria::words(catalog.query(rng));
            if !workload.search(is_sampled.into(), node, criteria) {
                workload.world.meter.unfollow(node);
            }
            worked.questions += 1;
        }
        workload.step();
        for record in workload.ended.iter().filter(|record| record.number == 1) {
            workload.world.meter.unfollow(record.node);
            let enough = record.criteria.results.into();
            let copies =
                oracle::copies(&workload.world, &record.criteria, enough, |index, node| {
                    index != record.node && node.born + JOINING <= record.began
                });
            worked.answerable += u64::from(copies > 0);
            worked.satisfied += u64::from(copies > 0 && record.found.len() >= copies);
        }
    }
    let meter = &workload.world.meter;
    let cost: u64 = meter
        .costs
        .iter()
        .map(|cost| u64::from(cost.queries + cost.replies))
        .sum();
    Worked {
        messages: meter.messages,
        bytes: meter.bytes,
        departed: workload.departed,
        cost: cost as f64 / meter.costs.len().max(1) as f64,
        hash: workload.world.trace.hash(),
        ..worked
    }
}
