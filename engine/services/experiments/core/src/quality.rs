//! Finds events that would be misread: amounts in several currencies, rows that say "no", and dates without a time.

use crate::{
    Design, Join, Span,
    design::Fold,
    format::count,
    quantity::{DAY, SECOND},
};
use std::collections::BTreeSet;

/// Counts of the rows of one event of the plan.
#[derive(Clone, Debug, Default)]
pub(crate) struct Quality {
    /// The rows of known units whose value is 0.
    pub zeros: u64,
    /// The rows of known units at midnight, and those of them in the day before the unit's exposure.
    pub midnights: u64,
    pub midnights_before: u64,
    /// The currencies of the values that count.
    pub currencies: BTreeSet<[u8; 3]>,
    /// The rows that a filter was applied to, and the attributes of it that some row has.
    pub filtered: u64,
    pub attributes: BTreeSet<String>,
}

/// Returns the times of day, in UTC, at which a date without a time begins.
pub(crate) fn midnights(design: &Design) -> [i64; 3] {
    let local = |date| {
        holdfast_events::parse_time(date, &design.plan.files).map_or(0, |time| time.rem_euclid(DAY))
    };
    [0, local("2026-01-15"), local("2026-07-15")]
}

impl Join {
    /// Returns the reason why a metric cannot be tested, if there is one.
    pub(crate) fn obstacle(&self, metric: usize) -> Option<String> {
        let (value, other) = self.design.inputs[metric];
        let measures = [Some(value), other]
            .into_iter()
            .flatten()
            .map(|index| self.design.measures[index]);
        for measure in measures.filter(|measure| measure.fold != Fold::Count) {
            let currencies = &self.tally.quality[measure.event].currencies;
            if currencies.len() > 1 {
                let codes: Vec<_> = currencies
                    .iter()
                    .map(|code| String::from_utf8_lossy(code))
                    .collect();
                return Some(format!(
                    "`{}` has values in {}. Send one currency, or select one in the plan's `events`.",
                    self.design.events[measure.event],
                    codes.join(" and ")
                ));
            }
        }
        let is_confounded =
            self.design.measures[value].fold == Fold::Values && self.phases.has_varying_split();
        is_confounded.then(|| {
            "quantiles cannot be compared, because the split changed over time.".to_owned()
        })
    }

    pub(crate) fn quality_warnings(&self) -> Vec<String> {
        let design = &self.design;
        let mut warnings = Vec::new();
        for (index, metric) in design.plan.metrics.iter().enumerate() {
            warnings.extend(
                self.obstacle(index)
                    .map(|reason| format!("`{}` is not tested: {reason}", metric.name)),
            );
        }
        for (event, (name, quality)) in design.events.iter().zip(&self.tally.quality).enumerate() {
            let joined = self.tally.events[event][1];
            let is_counted = design
                .measures
                .iter()
                .any(|measure| measure.event == event && measure.fold == Fold::Count);
            if is_counted && quality.zeros * 20 > joined {
                warnings.push(format!(
                    "{} `{name}` events have the value 0, and count as occurrences. If 0 means that nothing happened, exclude \
                     them in the plan's `events`.",
                    count(quality.zeros)
                ));
            }
            if quality.midnights_before > 0 && quality.midnights * 10 >= joined * 9 {
                warnings.push(format!(
                    "`{name}` events have dates but no times of day, so {} on the day of their unit's exposure precede it and \
                     are not counted.",
                    count(quality.midnights_before)
                ));
            }
            let mut periods = design
                .measures
                .iter()
                .filter(|measure| measure.event == event);
            warnings.extend(periods.find(|measure| measure.to < -SECOND).map(|measure| {
                format!(
                    "The times of `{name}` events have a resolution of {}, so CUPED uses only those that are at least that long \
                     before their unit's exposure.",
                    Span(1 - measure.to)
                )
            }));
            let source = &design.sources[event];
            let read = source
                .filter
                .iter()
                .filter(|_| quality.filtered > 0)
                .flat_map(|filter| filter.attributes());
            let absent = read.filter(|attribute| !quality.attributes.contains(*attribute));
            warnings.extend(absent.map(|attribute| {
                format!(
                    "No `{}` event has the attribute `{attribute}`, which `{name}` filters by.",
                    source.name
                )
            }));
        }
        warnings
    }
}
