//! Statistics for a comparison of search strategies: groups of searches, bins, distributions and tables.

use crate::table::{Align, Table, grouped, three_digits};
use holdfast_record::comparison::{Comparison, Figures, Way};
use std::collections::BTreeMap;

/// A group of searches, by the number of matching copies.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Words {
    All,
    Rare,
    Common,
}

impl Words {
    /// The groups in the order of the tables.
    pub(crate) const ALL: [Words; 3] = [Words::All, Words::Rare, Words::Common];

    /// Aggregates a strategy's outcomes over the searches in this group.
    pub(crate) fn figures(self, comparison: &Comparison, strategy: &Way) -> Figures {
        comparison.figures(strategy, |copies| match self {
            Words::All => true,
            Words::Rare => copies < comparison.target_results,
            Words::Common => copies >= comparison.target_results,
        })
    }

    /// Returns the statistics of flooding, which is the first strategy.
    pub(crate) fn flooded(self, comparison: &Comparison) -> Figures {
        let flooding = comparison.ways.first();
        flooding.map_or_else(Figures::default, |strategy| {
            self.figures(comparison, strategy)
        })
    }

    /// Returns the group's name with its number of searches.
    pub(crate) fn title(self, comparison: &Comparison) -> String {
        let target = comparison.target_results;
        let name = match self {
            Words::All => "All words".to_owned(),
            Words::Rare => format!("Rare words, fewer than {target} copies"),
            Words::Common => format!("Common words, {target} copies or more"),
        };
        match self.flooded(comparison).questions {
            1 => format!("{name} (1 question)"),
            count => format!("{name} ({} questions)", grouped(count as u64)),
        }
    }
}

/// A metric that tables and charts show for each strategy.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Measure {
    Messages,
    Hops,
    First,
    Enough,
    Found,
    Satisfied,
}

impl Measure {
    /// Returns the value in messages, hops, seconds or percent. A strategy that found nothing has no hop count or
    /// times.
    pub(crate) fn value(self, figures: &Figures) -> Option<f64> {
        let has_results = figures.found > 0.0;
        match self {
            _ if figures.questions == 0 => None,
            Measure::Messages => Some(figures.messages),
            Measure::Hops => has_results.then_some(figures.hops),
            Measure::First => has_results.then_some(f64::from(figures.first_ms) / 1e3),
            Measure::Enough => has_results.then_some(f64::from(figures.enough_ms) / 1e3),
            Measure::Found => Some(figures.found * 100.0),
            Measure::Satisfied => Some(figures.satisfied * 100.0),
        }
    }

    /// Formats the value with its unit, or a dash if there is none.
    pub(crate) fn text(self, figures: &Figures) -> String {
        match (self, self.value(figures)) {
            (_, None) => "-".to_owned(),
            (Measure::Messages, Some(value)) => count(value),
            (Measure::Hops, Some(value)) => format!("{value:.1}"),
            (Measure::First | Measure::Enough, Some(value)) => format!("{value:.2} s"),
            (Measure::Found | Measure::Satisfied, Some(value)) => percent(value),
        }
    }
}

/// Formats a mean number of messages.
pub(crate) fn count(mean: f64) -> String {
    match mean {
        ..100.0 => three_digits(mean),
        _ => grouped(mean.round() as u64),
    }
}

/// Formats a percentage. A value below 100 is never rounded up to 100.
fn percent(value: f64) -> String {
    match value {
        ..10.0 => format!("{value:.2} %"),
        ..100.0 => format!("{:.1} %", value.min(99.9)),
        _ => format!("{value:.1} %"),
    }
}

/// The columns of a results table, after the strategy's name.
pub(crate) const COLUMNS: [&str; 8] = [
    "messages",
    "of flooding",
    "queries",
    "hops",
    "first result",
    "enough",
    "found",
    "satisfied",
];

/// Returns a strategy's cells for [`COLUMNS`].
pub(crate) fn cells(comparison: &Comparison, strategy: &Way, words: Words) -> [String; 8] {
    let figures = words.figures(comparison, strategy);
    let flooded = words.flooded(comparison);
    let share = (flooded.messages > 0.0).then(|| figures.messages / flooded.messages * 100.0);
    let queries = (figures.questions > 0).then_some(figures.queries);
    [
        Measure::Messages.text(&figures),
        share.map_or_else(|| "-".to_owned(), percent),
        queries.map_or_else(|| "-".to_owned(), count),
        Measure::Hops.text(&figures),
        Measure::First.text(&figures),
        Measure::Enough.text(&figures),
        Measure::Found.text(&figures),
        Measure::Satisfied.text(&figures),
    ]
}

/// Returns the lower edge of the bin for a number of copies. The edges are 1, 2, 5, 10, 20, 50 and so on.
fn bin(copies: u32) -> u32 {
    let decade = 10u32.pow(copies.max(1).ilog10());
    match copies / decade {
        ..2 => decade,
        2..5 => 2 * decade,
        _ => 5 * decade,
    }
}

/// Returns, for each bin of searches, the geometric mean of their copies and the strategy's mean message count.
pub(crate) fn messages_by_copies(comparison: &Comparison, strategy: &Way) -> Vec<(f64, f64)> {
    let mut bins: BTreeMap<u32, Vec<f64>> = BTreeMap::new();
    for (copies, _) in first_result_times(comparison, strategy) {
        let logarithm = f64::from(copies.max(1)).ln();
        bins.entry(bin(copies)).or_default().push(logarithm);
    }
    let point = |(edge, logarithms): (&u32, &Vec<f64>)| {
        let middle = logarithms.iter().sum::<f64>() / logarithms.len() as f64;
        let figures = comparison.figures(strategy, |copies| bin(copies) == *edge);
        (middle.exp(), figures.messages)
    };
    bins.iter().map(point).collect()
}

