//! Metric aggregations.

use super::{Aggregation, Source};
use holdfast_fulltext::{
    Error, Key,
    options::{Options, text_of},
};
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
        match self.kind {
            "weighted_avg" => return self.weighted_average(),
            "geo_bounds" | "geo_centroid" => return self.geo_metric(),
            _ => {}
        }
        let source = self.source()?;
        if self.kind == "cardinality" {
            // The count is exact, so these have no effect.
            self.options.count("precision_threshold")?;
            self.options.ignore(&["execution_hint"]);
            return Ok(json!({"value": source.counts(self.documents)?.len()}));
        }
        if self.kind == "value_count"
            && let Some(values) = source.scripted(self.documents)?
        {
            let present = values.iter().filter(|(_, key)| *key != Key::Missing);
            return Ok(json!({"value": present.count()}));
        }
        if self.kind == "value_count"
            && source
                .field
                .as_ref()
                .is_none_or(|field| !field.kind.is_numeric())
        {
            let groups = source
                .groups(self.documents, None)?
                .into_iter()
                .filter(|(key, _)| *key != Key::Missing);
            return Ok(json!({"value": groups.map(|(_, group)| group.len()).sum::<usize>()}));
        }

        let mut numbers = Vec::with_capacity(self.documents.len());
        source.numbers(self.documents, |_, number| numbers.push(number))?;
        match self.kind {
            "percentiles" | "percentile_ranks" => return self.percentiles(&source, numbers),
            "median_absolute_deviation" => {
                // It tunes an approximation, but the result is exact here.
                self.options.number("compression")?;
                let position = (numbers.len() as f64 - 1.0) / 2.0;
                let middle = interpolated(&mut numbers, position).unwrap_or(0.0);
                numbers
                    .iter_mut()
                    .for_each(|number| *number = (*number - middle).abs());
                return Ok(json!({"value": interpolated(&mut numbers, position)}));
            }
            _ => {}
        }
        let all = || numbers.iter().copied();
        let count = numbers.len();
        let total = sum(all());
        let average = (count > 0).then(|| total / count as f64);
        let basics = [
            ("min", all().reduce(f64::min)),
            ("max", all().reduce(f64::max)),
            ("avg", average),
            ("sum", Some(total)),
        ];
        let mut output = json!({});
        match (
            self.kind,
            basics.iter().find(|(name, _)| *name == self.kind),
        ) {
            (_, Some((_, number))) => source.set(&mut output, "value", *number),
            ("value_count", _) => output["value"] = count.into(),

            _ => {
                output["count"] = count.into();
                basics
                    .iter()
                    .for_each(|(name, number)| source.set(&mut output, name, *number));
            }
        }
        if self.kind == "extended_stats" {
            // Without values these are NaN, which is serialized as JSON null.
            let average = average.unwrap_or(f64::NAN);
            let sigma = self.options.number("sigma")?.unwrap_or(2.0);
            if sigma < 0.0 {
                return Err(self.options.wrong("sigma", "0 or more").into());
            }
            let squares = sum(all().map(|number| (number - average) * (number - average)));
            output["sum_of_squares"] = sum(all().map(|number| number * number)).into();
            for (suffix, count) in [
                ("", count),
                ("_population", count),
                ("_sampling", count.saturating_sub(1)),
            ] {
                let variance = squares / count as f64;
                output[format!("variance{suffix}")] = variance.into();
                output[format!("std_deviation{suffix}")] = variance.sqrt().into();
                output["std_deviation_bounds"][format!("upper{suffix}")] =
                    (average + sigma * variance.sqrt()).into();
                output["std_deviation_bounds"][format!("lower{suffix}")] =
                    (average - sigma * variance.sqrt()).into();
            }
        }
        Ok(output)
    }

    /// Computes exact percentiles, or for `percentile_ranks` the percentage of numbers up to each value.
    fn percentiles(&self, source: &Source<'_>, mut numbers: Vec<f64>) -> Result<Value, Error> {
        let is_ranks = self.kind == "percentile_ranks";
        let read = |point: &Value| {
            text_of(point)?
                .parse::<f64>()
                .ok()
                .filter(|point| is_ranks && point.is_finite() || (0.0..=100.0).contains(point))
        };
        let (name, expected) = if is_ranks {
            ("values", "a list of numbers")
        } else {
            ("percents", "numbers from 0 to 100")
        };
        let points = match self.options.list(name) {
            [] => (!is_ranks).then(|| vec![1.0, 5.0, 25.0, 50.0, 75.0, 95.0, 99.0]),
            points => points.iter().map(read).collect(),
        };

        let mut keyed = json!({});
        let mut listed = Vec::new();
        for point in points.ok_or_else(|| self.options.wrong(name, expected))? {
            let value = if is_ranks {
                let below = numbers.iter().filter(|number| **number <= point).count();
                let rank =
                    (!numbers.is_empty()).then(|| 100.0 * below as f64 / numbers.len() as f64);
                keyed[format!("{point:?}")] = rank.into();
                rank
            } else {
                // A histogram does not interpolate.
                let rank = (point / 100.0 * numbers.len() as f64).ceil().max(1.0) - 1.0;
                let position = if self.options.get("hdr").is_some() {
                    rank
                } else {
                    point / 100.0 * (numbers.len() as f64 - 1.0)
                };
                let value = interpolated(&mut numbers, position);
                source.set(&mut keyed, &format!("{point:?}"), value);
                value
            };
            listed.push(json!({"key": point, "value": value}));
        }
        // Ignored: these tune an approximation, but percentiles are exact here.
        self.options.ignore(&["tdigest", "hdr"]);
        Ok(
            json!({"values": if self.options.flag("keyed")? == Some(false) { listed.into() } else { keyed }}),
        )
    }

    fn weighted_average(&self) -> Result<Value, Error> {
        let column = |name| {
            let options = Options::of(name, self.options.value(name))?;
            let source = Source::read(self.scope, self.kind, &options)?;
            options.finish()?;
            let mut numbers = Vec::new();
            source
                .numbers(self.documents, |address, number| {
                    numbers.push((address, number))
                })
                .map(|()| numbers)
        };
        let values = column("value")?;
        let weights = column("weight")?;
        if weights.windows(2).any(|pair| pair[0].0 == pair[1].0) {
            return Err(
                "[weighted_avg] requires at most one weight for each document"
                    .to_owned()
                    .into(),
            );
        }
        let pairs = values.iter().filter_map(|(address, value)| {
            let index = weights
                .binary_search_by_key(address, |(address, _)| *address)
                .ok()?;
            Some((value, weights[index].1))
        });
        Ok(
            json!({"value": sum(pairs.clone().map(|(value, weight)| value * weight)) / sum(pairs.map(|(_, weight)| weight))}),
        )
    }

    fn geo_metric(&self) -> Result<Value, Error> {
        let points = self
            .scope
            .search
            .points(&self.options.required("field")?, self.documents)?;
        let latitudes = points.iter().map(|(_, point)| point.lat);
        let longitudes = points.iter().map(|(_, point)| point.lon);
        if self.kind == "geo_centroid" {
            let count = points.len();
            let location = json!({"lat": sum(latitudes) / count as f64, "lon": sum(longitudes) / count as f64});
            return Ok(if count == 0 {
                json!({"count": 0})
            } else {
                json!({"location": location, "count": count})
            });
        }

        let wraps = self.options.flag("wrap_longitude")? != Some(false);
        let (Some((bottom, top)), Some(direct)) = (extent(latitudes), extent(longitudes.clone()))
        else {
            return Ok(json!({}));
        };
        let east = extent(longitudes.clone().filter(|lon| *lon >= 0.0));
        let west = extent(longitudes.filter(|lon| *lon < 0.0));
        let across_date_line = east.zip(west).map(|((left, _), (_, right))| (left, right));
        let (left, right) = across_date_line
            .filter(|(left, right)| wraps && 360.0 + right - left < direct.1 - direct.0)
            .unwrap_or(direct);
        Ok(
            json!({"bounds": {"top_left": {"lat": top, "lon": left}, "bottom_right": {"lat": bottom, "lon": right}}}),
        )
    }
}

/// Returns the lowest and the highest number.
fn extent(numbers: impl Iterator<Item = f64>) -> Option<(f64, f64)> {
    numbers
        .map(|number| (number, number))
        .reduce(|(low, high), (number, _)| (low.min(number), high.max(number)))
}

/// Returns the number at a fractional index in ascending order. It reorders the numbers.
fn interpolated(numbers: &mut [f64], position: f64) -> Option<f64> {
    numbers.get(position as usize)?;
    let (_, below, higher) = numbers.select_nth_unstable_by(position as usize, f64::total_cmp);
    let above = higher.iter().copied().reduce(f64::min).unwrap_or(*below);
    Some(*below + (above - *below) * position.fract())
}
