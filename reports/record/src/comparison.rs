//! A comparison of ways to search one overlay: the same nodes, files and questions for each way.

use serde::{Deserialize, Serialize};

/// The results of all ways.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
pub struct Comparison {
    /// The seed of the overlay and its questions.
    pub seed: u64,
    /// The number of nodes, ultrapeers included.
    pub nodes: u32,
    /// The number of ultrapeers.
    pub ultrapeers: u32,
    /// The number of connections.
    pub links: u64,
    /// The number of shared files; each copy counts.
    pub files: u64,
    /// The number of results that satisfy a requester.
    pub wanted: u32,
    /// For each question, the number of copies that match it. A question is rare if that is less than `wanted`.
    pub matches: Vec<u32>,
    /// The ways. The first is flooding, by which the others are judged.
    pub ways: Vec<Way>,
}

/// One way to search.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
pub struct Way {
    /// A short name, such as `flooding`.
    pub name: String,
    /// One or two sentences that explain it.
    pub about: String,
    /// The messages that one node sends in an hour to keep the way's index fresh.
    pub upkeep: f64,
    /// One for each question, in the order of [`Comparison::matches`].
    pub answers: Vec<Answer>,
}

/// The cost and the yield of one question.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Answer {
    /// The messages that carried the question.
    pub queries: u32,
    /// The messages that carried answers. Each hop counts.
    pub replies: u32,
    /// The copies that the requester learned of.
    pub results: u32,
    /// The hops of the first result, if there was one.
    pub hops: Option<u32>,
    /// The time until the first result, in milliseconds.
    pub first_ms: Option<u32>,
    /// The time until the requester had the wanted number of results, or else its last one, in milliseconds.
    pub enough_ms: Option<u32>,
}

/// The sum of a way's answers to some of the questions.
#[derive(Clone, Copy, Debug, Default, PartialEq)]
pub struct Figures {
    /// The number of these questions that flooding answers. The other figures are of those alone.
    pub questions: usize,
    /// The mean number of messages, queries and replies together.
    pub messages: f64,
    /// The mean number of queries.
    pub queries: f64,
    /// The share of questions that got the wanted number of results, or all copies that there are.
    pub satisfied: f64,
    /// The mean share of a question's copies that was found.
    pub found: f64,
    /// The mean hops of the first result.
    pub hops: f64,
    /// The median time until the first result, in milliseconds.
    pub first_ms: u32,
    /// The median of [`Answer::enough_ms`].
    pub enough_ms: u32,
}

impl Comparison {
    /// Sums up a way's answers to the questions whose number of copies `is_counted` accepts.
    pub fn figures(&self, way: &Way, is_counted: impl Fn(u32) -> bool) -> Figures {
        let flooded = self.ways.first().map_or(&[][..], |first| &first.answers);
        let all = self.matches.iter().zip(&way.answers).zip(flooded);
        let counted: Vec<(u32, &Answer)> = all
            .filter(|((copies, _), flooded)| flooded.results > 0 && is_counted(**copies))
            .map(|((copies, answer), _)| (*copies, answer))
            .collect();
        let mean = |value: &dyn Fn(u32, &Answer) -> Option<f64>| {
            let values = counted
                .iter()
                .filter_map(|(copies, answer)| value(*copies, answer));
            let (sum, count) =
                values.fold((0.0, 0.0), |(sum, count), one| (sum + one, count + 1.0));
            sum / f64::max(count, 1.0)
        };
        let median = |value: fn(&Answer) -> Option<u32>| {
            let mut values: Vec<u32> = counted
                .iter()
                .filter_map(|(_, answer)| value(answer))
                .collect();
            values.sort_unstable();
            values.get(values.len() / 2).copied().unwrap_or(0)
        };
        Figures {
            questions: counted.len(),
            messages: mean(&|_, answer| Some((answer.queries + answer.replies).into())),
            queries: mean(&|_, answer| Some(answer.queries.into())),
            satisfied: mean(&|copies, answer| {
                Some(u8::from(answer.results >= copies.min(self.wanted)).into())
            }),
            found: mean(&|copies, answer| Some(f64::from(answer.results) / f64::from(copies))),
            hops: mean(&|_, answer| answer.hops.map(f64::from)),
            first_ms: median(|answer| answer.first_ms),
            enough_ms: median(|answer| answer.enough_ms),
        }
    }
}