/// Returns the cumulative percentage of searches with a result, by time in seconds. The total includes searches without
/// a result.
pub(crate) fn first_results(comparison: &Comparison, strategy: &Way) -> Vec<(f64, f64)> {
    let questions = first_result_times(comparison, strategy).count() as f64;
    let mut times: Vec<u32> = first_result_times(comparison, strategy)
        .filter_map(|(_, ms)| ms)
        .collect();
    times.sort_unstable();
    let mut done = 0.0;
    let steps = times.chunk_by(|a, b| a == b).map(|same| {
        done += same.len() as f64;
        (f64::from(same[0]) / 1e3, done / questions * 100.0)
    });
    steps.collect()
}

/// Returns the copies and the strategy's time to the first result, for each search for which flooding finds a result.
fn first_result_times<'a>(
    comparison: &'a Comparison,
    strategy: &'a Way,
) -> impl Iterator<Item = (u32, Option<u32>)> + 'a {
    let flooded = comparison
        .ways
        .iter()
        .take(1)
        .flat_map(|strategy| &strategy.outcomes);
    let all = comparison
        .matches
        .iter()
        .zip(&strategy.outcomes)
        .zip(flooded);
    all.filter(|(_, flooded)| flooded.results > 0)
        .map(|((copies, outcome), _)| (*copies, outcome.first_ms))
}

/// Formats the comparison for a terminal: a table for each group of searches, and one for maintenance traffic.
pub fn text(comparison: &Comparison) -> String {
    let mut out = format!(
        "seed {}: {} nodes, {} of them ultrapeers; flooding answers {} of {} searches, and only those are counted\n",
        comparison.seed,
        grouped(comparison.nodes.into()),
        grouped(comparison.ultrapeers.into()),
        grouped(Words::All.flooded(comparison).questions as u64),
        grouped(comparison.matches.len() as u64),
    );
    let mut header = vec![("way", Align::Left)];
    header.extend(COLUMNS.map(|name| (name, Align::Right)));
    for words in Words::ALL {
        let mut table = Table::new(&header);
        for strategy in &comparison.ways {
            let mut row = vec![strategy.name.clone()];
            row.extend(cells(comparison, strategy, words));
            table.row(row);
        }
        out += &format!("\n{}\n{table}", words.title(comparison));
    }
    let unit = "messages per node and hour";
    let mut maintenance = Table::new(&[("way", Align::Left), (unit, Align::Right)]);
    for strategy in &comparison.ways {
        maintenance.row(vec![strategy.name.clone(), count(strategy.maintenance)]);
    }
    format!(
        "{out}\nMaintenance traffic\n{maintenance}\nTimes are medians; the other figures are means. A search is satisfied \
         if it returned {} results, or all that exist.\n",
        comparison.target_results
    )
}

#[cfg(test)]
pub(crate) mod tests {
    use super::*;
    use holdfast_record::comparison::SearchOutcome;

    /// Returns two strategies and five searches. Flooding misses the second search, and the other strategy misses the
    /// first.
    pub(crate) fn example() -> Comparison {
        let outcome = |(queries, results, ms): (u32, u32, u32)| SearchOutcome {
            queries,
            replies: results,
            results,
            hops: (results > 0).then_some(3),
            first_ms: (results > 0).then_some(ms),
            enough_ms: (results > 0).then_some(2 * ms),
        };
        let strategy = |name: &str, outcomes: [(u32, u32, u32); 5]| Way {
            name: name.into(),
            outcomes: outcomes.map(outcome).into(),
            ..Way::default()
        };
        let flooding = [
            (999, 1, 300),
            (7, 0, 0),
            (950, 50, 100),
            (800, 200, 100),
            (550, 450, 50),
        ];
        let thrifty = [
            (100, 0, 0),
            (7, 3, 9),
            (10, 50, 400),
            (0, 50, 400),
            (0, 40, 200),
        ];
        Comparison {
            target_results: 50,
            matches: vec![1, 3, 50, 200, 450],
            ways: vec![strategy("flooding", flooding), strategy("thrifty", thrifty)],
            ..Comparison::default()
        }
    }

    #[test]
    fn row_compares_a_strategy_with_flooding() {
        let comparison = example();
        let row = |words| cells(&comparison, &comparison.ways[1], words).join("|");
        assert_eq!(
            row(Words::Common),
            "50.0|5.00 %|3.33|3.0|0.40 s|0.80 s|44.6 %|66.7 %"
        );
        assert_eq!(row(Words::Rare), "100|10.0 %|100|-|-|-|0.00 %|0.00 %");
        assert!(text(&comparison).contains("flooding answers 4 of 5 searches"));
    }

    #[test]
    fn percentage_below_100_does_not_round_up_to_100() {
        assert_eq!([99.97, 100.0].map(percent), ["99.9 %", "100.0 %"]);
    }

    #[test]
    fn bins_hold_the_means_of_successful_searches() {
        assert_eq!(
            [1, 2, 4, 5, 49, 50, 19_999].map(bin),
            [1, 2, 2, 5, 20, 50, 10_000]
        );
        let comparison = example();
        let points = messages_by_copies(&comparison, &comparison.ways[1]);
        let rounded: Vec<_> = points.iter().map(|(x, y)| (x.round(), *y)).collect();
        assert_eq!(rounded, [(1.0, 100.0), (50.0, 60.0), (300.0, 45.0)]);
    }

    #[test]
    fn cdf_stays_below_100_percent_when_queries_get_no_result() {
        let comparison = example();
        let steps = first_results(&comparison, &comparison.ways[1]);
        assert_eq!(steps, [(0.2, 25.0), (0.4, 75.0)]);
    }
}
