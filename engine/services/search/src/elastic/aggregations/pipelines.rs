//! Pipeline aggregations, which compute from the results of other aggregations.

use super::NamedAggregation;
use crate::elastic::{fields::key_of, scope::Scope, script::Script};
use holdfast_fulltext::{
    Error, ErrorKind,
    options::{Options, text_of},
};
use serde_json::{Value, json};
use std::cmp::Ordering;

/// The pipelines that change the buckets of their parent. Those that remove buckets are last.
pub(super) const PARENT: [&str; 7] = [
    "bucket_script",
    "cumulative_sum",
    "derivative",
    "moving_fn",
    "serial_diff",
    "bucket_selector",
    "bucket_sort",
];
/// The pipelines that summarize the buckets of a sibling.
pub(super) const SIBLING: [&str; 5] = [
    "avg_bucket",
    "max_bucket",
    "min_bucket",
    "stats_bucket",
    "sum_bucket",
];

pub(super) fn is_pipeline(kind: &str) -> bool {
    PARENT.contains(&kind) || SIBLING.contains(&kind)
}

/// Returns the longest known name with which a path begins. Names may contain dots.
pub(super) fn first_name(path: &str, is_known: impl Fn(&str) -> bool) -> Option<&str> {
    let ends = path
        .match_indices(['>', '.', '['])
        .map(|(end, _)| end)
        .chain([path.len()]);
    ends.map(|end| &path[..end]).rfind(|name| is_known(name))
}

/// Returns a member whose name may have a type prefix.
fn member<'a>(object: &'a Value, name: &str) -> Option<&'a Value> {
    let mut members = object.as_object()?.iter();
    object.get(name).or_else(|| {
        members
            .find(|(key, _)| key.split_once('#').is_some_and(|(_, own)| own == name))
            .map(|(_, member)| member)
    })
}

/// Follows a path up to its end, or up to an aggregation with several buckets. Returns the rest of the path.
fn follow<'a, 'p>(mut found: &'a Value, mut path: &'p str) -> Option<(&'a Value, &'p str)> {
    while !path.is_empty() {
        let key = path
            .strip_prefix('[')
            .and_then(|rest| rest.split_once(']'))
            .map(|(key, rest)| (key.trim_matches('\''), rest));
        (found, path) = match (found.get("buckets"), found.get("values"), key) {
            (Some(Value::Array(buckets)), _, Some((key, rest))) => {
                (buckets.iter().find(|bucket| key_text(bucket) == key)?, rest)
            }
            (Some(named), _, Some((key, rest))) => (named.get(key)?, rest),
            (Some(_), ..) => break,
            (_, Some(values), _) if found.get("doc_count").is_none() => (
                values.get(format!(
                    "{:?}",
                    key.map_or(path, |(key, _)| key).parse::<f64>().ok()?
                ))?,
                "",
            ),
            (_, _, Some((key, rest))) => (found.get(key)?, rest),
            _ if path == "_count" || path == "_key" => (
                found.get(if path == "_key" { "key" } else { "doc_count" })?,
                "",
            ),
            _ => {
                let name = first_name(path, |name| member(found, name).is_some())?;
                (member(found, name)?, &path[name.len()..])
            }
        };
        path = path.trim_start_matches(['>', '.']);
    }
    Some((found, path))
}

/// Returns the number at a path such as `sold>price.max` in a bucket, or `None` if the aggregation has no value.
pub(super) fn number_at(bucket: &Value, path: &str) -> Result<Option<f64>, Error> {
    let number = match follow(bucket, path) {
        Some((Value::Object(members), "_bucket_count")) => {
            return Ok(members["buckets"]
                .as_array()
                .map(Vec::len)
                .or(members["buckets"].as_object().map(|named| named.len()))
                .map(|count| count as f64));
        }
        Some((found, "")) => Some(
            found
                .get("value")
                .or(found.get("doc_count"))
                .unwrap_or(found),
        ),
        _ => None,
    };
    let number = number.filter(|number| number.is_number() || number.is_null());
    number
        .map(Value::as_f64)
        .ok_or_else(|| format!("[{path}] is not a numeric value of a sub-aggregation").into())
}

fn key_text(bucket: &Value) -> String {
    text_of(bucket.get("key_as_string").unwrap_or(&bucket["key"])).unwrap_or_default()
}

