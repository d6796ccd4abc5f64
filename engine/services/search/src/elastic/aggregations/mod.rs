//! Aggregations. Each receives a list of documents, and passes subsets to its sub-aggregations. All counts are exact.

mod composite;
mod filters;
mod histogram;
mod metrics;
mod pipelines;
mod ranges;
mod source;
mod terms;

use super::{hits::HitsRequest, scope::Scope};
use holdfast_fulltext::{
    Address, Clause, Error, Kind,
    options::{Options, instead, text_of},
};
use holdfast_lucene::Query;
use serde_json::{Map, Value};
use source::Source;

/// The aggregations whose result is a list of buckets.
const MULTI_BUCKET: [&str; 12] = [
    "adjacency_matrix",
    "composite",
    "date_histogram",
    "date_range",
    "filters",
    "geo_distance",
    "histogram",
    "ip_range",
    "multi_terms",
    "range",
    "rare_terms",
    "terms",
];
const SINGLE_BUCKET: [&str; 5] = ["filter", "global", "missing", "nested", "reverse_nested"];
const METRICS: [&str; 15] = [
    "avg",
    "cardinality",
    "extended_stats",
    "geo_bounds",
    "geo_centroid",
    "max",
    "median_absolute_deviation",
    "min",
    "percentile_ranks",
    "percentiles",
    "stats",
    "sum",
    "top_hits",
    "value_count",
    "weighted_avg",
];
/// The field in which a document can state how many documents it summarizes.
const DOC_COUNT: &str = "_doc_count";

/// One aggregation of a request.
#[derive(Clone, Copy)]
struct NamedAggregation<'a> {
    name: &'a str,
    kind: &'a str,
    body: &'a Value,
    /// The sub-aggregations.
    inner: &'a Value,
    meta: Option<&'a Value>,
}

fn read_named(all: &Value) -> Result<Vec<NamedAggregation<'_>>, Error> {
    let read = |(name, entry)| {
        let entry = Options::of(name, entry)?;
        let inner = entry.either("aggs", "aggregations")?;
        let meta = entry.get("meta");
        let (kind, body) = entry.other("one aggregation type")?;
        let known = [
            &MULTI_BUCKET[..],
            &SINGLE_BUCKET,
            &METRICS,
            &pipelines::PARENT,
            &pipelines::SIBLING,
        ];
        match known.iter().position(|kinds| kinds.contains(&kind)) {
            None => Err(format!(
                "aggregation [{kind}] is not supported{}",
                instead(kind, &known.concat())
            )
            .into()),
            Some(2..) if !inner.is_null() => {
                Err(format!("[{kind}] has no buckets and does not accept sub-aggregations").into())
            }
            Some(_) => Ok(NamedAggregation {
                name,
                kind,
                body,
                inner,
                meta,
            }),
        }
    };
    Options::of("aggs", all)?
        .others()
        .into_iter()
        .map(read)
        .collect()
}

/// Checks that each aggregation has a parent that it can be used with.
fn check_parents(all: &Value, parent: Option<&str>) -> Result<(), Error> {
    let has_buckets = parent.is_some_and(|parent| MULTI_BUCKET.contains(&parent));
    for NamedAggregation {
        name, kind, inner, ..
    } in read_named(all)?
    {
        if pipelines::PARENT.contains(&kind) && !has_buckets {
            return Err(format!(
                "{kind} aggregation [{name}] must be declared inside of another aggregation that has several buckets"
            ).into());
        }
        if kind == "composite" && has_buckets {
            return Err(format!(
                "[composite] aggregation cannot be used with a parent aggregation of type [{}]",
                parent.unwrap_or_default()
            )
            .into());
        }
        check_parents(inner, Some(kind))?;
    }
    Ok(())
}

/// Computes the aggregations of a search.
pub(super) fn of_search(
    scope: Scope<'_>,
    all: &Value,
    documents: &[Address],
) -> Result<Value, Error> {
    check_parents(all, None)?;
    of(scope, all, documents)
}

/// Computes named aggregations, except for the pipelines that their parent applies.
fn of(scope: Scope<'_>, all: &Value, documents: &[Address]) -> Result<Value, Error> {
    let all = read_named(all)?;
    let mut outputs = Map::new();
    for named in all
        .iter()
        .filter(|named| !pipelines::is_pipeline(named.kind))
    {
        let aggregation = Aggregation {
            scope,
            kind: named.kind,
            options: Options::of(named.kind, named.body)?,
            inner: named.inner,
            documents,
        };
        let output = if named.kind == "filter" {
            aggregation.bucket(&aggregation.matching(named.body)?)?
        } else {
            aggregation.evaluate()?
        };
        outputs.insert(
            scope.key(aggregation.type_name()?, named.name),
            named.with_meta(output),
        );
    }
    let mut outputs = outputs.into();
    pipelines::add_siblings(scope, &all, &mut outputs)?;
    Ok(outputs)
}

impl NamedAggregation<'_> {
    fn with_meta(&self, mut output: Value) -> Value {
        if let Some(meta) = self.meta {
            output["meta"] = meta.clone();
        }
        output
    }
}

impl Scope<'_> {
    fn has_weights(&self) -> bool {
        self.search.0.iter().any(|view| {
            view.definition
                .field(DOC_COUNT)
                .is_some_and(|field| matches!(field.kind, Kind::Whole(_)))
        })
    }

    fn doc_count(&self, documents: &[Address]) -> Result<u64, Error> {
        if !self.has_weights() {
            return Ok(documents.len() as u64);
        }
        let mut count = 0_u64;
        self.search
            .for_each_number(DOC_COUNT, documents, |_, key| {
                count = count.saturating_add(key.number().unwrap_or(1.0) as u64)
            })?;
        Ok(count)
    }
}

