//! Aggregations. Each receives a list of documents, and passes subsets to its sub-aggregations. All counts are exact.

mod histogram;
mod metrics;
mod ranges;
mod terms;

use super::{
    hits::{Scope, Wanted},
    query,
};
use holdfast_fulltext::{
    Address, Context, Error, Field, Key, Kind,
    date::Rounding,
    lucene::Query,
    options::{Options, instead},
};
use serde_json::{Map, Value, json};
use std::{collections::BTreeMap, rc::Rc};

/// The number of filters whose matches are cached during a search.
const KEPT_FILTERS: usize = 8;

const KNOWN: [&str; 19] = [
    "avg",
    "cardinality",
    "date_histogram",
    "date_range",
    "extended_stats",
    "filter",
    "filters",
    "global",
    "histogram",
    "max",
    "min",
    "missing",
    "percentiles",
    "range",
    "stats",
    "sum",
    "terms",
    "top_hits",
    "value_count",
];

/// One aggregation over a set of documents.
struct Aggregation<'a> {
    scope: &'a Scope<'a>,
    kind: &'a str,
    options: Options<'a>,
    /// The sub-aggregations for each bucket.
    inner: &'a Value,
    /// The documents, sorted by address.
    documents: &'a [Address],
}

/// The field that an aggregation reads.
struct Source<'a> {
    name: String,
    /// `None` if no index has the field.
    field: Option<&'a Field>,
    context: Context,
    /// The value used for documents that have none.
    missing: Option<Key>,
}

/// Computes named aggregations.
pub(super) fn of(scope: &Scope<'_>, all: &Value, documents: &[Address]) -> Result<Value, Error> {
    let mut answers = Map::new();
    for (name, one) in Options::of("aggs", all)?.others() {
        let one = Options::of(name, one)?;
        let (inner, meta) = (one.either("aggs", "aggregations")?, one.get("meta"));
        let (kind, body) = one.other("one aggregation type")?;
        let aggregation = Aggregation {
            scope,
            kind,
            options: Options::of(kind, body)?,
            inner,
            documents,
        };
        let mut answer = if kind == "filter" {
            aggregation.bucket(&aggregation.matching(body)?)?
        } else {
            aggregation.answer()?
        };
        if let Some(meta) = meta {
            answer["meta"] = meta.clone();
        }
        answers.insert(scope.key(aggregation.type_name()?, name), answer);
    }
    Ok(answers.into())
}

impl<'a> Aggregation<'a> {
    fn answer(&self) -> Result<Value, Error> {
        let (search, kind) = (self.scope.search, self.kind);
        let answer = match kind {
            "terms" => self.terms()?,
            "histogram" | "date_histogram" => self.histogram()?,
            "range" | "date_range" => self.ranges()?,
            "filters" => self.filters()?,
            "global" => self.bucket(&search.matches(&vec![Query::All; search.0.len()])?)?,
            "missing" => self.bucket(&self.matching(&json!({"bool": {"must_not": {"exists": {"field": self.options.required("field")?}}}}))?)?,
            _ if !KNOWN.contains(&kind) => return Err(format!("aggregation [{kind}] is not supported{}", instead(kind, &KNOWN)).into()),
            _ if !self.inner.is_null() => return Err(format!("[{kind}] has no buckets and does not accept sub-aggregations").into()),
            "top_hits" => self.top_hits()?,
            _ => self.metric()?,
        };
        self.options.finish()?;
        if answer["buckets"] == json!([]) || answer["buckets"] == json!({}) {
            // Without buckets the sub-aggregations were never parsed, but they must be validated regardless of the
            // documents.
            of(self.scope, self.inner, &[])?;
        }
        Ok(answer)
    }

    /// Returns the type name used for `typed_keys`.
    fn type_name(&self) -> Result<&str, Error> {
        Ok(match self.kind {
            "terms" => match self.source()?.field.map(|field| field.kind) {
                Some(Kind::Keyword) | None => "sterms",
                Some(Kind::Real) => "dterms",
                Some(_) => "lterms",
            },
            "percentiles" => "tdigest_percentiles",
            kind => kind,
        })
    }

    fn bucket(&self, documents: &[Address]) -> Result<Value, Error> {
        self.scope.budget.spend_buckets(1)?;
        let mut bucket = of(self.scope, self.inner, documents)?;
        bucket["doc_count"] = documents.len().into();
        Ok(bucket)
    }

    /// Formats buckets as a list, or as an object by key if `keyed` is set.
    fn buckets(&self, buckets: Vec<Value>) -> Result<Value, Error> {
        let name = |bucket: &Value| {
            holdfast_fulltext::options::text_of(
                bucket.get("key_as_string").unwrap_or(&bucket["key"]),
            )
            .unwrap_or_default()
        };
        Ok(match self.options.flag("keyed")? {
            Some(true) => {
                json!({"buckets": buckets.into_iter().map(|bucket| (name(&bucket), bucket)).collect::<Value>()})
            }
            _ => json!({"buckets": buckets}),
        })
    }

    /// Returns the aggregation's documents that match a query.
    fn matching(&self, query: &Value) -> Result<Vec<Address>, Error> {
        let (search, mut kept) = (self.scope.search, self.scope.filters.borrow_mut());
        let matches = match kept.iter().find(|(known, _)| known == query) {
            Some((_, matches)) => matches.clone(),
            None => {
                let matches: Rc<[Address]> = search
                    .matches(&query::read_all(search.0, query, self.scope.now)?)?
                    .into();
                kept.push((query.clone(), matches.clone()));
                kept.truncate(KEPT_FILTERS);
                matches
            }
        };
        Ok(self
            .documents
            .iter()
            .copied()
            .filter(|address| matches.binary_search(address).is_ok())
            .collect())
    }