/// The treatment of buckets without documents, or without a value.
#[derive(Clone, Copy, PartialEq, Eq)]
enum GapPolicy {
    Skip,
    Zero,
    KeepValues,
}

struct Pipeline<'a> {
    named: NamedAggregation<'a>,
    options: Options<'a>,
    gaps: GapPolicy,
    /// The names of the pipelines beside this one, whose values some buckets lack.
    others: Vec<&'a str>,
}

/// Returns the pipelines of some kinds, each after those whose results it reads.
fn in_order<'a>(all: &[NamedAggregation<'a>], kinds: &[&str]) -> Result<Vec<Pipeline<'a>>, Error> {
    let mut pending: Vec<&NamedAggregation<'a>> = all
        .iter()
        .filter(|named| kinds.contains(&named.kind))
        .collect();
    pending.sort_by_key(|named| kinds.iter().position(|kind| *kind == named.kind));
    let others: Vec<&str> = pending.iter().map(|named| named.name).collect();
    let mut ordered = Vec::new();
    while let Some(first) = pending.first() {
        let is_pending = |path: &Value| {
            path.as_str()
                .and_then(|path| {
                    first_name(path, |name| pending.iter().any(|named| named.name == name))
                })
                .is_some()
        };
        let is_ready = |named: &&NamedAggregation<'_>| match &named.body["buckets_path"] {
            Value::Object(paths) => !paths.values().any(is_pending),
            path => !is_pending(path),
        };
        let ready = pending
            .iter()
            .position(is_ready)
            .ok_or_else(|| format!("the [buckets_path] of [{}] is cyclic", first.name))?;
        let named = *pending.remove(ready);
        let options = Options::of(named.kind, named.body)?;
        let gaps = options.choice(
            "gap_policy",
            &[
                ("skip", GapPolicy::Skip),
                ("insert_zeros", GapPolicy::Zero),
                ("keep_values", GapPolicy::KeepValues),
            ],
        )?;
        ordered.push(Pipeline {
            named,
            options,
            gaps: gaps.unwrap_or(GapPolicy::Skip),
            others: others.clone(),
        });
    }
    Ok(ordered)
}

