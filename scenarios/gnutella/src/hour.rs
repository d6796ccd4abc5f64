//! A network at work: nodes come and go, and each asks one question an hour. All settings and budgets are the defaults.

use crate::{
    MINUTE, oracle,
    society::{Makeup, STEP, Society},
};
use holdfast_gnutella::{SECOND, Wanted};

/// The median session of a leaf (Saroiu, Gummadi and Gribble 2002).
pub(crate) const SESSION: u64 = 60 * MINUTE;
/// One question in so many is compared with the truth, which takes a look at every node.
const SAMPLED: u64 = 10;
/// A node must have lived so long for its files to count. It needs about a second to join.
const JOINING: u64 = 5 * SECOND;

/// The counts of a run.
#[derive(Clone, Copy, Debug, Default)]
pub struct Worked {
    /// The messages, those of the network's growth included.
    pub messages: u64,
    /// Their bytes, and those of handshakes.
    pub bytes: u64,
    /// The nodes that were replaced.
    pub departed: u64,
    /// The questions that were asked.
    pub questions: u64,
    /// The sampled questions that had an answer at a node that lived all through their search.
    pub answerable: u64,
    /// Those of them that got the wanted number of results, or as many as such nodes had.
    pub satisfied: u64,
    /// The mean messages of a sampled question.
    pub cost: f64,
    /// The hash of all that happened.
    pub hash: u64,
}

/// Grows a network, and lets it work for so many minutes.
pub fn run(seed: u64, nodes: u32, minutes: u64) -> Worked {
    let mut society = Society::new(seed, Makeup::usual(nodes));
    society.grow();
    society.set_churn(Some(SESSION));
    let mut worked = Worked::default();
    for step in 0..minutes * MINUTE / STEP {
        while worked.questions < step * STEP / SECOND * u64::from(nodes) / 3_600 {
            let (
                node,
                Society {
                    catalog,
                    draws,
                    world,
                    ..
                },
            ) = (society.anybody(), &mut society);
            let is_sampled = worked.questions % SAMPLED == 0;
            if is_sampled {
                world.meter.follow(node);
            }
            let wanted = Wanted::words(catalog.question(draws));
            if !society.ask(is_sampled.into(), node, wanted) {
                society.world.meter.unfollow(node);
            }
            worked.questions += 1;
        }
        society.step();
        for inquiry in society.ended.iter().filter(|inquiry| inquiry.number == 1) {
            society.world.meter.unfollow(inquiry.node);
            let enough = inquiry.wanted.results.into();
            let copies = oracle::copies(&society.world, &inquiry.wanted, enough, |index, node| {
                index != inquiry.node && node.born + JOINING <= inquiry.began
            });
            worked.answerable += u64::from(copies > 0);
            worked.satisfied += u64::from(copies > 0 && inquiry.found.len() >= copies);
        }
    }
    let meter = &society.world.meter;
    let cost: u64 = meter
        .costs
        .iter()
        .map(|cost| u64::from(cost.queries + cost.replies))
        .sum();
    Worked {
        messages: meter.messages,
        bytes: meter.bytes,
        departed: society.departed,
        cost: cost as f64 / meter.costs.len().max(1) as f64,
        hash: society.world.trace.hash(),
        ..worked
    }
}
