//! A comparison of search strategies on one overlay, with the same nodes, files and searches for each.

use serde::{Deserialize, Serialize};

/// The results of all strategies.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
pub struct Comparison {
    /// The seed of the overlay and its searches.
    pub seed: u64,
    /// The number of nodes, ultrapeers included.
    pub nodes: u32,
    /// The number of ultrapeers.
    pub ultrapeers: u32,
    /// The number of connections.
    pub links: u64,
    /// The number of shared files, counting every copy.
    pub files: u64,
    /// The number of results that satisfy a requester.
    #[serde(rename = "wanted")]
    pub target_results: u32,
    /// For each search, the number of matching copies. A search is rare if that is less than `target_results`.
    pub matches: Vec<u32>,
    /// The strategies. The first is flooding, which is the baseline.
    pub ways: Vec<Way>,
}

/// A search strategy.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
pub struct Way {
    /// A short name, such as `flooding`.
    pub name: String,
    /// A description in one or two sentences.
    pub about: String,
    /// The messages per node and hour that maintain the strategy's index.
    #[serde(rename = "upkeep")]
    pub maintenance: f64,
    /// The outcome of each search, in the order of [`Comparison::matches`].
    #[serde(rename = "answers")]
    pub outcomes: Vec<SearchOutcome>,
}

/// The cost and results of one search.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct SearchOutcome {
    /// The number of query messages.
    pub queries: u32,
    /// The number of reply messages, counting every hop.
    pub replies: u32,
    /// The number of copies that the requester found.
    pub results: u32,
    /// The hop count of the first result, if any.
    pub hops: Option<u32>,
    /// The time until the first result, in milliseconds.
    pub first_ms: Option<u32>,
    /// The time until the requester had the wanted number of results, or else its last one, in milliseconds.
    pub enough_ms: Option<u32>,
}

/// Aggregate statistics of one strategy over a subset of the searches.
#[derive(Clone, Copy, Debug, Default, PartialEq)]
pub struct Figures {
    /// The number of searches in the subset for which flooding finds a result. The other fields cover only those.
    pub questions: usize,
    /// The mean number of messages, queries and replies together.
    pub messages: f64,
    /// The mean number of queries.
    pub queries: f64,
    /// The fraction of searches that got the wanted number of results, or all existing copies.
    pub satisfied: f64,
    /// The mean fraction of matching copies found.
    pub found: f64,
    /// The mean hop count of the first result.
    pub hops: f64,
    /// The median time until the first result, in milliseconds.
    pub first_ms: u32,
    /// The median of [`SearchOutcome::enough_ms`].
    pub enough_ms: u32,
}

impl Comparison {
    /// Aggregates a strategy's outcomes over the searches whose number of copies `is_counted` accepts.
    pub fn figures(&self, strategy: &Way, is_counted: impl Fn(u32) -> bool) -> Figures {
        let flooded = self.ways.first().map_or(&[][..], |first| &first.outcomes);
        let all = self.matches.iter().zip(&strategy.outcomes).zip(flooded);
        let counted: Vec<(u32, &SearchOutcome)> = all
            .filter(|((copies, _), flooded)| flooded.results > 0 && is_counted(**copies))
            .map(|((copies, outcome), _)| (*copies, outcome))
            .collect();
        let mean = |value: &dyn Fn(u32, &SearchOutcome) -> Option<f64>| {
            let values = counted
                .iter()
                .filter_map(|(copies, outcome)| value(*copies, outcome));
            let (sum, count) = values.fold((0.0, 0.0), |(sum, count), sample| {
                (sum + sample, count + 1.0)
            });
            sum / f64::max(count, 1.0)
        };
        let median = |value: fn(&SearchOutcome) -> Option<u32>| {
            let mut values: Vec<u32> = counted
                .iter()
                .filter_map(|(_, outcome)| value(outcome))
                .collect();
            values.sort_unstable();
            values.get(values.len() / 2).copied().unwrap_or(0)
        };
        Figures {
            questions: counted.len(),
            messages: mean(&|_, outcome| Some((outcome.queries + outcome.replies).into())),
            queries: mean(&|_, outcome| Some(outcome.queries.into())),
            satisfied: mean(&|copies, outcome| {
                Some(u8::from(outcome.results >= copies.min(self.target_results)).into())
            }),
            found: mean(&|copies, outcome| Some(f64::from(outcome.results) / f64::from(copies))),
            hops: mean(&|_, outcome| outcome.hops.map(f64::from)),
            first_ms: median(|outcome| outcome.first_ms),
            enough_ms: median(|outcome| outcome.enough_ms),
        }
    }
}