/// Applies the pipelines among the sub-aggregations of an aggregation to its buckets.
pub(super) fn apply_to_buckets(
    scope: Scope<'_>,
    parent: &str,
    inner: &[NamedAggregation<'_>],
    buckets: &mut Vec<Value>,
) -> Result<(), Error> {
    for pipeline in in_order(inner, &PARENT)? {
        let NamedAggregation { name, kind, .. } = pipeline.named;
        let values = match kind {
            "bucket_sort" => pipeline.sort(buckets).map(|()| Vec::new())?,
            "bucket_script" | "bucket_selector" => pipeline.script(buckets)?,
            _ if !parent.ends_with("histogram") => {
                return Err(format!(
                    "{kind} aggregation [{name}] must have a histogram or date_histogram as parent"
                )
                .into());
            }
            _ => pipeline.series(buckets)?,
        };
        for (bucket, value) in buckets
            .iter_mut()
            .zip(values)
            .filter_map(|(bucket, value)| Some((bucket, value?)))
        {
            let key = scope.key(
                if kind == "derivative" {
                    kind
                } else {
                    "simple_value"
                },
                name,
            );
            bucket[key] = pipeline.named.with_meta(json!({"value": value}));
        }
        pipeline.options.finish()?;
    }
    Ok(())
}

/// Adds the results of the pipelines among aggregations to those of the others.
pub(super) fn add_siblings(
    scope: Scope<'_>,
    all: &[NamedAggregation<'_>],
    outputs: &mut Value,
) -> Result<(), Error> {
    for pipeline in in_order(all, &SIBLING)? {
        let NamedAggregation { name, kind, .. } = pipeline.named;
        let output = pipeline.summary(outputs)?;
        pipeline.options.finish()?;
        let type_name = match kind {
            "min_bucket" | "max_bucket" => "bucket_metric_value",
            "stats_bucket" => kind,
            _ => "simple_value",
        };
        outputs[scope.key(type_name, name)] = pipeline.named.with_meta(output);
    }
    Ok(())
}

/// A result for a bucket: nothing, no number, or a number.
type Outcome = Option<Option<f64>>;

impl Pipeline<'_> {
    /// Returns the number at a path in each bucket, with `None` for a gap.
    fn numbers(&self, buckets: &[Value], path: &str) -> Result<Vec<Option<f64>>, Error> {
        let is_optional = first_name(path, |name| self.others.contains(&name)).is_some()
            || buckets.iter().any(|bucket| number_at(bucket, path).is_ok());
        let number = |bucket: &Value| {
            let number = match number_at(bucket, path) {
                Ok(number) => number,
                Err(_) if is_optional => None,
                Err(error) => return Err(format!("[buckets_path]: {error}").into()),
            };
            let is_gap = bucket["doc_count"] == 0
                && self.gaps != GapPolicy::KeepValues
                && !matches!(path, "_count" | "_key");
            Ok(number
                .filter(|_| !is_gap)
                .or((self.gaps == GapPolicy::Zero).then_some(0.0)))
        };
        buckets.iter().map(number).collect()
    }

    fn series(&self, buckets: &[Value]) -> Result<Vec<Outcome>, Error> {
        let numbers = self.numbers(buckets, &self.options.required("buckets_path")?)?;
        let positive = |name, default| {
            self.options
                .parsed::<i64>(name, "an integer")?
                .or(default)
                .and_then(|count| usize::try_from(count).ok())
                .filter(|count| *count > 0)
                .ok_or_else(|| format!("[{name}] must be a positive, non-zero integer."))
        };
        let difference = |index: usize, lag: usize| {
            Some(
                numbers[index]
                    .zip(numbers[index.checked_sub(lag)?])
                    .map(|(own, earlier)| own - earlier),
            )
        };
        let indexes = 0..numbers.len();
        Ok(match self.named.kind {
            "cumulative_sum" => {
                let sums = numbers.iter().scan(0.0, |sum, number| {
                    *sum += number.unwrap_or(0.0);
                    Some(Some(Some(*sum)))
                });
                sums.collect()
            }
            "derivative" => indexes.map(|index| difference(index, 1)).collect(),
            "serial_diff" => {
                let lag = positive("lag", Some(1))?;
                indexes
                    .map(|index| difference(index, lag).filter(Option::is_some))
                    .collect()
            }
            _ => self.moving(&numbers, positive("window", None)?)?,
        })
    }

    /// Runs a script on the window before each number. Gaps are not part of any window.
    fn moving(&self, numbers: &[Option<f64>], window: usize) -> Result<Vec<Outcome>, Error> {
        let script = Script::read(self.options.value("script"))?;
        let shift = self
            .options
            .parsed::<i32>("shift", "an integer")?
            .unwrap_or(0) as isize;
        let present: Vec<f64> = numbers.iter().flatten().copied().collect();
        let mut indexes = 0_usize..;
        let result = |number: &Option<f64>| {
            let Some(index) = number.and_then(|_| indexes.next()) else {
                return Ok(None);
            };
            let [start, end] = [shift - window as isize, shift]
                .map(|offset| index.saturating_add_signed(offset).min(present.len()));
            Ok(Some(script.of_window(&present[start..end])?.as_f64()))
        };
        numbers.iter().map(result).collect()
    }

    /// Runs `bucket_script`, or removes the buckets that `bucket_selector` rejects.
    fn script(&self, buckets: &mut Vec<Value>) -> Result<Vec<Outcome>, Error> {
        let script = Script::read(self.options.value("script"))?;
        let paths = match self.options.value("buckets_path") {
            Value::Object(paths) => paths
                .iter()
                .map(|(name, path)| (name.clone(), text_of(path).unwrap_or_default()))
                .collect(),
            _ => vec![("_value".to_owned(), self.options.required("buckets_path")?)],
        };
        let columns = paths
            .iter()
            .map(|(_, path)| self.numbers(buckets, path))
            .collect::<Result<Vec<_>, _>>()?;
        let rows = (0..buckets.len()).map(|row| {
            Vec::from_iter(
                paths
                    .iter()
                    .zip(&columns)
                    .map(|((name, _), column)| (name.clone(), column[row])),
            )
        });
        if self.named.kind == "bucket_script" {
            let result = |row: Vec<(String, Option<f64>)>| {
                let is_complete = row.iter().all(|(_, number)| number.is_some());
                is_complete
                    .then(|| script.of_numbers(&row).map(|value| value.as_f64()))
                    .transpose()
            };
            return rows.map(result).collect();
        }

        let keeps = rows.map(|row| {
            script.of_numbers(&row)?.as_bool().ok_or_else(|| {
                ErrorKind::Invalid.because("the [script] of [bucket_selector] must give a boolean")
            })
        });
        let mut keeps = keeps.collect::<Result<Vec<_>, _>>()?.into_iter();
        buckets.retain(|_| keeps.next() == Some(true));
        Ok(Vec::new())
    }

    fn sort(&self, buckets: &mut Vec<Value>) -> Result<(), Error> {
        let mut levels = Vec::new();
        for level in self.options.list("sort") {
            let (path, order) = level.as_str().map_or_else(
                || Options::of("sort", level)?.other("one path per list item"),
                |path| Ok((path, &Value::Null)),
            )?;
            let order = if order.is_string() {
                json!({"order": order})
            } else {
                order.clone()
            };
            let options = Options::of("sort", &order)?;
            let is_descending =
                options.choice("order", &[("asc", false), ("desc", true)])? == Some(true);
            options.finish()?;
            levels.push((
                (path != "_key")
                    .then(|| self.numbers(buckets, path))
                    .transpose()?,
                is_descending,
            ));
        }

        let has_gap = |row: &usize| {
            levels.iter().any(|(numbers, _)| {
                numbers
                    .as_ref()
                    .is_some_and(|numbers| numbers[*row].is_none())
            })
        };
        let mut rows: Vec<usize> = (0..buckets.len()).filter(|row| !has_gap(row)).collect();
        let key = |row: usize| key_of(&buckets[row]["key"]);
        rows.sort_by(|left, other| {
            let orders = levels.iter().map(|(numbers, is_descending)| {
                let order = numbers.as_ref().map_or_else(
                    || key(*left).cmp(&key(*other)),
                    |numbers| {
                        numbers[*left]
                            .unwrap_or(0.0)
                            .total_cmp(&numbers[*other].unwrap_or(0.0))
                    },
                );
                if *is_descending {
                    order.reverse()
                } else {
                    order
                }
            });
            orders.fold(Ordering::Equal, Ordering::then)
        });
        let page = rows
            .into_iter()
            .skip(self.options.count("from")?.unwrap_or(0))
            .take(self.options.count("size")?.unwrap_or(usize::MAX));
        *buckets = page.map(|row| buckets[row].take()).collect();
        Ok(())
    }

    fn summary(&self, siblings: &Value) -> Result<Value, Error> {
        let path = self.options.required("buckets_path")?;
        let found =
            follow(siblings, &path).and_then(|(found, rest)| Some((found.get("buckets")?, rest)));
        let (buckets, rest) = found.ok_or_else(|| {
            format!(
                "[buckets_path] [{path}] must begin with an aggregation that has several buckets"
            )
        })?;
        let (keys, buckets): (Vec<String>, Vec<Value>) = match buckets {
            Value::Object(named) => named.clone().into_iter().unzip(),
            _ => buckets
                .as_array()
                .into_iter()
                .flatten()
                .map(|bucket| (key_text(bucket), bucket.clone()))
                .unzip(),
        };
        let numbers = self.numbers(&buckets, if rest.is_empty() { "_count" } else { rest })?;

        let present = || numbers.iter().flatten().copied();
        let min = present().reduce(f64::min);
        let max = present().reduce(f64::max);
        let sum = present().sum::<f64>() + 0.0;
        let count = present().count();
        let extreme = |value: Option<f64>| {
            let keys = keys
                .iter()
                .zip(&numbers)
                .filter(|(_, number)| number.is_some() && **number == value);
            json!({"value": value, "keys": Vec::from_iter(keys.map(|(key, _)| key))})
        };
        Ok(match self.named.kind {
            "min_bucket" => extreme(min),
            "max_bucket" => extreme(max),
            "sum_bucket" => json!({"value": sum}),
            "avg_bucket" => json!({"value": sum / count as f64}),
            _ => {
                json!({"count": count, "min": min, "max": max, "avg": sum / count as f64, "sum": sum})
            }
        })
    }
}