/// One aggregation over a set of documents.
struct Aggregation<'a> {
    scope: Scope<'a>,
    kind: &'a str,
    options: Options<'a>,
    /// The sub-aggregations for each bucket.
    inner: &'a Value,
    /// The documents, sorted by address.
    documents: &'a [Address],
}

impl<'a> Aggregation<'a> {
    fn evaluate(&self) -> Result<Value, Error> {
        let mut output = match self.kind {
            "terms" | "rare_terms" => self.terms()?,
            "multi_terms" => self.multi_terms()?,
            "composite" => self.composite()?,
            "histogram" | "date_histogram" => self.histogram()?,
            "range" | "date_range" | "geo_distance" => self.ranges()?,
            "ip_range" => self.ip_ranges()?,
            "filters" => self.filters()?,
            "adjacency_matrix" => self.adjacency_matrix()?,
            "global" | "missing" | "nested" | "reverse_nested" => self.single_bucket()?,
            "top_hits" => self.top_hits()?,
            _ => self.metric()?,
        };
        if let Some(Value::Array(buckets)) = output.get_mut("buckets") {
            if buckets.is_empty() {
                // Without buckets the sub-aggregations were never parsed, but they must be validated regardless of the documents.
                of(self.scope, self.inner, &[])?;
            }
            pipelines::apply_to_buckets(self.scope, self.kind, &read_named(self.inner)?, buckets)?;
            if self.is_keyed()? {
                output["buckets"] = buckets.drain(..).map(|bucket| self.keyed(bucket)).collect();
            }
        }
        self.options.finish()?;
        Ok(output)
    }

    /// Returns whether the buckets are returned as an object.
    fn is_keyed(&self) -> Result<bool, Error> {
        Ok(match self.kind {
            "filters" => {
                self.options.flag("keyed")? != Some(false)
                    && self.options.value("filters").is_object()
            }
            "terms" | "rare_terms" | "multi_terms" | "composite" | "adjacency_matrix" => false,
            _ => self.options.flag("keyed")? == Some(true),
        })
    }

    fn keyed(&self, mut bucket: Value) -> (String, Value) {
        let name =
            text_of(bucket.get("key_as_string").unwrap_or(&bucket["key"])).unwrap_or_default();
        if let Some(members) = bucket.as_object_mut().filter(|_| self.kind == "filters") {
            members.remove("key");
        }
        (name, bucket)
    }

    /// Returns the type name used for `typed_keys`.
    fn type_name(&self) -> Result<&str, Error> {
        let kind = || {
            self.source().map(|source| {
                source
                    .field
                    .map(|field| field.kind)
                    .filter(|kind| kind.is_numeric())
            })
        };
        Ok(match self.kind {
            _ if !self.scope.is_typed => "",
            "terms" => kind()?.map_or("sterms", |kind| {
                if kind == Kind::Real {
                    "dterms"
                } else {
                    "lterms"
                }
            }),
            "rare_terms" => kind()?.map_or("srareterms", |_| "lrareterms"),
            "percentiles" => "tdigest_percentiles",
            "percentile_ranks" => "tdigest_percentile_ranks",
            kind => kind,
        })
    }

    fn source(&self) -> Result<Source<'a>, Error> {
        Source::read(self.scope, self.kind, &self.options)
    }

    fn bucket(&self, documents: &[Address]) -> Result<Value, Error> {
        self.bucket_at(self.scope.path, documents)
    }

    /// Returns a bucket of the objects at a nested path.
    fn bucket_at(&self, path: Option<&str>, documents: &[Address]) -> Result<Value, Error> {
        self.scope.budget.spend_buckets(1)?;
        let mut bucket = of(Scope { path, ..self.scope }, self.inner, documents)?;
        bucket["doc_count"] = self.scope.doc_count(documents)?.into();
        Ok(bucket)
    }

    fn top_hits(&self) -> Result<Value, Error> {
        let Scope {
            search,
            queries,
            path,
            ..
        } = self.scope;
        // Under `global`, the documents need not match the query.
        let optional =
            |query: &Clause| Clause::Best(vec![query.clone(), Clause::ALL.boosted(0.0)], 0.0);
        let mut clauses: Vec<Clause> = queries.iter().map(optional).collect();
        if path.is_some() {
            // A nested object has the score of its document.
            let roots: Vec<Address> = self
                .documents
                .iter()
                .map(|address| search.enclosing(*address, None))
                .collect();
            let scores = search.matching(&clauses).within(&roots).scored()?;
            let score = |root: &Address| {
                scores
                    .binary_search_by_key(root, |(address, _)| *address)
                    .map_or(0.0, |index| scores[index].1)
            };
            let own = |view| {
                self.documents
                    .iter()
                    .zip(&roots)
                    .filter(|(address, _)| address.view() == view)
                    .map(|(address, root)| (*address, score(root)))
                    .collect()
            };
            clauses = (0..search.0.len())
                .map(|view| Clause::scored("top_hits", own(view), Query::Nothing))
                .collect::<Result<_, _>>()?;
        }
        let hits =
            HitsRequest::read(self.scope, &self.options, 3)?.among(&clauses, self.documents)?;
        self.scope.budget.parse(&hits)
    }
}

/// Adds a document to a bucket that is filled in order, unless it was already added for another of its values.
#[inline]
fn add_once(bucket: &mut Vec<Address>, address: Address) {
    if bucket.last() != Some(&address) {
        bucket.push(address);
    }
}
