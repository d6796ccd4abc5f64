//! Queries that change or compute scores: `function_score`, `script_score`, `script`, `boosting` and `distance_feature`.

use super::Reader;
use crate::elastic::script::{Columns, Script};
use holdfast_fulltext::{
    Address, Clause, Encoding, Error, Field, Kind,
    date::{Rounding, Zone, duration},
    geo::{Point, distance},
    options::{Options, excerpt, text_of},
};
use holdfast_lucene::Query;
use serde_json::Value;
use std::hash::Hasher;

type Matches = [(Address, f32)];
type Unary = fn(f64) -> f64;
type Binary = fn(f64, f64) -> f64;
type Reduce = fn(&[f64]) -> f64;

const MODIFIERS: [(&str, Unary); 10] = [
    ("none", |x| x),
    ("log", f64::log10),
    ("log1p", |x| (x + 1.0).log10()),
    ("log2p", |x| (x + 2.0).log10()),
    ("ln", f64::ln),
    ("ln1p", f64::ln_1p),
    ("ln2p", |x| (x + 1.0).ln_1p()),
    ("square", |x| x * x),
    ("sqrt", f64::sqrt),
    ("reciprocal", f64::recip),
];
/// The ways to combine two numbers. The first is the default.
const COMBINATIONS: [(&str, Binary); 5] = [
    ("multiply", |x, y| x * y),
    ("sum", |x, y| x + y),
    ("avg", |x, y| x + y),
    ("max", f64::max),
    ("min", f64::min),
];
const MULTI_VALUE_MODES: [(&str, Reduce); 4] = [
    ("min", |all| all.iter().copied().fold(f64::MAX, f64::min)),
    ("max", |all| all.iter().copied().fold(0.0, f64::max)),
    ("sum", |all| all.iter().sum()),
    ("avg", |all| all.iter().sum::<f64>() / all.len() as f64),
];
const FUNCTIONS: [&str; 6] = [
    "field_value_factor",
    "gauss",
    "exp",
    "linear",
    "random_score",
    "script_score",
];

fn addresses(matches: &Matches) -> Vec<Address> {
    matches.iter().map(|(address, _)| *address).collect()
}

/// Computes a result for each of the sorted documents from its numbers, which are sorted by document.
fn per_document(
    documents: &[Address],
    numbers: &[(Address, f64)],
    result: impl Fn(&[f64]) -> Result<f64, Error>,
) -> Result<Vec<f64>, Error> {
    let mut numbers = numbers.iter().peekable();
    let mut own = Vec::new();
    let results = documents.iter().map(|document| {
        own.clear();
        own.extend(
            std::iter::from_fn(|| numbers.next_if(|(address, _)| address == document))
                .map(|(_, number)| *number),
        );
        result(&own)
    });
    results.collect()
}

/// Parses a distance between values of a field.
fn read_length(field: &Field, text: &str) -> Result<f64, Error> {
    match (field.kind, field.encoding()) {
        (_, Encoding::Point) => Ok(distance(text)?),
        (Kind::Date, _) => Ok(duration(text)? as f64),
        _ => text
            .parse()
            .ok()
            .filter(|length| (0.0..f64::MAX).contains(length))
            .ok_or_else(|| format!("[{}] is not a distance", excerpt(text)).into()),
    }
}