    fn filters(&self) -> Result<Value, Error> {
        let bucket = |query| self.bucket(&self.matching(query)?);
        let buckets: Result<Value, Error> = match self.options.value("filters") {
            Value::Object(named) => named
                .iter()
                .map(|(name, query)| Ok((name, bucket(query)?)))
                .collect(),
            _ => self.options.list("filters").iter().map(bucket).collect(),
        };
        Ok(json!({"buckets": buckets?}))
    }

    fn top_hits(&self) -> Result<Value, Error> {
        let mut wanted = Wanted::read(self.scope, &self.options, 3)?;
        wanted.page.within = Some(self.documents);
        // Under `global`, the documents need not match the query.
        let optional =
            |query: &Query| Query::Best(vec![query.clone(), Query::All.boosted(0.0)], 0.0);
        let found = self.scope.search.top(
            &self.scope.queries.iter().map(optional).collect::<Vec<_>>(),
            &wanted.page,
        )?;
        Ok(
            json!({"hits": wanted.write(self.scope, wanted.total(found.total), &found.hits)?.value()?}),
        )
    }

    fn source(&self) -> Result<Source<'a>, Error> {
        if self.options.get("script").is_some() {
            return Err(format!("[{}] does not support [script]", self.kind).into());
        }
        let name = self.options.required("field")?;
        let (field, context) = (
            self.scope.search.valued(&name)?,
            query::read_context(&self.options, self.scope.now)?,
        );
        if context.format.is_some()
            && field.is_some_and(|field| matches!(field.kind, Kind::Whole(_) | Kind::Real))
        {
            return Err(format!(
                "[{}] supports [format] only for date fields, but [{name}] is numeric",
                self.kind
            )
            .into());
        }
        let source = Source {
            name,
            field,
            context,
            missing: None,
        };
        Ok(Source {
            missing: self
                .options
                .text("missing")?
                .map(|text| source.key(text))
                .transpose()?,
            ..source
        })
    }

    /// Visits the numeric values of the aggregation's documents.
    fn numbers(
        &self,
        source: &Source<'_>,
        mut visit: impl FnMut(Address, f64),
    ) -> Result<(), Error> {
        let missing = match &source.missing {
            // Without a field, the type of `missing` was unknown when it was parsed.
            Some(Key::Text(text)) if source.field.is_none() => Some(source.number(text)?),
            missing => missing.as_ref().and_then(Key::number),
        };
        self.scope
            .search
            .numbers(&source.name, self.documents, &mut |address, key| {
                key.number()
                    .or(missing)
                    .into_iter()
                    .for_each(|number| visit(address, number))
            })
    }

    /// Groups the aggregation's documents by value.
    fn groups(&self, source: &Source<'_>) -> Result<BTreeMap<Key, Vec<Address>>, Error> {
        let search = self.scope.search;
        if source.name == "_index" {
            let runs = self
                .documents
                .chunk_by(|one, next| one.view() == next.view());
            return Ok(runs
                .map(|run| {
                    (
                        Key::Text(search.0[run[0].view()].name.clone()),
                        run.to_vec(),
                    )
                })
                .collect());
        }
        let mut groups = search.groups(&source.name, self.documents)?;
        if let (Some(without), Some(key)) = (groups.remove(&Key::Missing), &source.missing) {
            let group = groups.entry(key.clone()).or_default();
            group.extend(without);
            group.sort();
        }
        Ok(groups)
    }
}

impl Source<'_> {
    fn date_field(&self) -> Option<&Field> {
        self.field.filter(|field| field.kind == Kind::Date)
    }

    /// Parses a value of the field.
    fn key(&self, text: String) -> Result<Key, String> {
        match self.field {
            Some(field) if field.kind == Kind::Date => Ok(Key::Whole(self.number(&text)? as i64)),
            Some(field) if field.kind.is_numeric() => field.number(&text).map(Key::from),
            _ => Ok(Key::Text(text)),
        }
    }

    /// Parses a bound, which is a number or a date.
    fn number(&self, text: &str) -> Result<f64, String> {
        let number = text
            .parse()
            .ok()
            .filter(|number: &f64| number.is_finite())
            .ok_or_else(|| format!("[{text}] is not a number"));
        let Context {
            now, zone, format, ..
        } = &self.context;
        let format = match self.field {
            Some(field) if field.kind != Kind::Date => return number,
            field => format
                .clone()
                .or(field.map(|field| field.format.clone()))
                .unwrap_or_default(),
        };
        format
            .calculate(text, *now, zone, Rounding::Down)
            .map(|date| date as f64)
            .or_else(|fault| number.map_err(|_| fault))
    }

    /// Formats a number as a date, if the field is a date field.
    fn date(&self, number: f64) -> Option<String> {
        self.date_field().map(|field| {
            self.context
                .format
                .as_ref()
                .unwrap_or(&field.format)
                .print(number as i64, &self.context.zone)
        })
    }

    /// Sets a member to a number. For a date, also sets the `_as_string` member.
    fn tell(&self, answer: &mut Value, name: &str, number: Option<f64>) {
        answer[name] = number.into();
        if let Some(text) = number.and_then(|number| self.date(number)) {
            answer[format!("{name}_as_string")] = text.into();
        }
    }
}

/// Adds a document to a bucket that is filled in order, unless it was already added for another of its values.
fn add_once(bucket: &mut Vec<Address>, address: Address) {
    if bucket.last() != Some(&address) {
        bucket.push(address);
    }
}
