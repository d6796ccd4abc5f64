//! Metric aggregations.

use super::{Aggregation, Source};
use holdfast_fulltext::Error;
use serde_json::{Value, json};

/// Sums using Kahan summation.
fn sum(numbers: impl Iterator<Item = f64>) -> f64 {
    let add = |(sum, lost): (f64, f64), number: f64| {
        let next = sum + (number - lost);
        (next, (next - sum) - (number - lost))
    };
    numbers.fold((0.0, 0.0), add).0
}

impl Aggregation<'_> {
    pub(super) fn metric(&self) -> Result<Value, Error> {
        let source = self.source()?;
        if self.kind == "cardinality" {
            // The count is exact.
            self.options.ignore(&["precision_threshold"]);
            return Ok(json!({"value": self.groups(&source)?.len()}));
        }
        if self.kind == "value_count" && source.field.is_none_or(|field| !field.kind.is_numeric()) {
            return Ok(
                json!({"value": self.groups(&source)?.values().map(Vec::len).sum::<usize>()}),
            );
        }
        let mut numbers = Vec::new();
        self.numbers(&source, |_, number| numbers.push(number))?;
        let (all, count) = (|| numbers.iter().copied(), numbers.len());
        let average = (count > 0).then(|| sum(all()) / count as f64);
        let basics = [
            ("min", all().reduce(f64::min)),
            ("max", all().reduce(f64::max)),
            ("avg", average),
            ("sum", Some(sum(all()))),
        ];
        let mut answer = json!({});
        match (
            self.kind,
            basics.iter().find(|(name, _)| *name == self.kind),
        ) {
            (_, Some((_, number))) => source.tell(&mut answer, "value", *number),
            ("value_count", _) => answer["value"] = count.into(),
            ("percentiles", _) => return self.percentiles(&source, numbers),
            _ => {
                answer["count"] = count.into();
                basics
                    .iter()
                    .for_each(|(name, number)| source.tell(&mut answer, name, *number));
            }
        }
        if self.kind == "extended_stats" {
            // Without values these are NaN, which is serialized as JSON null.
            let (average, sigma) = (
                average.unwrap_or(f64::NAN),
                self.options.number("sigma")?.unwrap_or(2.0),
            );
            let squares = sum(all().map(|number| (number - average) * (number - average)));
            answer["sum_of_squares"] = sum(all().map(|number| number * number)).into();
            for (suffix, count) in [
                ("", count),
                ("_population", count),
                ("_sampling", count.saturating_sub(1)),
            ] {
                let variance = squares / count as f64;
                answer[format!("variance{suffix}")] = variance.into();
                answer[format!("std_deviation{suffix}")] = variance.sqrt().into();
                answer["std_deviation_bounds"][format!("upper{suffix}")] =
                    (average + sigma * variance.sqrt()).into();
                answer["std_deviation_bounds"][format!("lower{suffix}")] =
                    (average - sigma * variance.sqrt()).into();
            }
        }
        Ok(answer)
    }

    /// Computes percentiles by interpolating between the two nearest values.
    fn percentiles(&self, source: &Source<'_>, mut numbers: Vec<f64>) -> Result<Value, Error> {
        let read = |percent: &Value| {
            percent
                .as_f64()
                .filter(|percent| (0.0..=100.0).contains(percent))
        };
        let percents = match self.options.list("percents") {
            [] => Some(vec![1.0, 5.0, 25.0, 50.0, 75.0, 95.0, 99.0]),
            percents => percents.iter().map(read).collect(),
        };
        numbers.sort_unstable_by(f64::total_cmp);
        let (mut keyed, mut listed) = (json!({}), Vec::new());
        for percent in
            percents.ok_or_else(|| self.options.wrong("percents", "numbers from 0 to 100"))?
        {
            let place = percent / 100.0 * numbers.len().saturating_sub(1) as f64;
            let value = numbers
                .get(place as usize)
                .map(|below| below + (numbers[place.ceil() as usize] - below) * place.fract());
            source.tell(&mut keyed, &format!("{percent:?}"), value);
            listed.push(json!({"key": percent, "value": value}));
        }
        // Ignored: these tune an approximation, but percentiles are exact here.
        self.options.ignore(&["tdigest", "hdr"]);
        Ok(
            json!({"values": if self.options.flag("keyed")? == Some(false) { listed.into() } else { keyed }}),
        )
    }
}