impl Reader<'_> {
    pub(super) fn function_score(&self, options: &Options<'_>) -> Result<Clause, Error> {
        let query = options
            .get("query")
            .map_or(Ok(Clause::ALL), |query| self.query(query))?;
        let mut matches = self.scored(&query)?;
        let score_mode = options.text("score_mode")?.unwrap_or_default();
        let first: (&str, Binary) = ("first", |first, _| first);
        let combine = options
            .choice("score_mode", &[&COMBINATIONS[..], &[first]].concat())?
            .unwrap_or(COMBINATIONS[0].1);

        let listed = options
            .list("functions")
            .iter()
            .map(|function| Options::of("functions", function))
            .collect::<Result<Vec<_>, _>>()?;
        let is_inline = FUNCTIONS
            .iter()
            .chain(&["weight"])
            .any(|name| options.get(name).is_some());
        if is_inline && !listed.is_empty() {
            return Err(
                "[function_score] accepts either [functions] or a single function"
                    .to_owned()
                    .into(),
            );
        }
        // The combined value and the sum of the weights, for each match that a function applies to.
        let mut totals: Vec<Option<(f64, f64)>> = vec![None; matches.len()];
        for function in listed.iter().chain(is_inline.then_some(options)) {
            let filter = (!is_inline).then(|| function.get("filter")).flatten();
            let passing = filter
                .map(|filter| self.addresses(&self.query(filter)?))
                .transpose()?;
            let applies = |index: &usize| {
                passing
                    .as_ref()
                    .is_none_or(|passing| passing.binary_search(&matches[*index].0).is_ok())
            };
            let indexes: Vec<usize> = (0..matches.len()).filter(applies).collect();
            let weight = function.number("weight")?.unwrap_or(1.0);
            let values = self.function(
                function,
                &Vec::from_iter(indexes.iter().map(|index| matches[*index])),
            )?;
            for (index, value) in indexes.into_iter().zip(values) {
                let known = totals[index]
                    .map(|(total, weights)| (combine(total, value * weight), weights + weight));
                totals[index] = known.or(Some((value * weight, weight)));
            }
            if !is_inline {
                function.finish()?;
            }
        }

        let others: [(&str, Binary); 2] = [("avg", f64::midpoint), ("replace", |_, factor| factor)];
        let boost = options
            .choice("boost_mode", &[&others[..], &COMBINATIONS].concat())?
            .unwrap_or(COMBINATIONS[0].1);
        let max_boost = options.number("max_boost")?.unwrap_or(f32::MAX.into());
        // A boost applies to the score of the query before the functions, but the caller multiplies the result by it.
        let outer = Some(self.boost.get())
            .filter(|boost| *boost > 0.0)
            .unwrap_or(1.0);
        matches.iter_mut().for_each(|(_, score)| *score *= outer);
        for ((_, score), total) in matches
            .iter_mut()
            .zip(totals)
            .filter(|_| is_inline || !listed.is_empty())
        {
            let factor = match total
                .filter(|(_, weights)| *weights != 0.0 || !matches!(&*score_mode, "sum" | "avg"))
            {
                Some((total, weights)) if score_mode == "avg" => total / weights,
                Some((total, _)) => total,
                None => 1.0,
            };
            *score = boost(
                (*score).into(),
                if factor > max_boost {
                    max_boost
                } else {
                    factor
                },
            ) as f32;
        }
        Ok(above_minimum("function_score", options, matches, &query)?.boosted(outer.recip()))
    }

    /// Returns the value of a function for each match.
    fn function(&self, options: &Options<'_>, matches: &Matches) -> Result<Vec<f64>, Error> {
        let present: Vec<_> = FUNCTIONS
            .iter()
            .filter_map(|name| Some((*name, options.get(name)?)))
            .collect();
        let (kind, options) = match present[..] {
            [] if options.get("weight").is_some() => return Ok(vec![1.0; matches.len()]),
            [(kind, options)] => (kind, Options::of(kind, options)?),
            _ => {
                return Err(format!(
                    "each function of [function_score] must be one of [weight], [{}]",
                    FUNCTIONS.join("], [")
                )
                .into());
            }
        };
        let values = match kind {
            "field_value_factor" => self.field_value_factor(&options, &addresses(matches))?,
            "random_score" => self.random_scores(&options, &addresses(matches))?,
            "script_score" => self.script_values(&options, matches)?,
            _ => return self.decay(kind, &options, &addresses(matches)),
        };
        options.finish()?;
        Ok(values)
    }

    /// Returns the numbers of sorted documents in a field, sorted by document and value.
    fn numbers(&self, name: &str, documents: &[Address]) -> Result<Vec<(Address, f64)>, Error> {
        let Some(field) = self.search().valued(name)? else {
            return Ok(Vec::new());
        };
        if !field.kind.is_numeric() {
            return Err(field.rejects("a numeric field is required").into());
        }
        let keys = self.search().keys(name, documents)?;
        Ok(keys
            .iter()
            .filter_map(|(address, key)| Some((*address, field.measure(key)?)))
            .collect())
    }

    fn field_value_factor(
        &self,
        options: &Options<'_>,
        documents: &[Address],
    ) -> Result<Vec<f64>, Error> {
        let name = options.required("field")?;
        let factor = options.number("factor")?.unwrap_or(1.0) as f32;
        let missing = options.number("missing")?;
        let modifier = options
            .choice("modifier", &MODIFIERS)?
            .unwrap_or(MODIFIERS[0].1);
        per_document(documents, &self.numbers(&name, documents)?, |own| {
            let value = own
                .first()
                .copied()
                .or(missing)
                .ok_or_else(|| format!("Missing value for field [{name}]; set [missing]"))?;
            let result = modifier(value * f64::from(factor));
            Some(result).filter(|result| *result >= 0.0).ok_or_else(|| format!("[field_value_factor] must not give negative scores, but gave [{result}] for [{name}]").into())
        })
    }

    /// Returns numbers from 0 to 1 that depend only on the seed, and on a field or the document's sequence number.
    fn random_scores(
        &self,
        options: &Options<'_>,
        documents: &[Address],
    ) -> Result<Vec<f64>, Error> {
        let seed = options
            .text("seed")?
            .unwrap_or_else(|| self.now.to_string());
        let field = options.text("field")?.filter(|name| name != "_seq_no");
        let keys = field
            .as_ref()
            .map(|name| self.search().keys(name, documents))
            .transpose()?
            .unwrap_or_default();
        let random = |address: &Address| {
            let own = keys
                .get(keys.partition_point(|(other, _)| other < address))
                .filter(|(other, _)| other == address);
            let mut hasher = fnv::FnvHasher::default();
            hasher.write(seed.as_bytes());
            match &field {
                Some(_) => hasher.write(
                    own.map(|(_, key)| key.to_string())
                        .unwrap_or_default()
                        .as_bytes(),
                ),
                None => hasher.write(&self.search().version(*address).to_le_bytes()),
            }
            // The high bits of FNV depend little on the last bytes.
            let hash = hasher.finish();
            ((hash ^ hash >> 32).wrapping_mul(0x9e37_79b9_7f4a_7c15) >> 40) as f64
                / f64::from(1 << 24)
        };
        Ok(documents.iter().map(random).collect())
    }

    fn script_values(&self, options: &Options<'_>, matches: &Matches) -> Result<Vec<f64>, Error> {
        let script = Script::read(options.value("script"))?;
        let columns = Columns::read(self.search(), &script, &addresses(matches))?;
        matches
            .iter()
            .map(|(address, score)| columns.number(*address, *score))
            .collect()
    }

    /// Returns the distances from an origin of the values of sorted documents.
    fn distances(
        &self,
        field: &Field,
        origin: &Value,
        documents: &[Address],
    ) -> Result<Vec<(Address, f64)>, Error> {
        if field.encoding() == Encoding::Point {
            let origin = Point::read(origin)?;
            let points = self.search().points(&field.name, documents)?;
            return Ok(points
                .into_iter()
                .map(|(address, point)| (address, point.distance(origin)))
                .collect());
        }
        let origin = match (field.kind, text_of(origin)) {
            (Kind::Date, origin) => field.format.calculate(
                origin.as_deref().unwrap_or("now"),
                self.now,
                &Zone::UTC,
                Rounding::Down,
            )? as f64,
            (_, origin) => origin
                .and_then(|origin| origin.parse().ok())
                .ok_or_else(|| "[origin] must be a number".to_owned())?,
        };
        Ok(self
            .numbers(&field.name, documents)?
            .into_iter()
            .map(|(address, number)| (address, (number - origin).abs()))
            .collect())
    }

    fn decay(
        &self,
        kind: &str,
        options: &Options<'_>,
        documents: &[Address],
    ) -> Result<Vec<f64>, Error> {
        let reduce = options
            .choice("multi_value_mode", &MULTI_VALUE_MODES)?
            .unwrap_or(MULTI_VALUE_MODES[0].1);
        let (name, shape) = options.other("one field")?;
        let field = self.definition.known(name)?;
        let shape = Options::of(kind, shape)?;
        let scale = read_length(field, &shape.required("scale")?)?;
        let offset = shape
            .text("offset")?
            .map_or(Ok(0.0), |text| read_length(field, &text))?;
        let decay = shape.number("decay")?.unwrap_or(0.5);
        if scale <= 0.0 || decay <= 0.0 || decay >= 1.0 {
            return Err(format!(
                "[{kind}] requires a [scale] above 0 and a [decay] between 0 and 1"
            )
            .into());
        }
        let mut distances = self.distances(field, shape.value("origin"), documents)?;
        shape.finish()?;

        distances
            .iter_mut()
            .for_each(|(_, distance)| *distance = (*distance - offset).max(0.0));
        per_document(documents, &distances, |own| {
            let steps = if own.is_empty() {
                0.0
            } else {
                reduce(own) / scale
            };
            Ok(match kind {
                "gauss" => decay.powf(steps * steps),
                "exp" => decay.powf(steps),
                _ => (1.0 - steps * (1.0 - decay)).max(0.0),
            })
        })
    }

    pub(super) fn distance_feature(&self, options: &Options<'_>) -> Result<Clause, Error> {
        let name = options.required("field")?;
        let pivot = options.required("pivot")?;
        let origin = options.value("origin");
        let Some(field) = self.definition.field(&name) else {
            return Ok(Clause::NOTHING);
        };
        if field.kind != Kind::Date && field.encoding() != Encoding::Point {
            return Err(field
                .rejects("[distance_feature] requires dates or points")
                .into());
        }
        let pivot = read_length(field, &pivot)?;
        let documents = self.addresses(&self.definition.exists(&field.name).into())?;
        let scores = per_document(
            &documents,
            &self.distances(field, origin, &documents)?,
            |own| Ok(pivot / (pivot + MULTI_VALUE_MODES[0].1(own))),
        )?;
        let matches = documents
            .into_iter()
            .zip(scores.into_iter().map(|score| score as f32));
        Ok(Clause::scored(
            "distance_feature",
            matches.collect(),
            Query::Nothing,
        )?)
    }

    pub(super) fn script_score(&self, options: &Options<'_>) -> Result<Clause, Error> {
        let query = self.required(options, "query")?;
        let mut matches = self.scored(&query)?;
        let values = self.script_values(options, &matches)?;
        matches
            .iter_mut()
            .zip(values)
            .for_each(|((_, score), value)| *score = value as f32);
        above_minimum("script_score", options, matches, &query)
    }

    pub(super) fn script(&self, options: &Options<'_>) -> Result<Clause, Error> {
        let script = Script::read(options.value("script"))?;
        let documents = self.addresses(&Clause::ALL)?;
        let columns = Columns::read(self.search(), &script, &documents)?;
        let mut matches = Vec::new();
        for address in documents {
            let passes = columns
                .evaluate(address, 0.0)?
                .as_bool()
                .ok_or_else(|| "a [script] query must give a boolean".to_owned())?;
            matches.extend(passes.then_some((address, 1.0)));
        }
        Ok(Clause::scored("script", matches, Query::Nothing)?)
    }

    pub(super) fn boosting(&self, options: &Options<'_>) -> Result<Clause, Error> {
        let positive = self.required(options, "positive")?;
        let negative = self.addresses(&self.required(options, "negative")?)?;
        let factor = options
            .number("negative_boost")?
            .filter(|factor| *factor >= 0.0);
        let factor = factor.ok_or_else(|| options.wrong("negative_boost", "0 or more"))? as f32;
        let mut matches = self.scored(&positive)?;
        for (_, score) in matches
            .iter_mut()
            .filter(|(address, _)| negative.binary_search(address).is_ok())
        {
            *score *= factor;
        }
        Ok(Clause::scored("boosting", matches, positive.terms())?)
    }
}

/// Returns the matches that reach `min_score`.
fn above_minimum(
    kind: &str,
    options: &Options<'_>,
    mut matches: Vec<(Address, f32)>,
    query: &Clause,
) -> Result<Clause, Error> {
    if let Some(minimum) = options.number("min_score")? {
        // An invalid score stays, and is reported.
        matches.retain(|(_, score)| !(0.0..minimum as f32).contains(score));
    }
    Ok(Clause::scored(kind, matches, query.terms())?)
}
