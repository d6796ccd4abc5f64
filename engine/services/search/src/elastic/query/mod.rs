//! Parses the Elasticsearch query DSL: compound and term-level queries.

mod geo;
mod intervals;
mod joins;
mod like;
mod scoring;
mod text;

use holdfast_fulltext::{
    Address, Clause, Context, Definition, Encoding, Error, Field, ID, Kind, Relation, Search, View,
    date::{DateFormat, Zone},
    options::{Options, instead, listed, text_of},
};
use holdfast_lucene::{Case, End, Leaf, Occur, Query, Test};
use serde_json::{Value, json};
use std::{
    cell::{Cell, RefCell},
    sync::Arc,
};
pub(super) use {joins::InnerHits, text::fuzziness};

const KNOWN: [&str; 32] = [
    "bool",
    "boosting",
    "constant_score",
    "dis_max",
    "distance_feature",
    "exists",
    "function_score",
    "fuzzy",
    "geo_bounding_box",
    "geo_distance",
    "ids",
    "intervals",
    "knn",
    "match",
    "match_all",
    "match_bool_prefix",
    "match_none",
    "match_phrase",
    "match_phrase_prefix",
    "more_like_this",
    "multi_match",
    "nested",
    "prefix",
    "query_string",
    "range",
    "regexp",
    "script",
    "script_score",
    "simple_query_string",
    "term",
    "terms",
    "wildcard",
];

/// A query that is ready to run on one index.
pub(super) struct Parsed {
    pub clause: Clause,
    pub inner_hits: Vec<InnerHits>,
}

/// Parses a query for the objects at a nested path of an index, or for its documents. `null` matches everything.
pub(super) fn parse(
    view: &Arc<View>,
    path: Option<&str>,
    query: &Value,
    now: i64,
) -> Result<Parsed, Error> {
    let clauses = Cell::new(0);
    let reader = Reader {
        view,
        definition: &view.definition,
        path,
        now,
        clauses: &clauses,
        boost: &Cell::new(1.0),
        inner_hits: RefCell::default(),
    };
    let clause = if query.is_null() {
        Ok(Clause::ALL)
    } else {
        reader.query(query)
    };
    let clause = clause.map_err(|error| Error {
        index: Some(view.name.clone()),
        ..error
    })?;
    Ok(Parsed {
        clause,
        inner_hits: reader.inner_hits.take(),
    })
}

pub(crate) fn read(view: &Arc<View>, query: &Value, now: i64) -> Result<Clause, Error> {
    parse(view, None, query, now).map(|parsed| parsed.clause)
}

pub(super) fn read_all(views: &[Arc<View>], query: &Value, now: i64) -> Result<Vec<Clause>, Error> {
    read_all_at(views, None, query, now)
}

pub(super) fn read_all_at(
    views: &[Arc<View>],
    path: Option<&str>,
    query: &Value,
    now: i64,
) -> Result<Vec<Clause>, Error> {
    views
        .iter()
        .map(|view| Ok(parse(view, path, query, now)?.clause))
        .collect()
}

/// Restricts views to the filters of the aliases by which they were requested.
pub(crate) fn apply_alias_filters(
    views: Vec<Arc<View>>,
    now: i64,
) -> Result<Vec<Arc<View>>, Error> {
    views
        .into_iter()
        .map(|view| view.filtered(|unfiltered, filter| read(unfiltered, filter, now)))
        .collect()
}

/// Validates the `filter` in the options of aliases.
pub(crate) fn check_alias_filters<'a>(
    definition: Arc<Definition>,
    aliases: impl Iterator<Item = &'a Value>,
    now: i64,
) -> Result<(), Error> {
    let view = Arc::new(View::empty(definition));
    aliases
        .filter_map(|options| options.get("filter"))
        .try_for_each(|filter| read(&view, filter, now).map(drop))
}

/// Finds the queries within a query that have a `_name`.
pub(super) fn named(query: &Value) -> Vec<(&str, &Value)> {
    let Some((kind, Value::Object(options))) =
        query.as_object().and_then(|query| query.iter().next())
    else {
        return Vec::new();
    };
    let is_compound = matches!(
        kind.as_str(),
        "bool" | "dis_max" | "constant_score" | "boosting" | "function_score" | "script_score"
    );
    let name = options.get("_name").or_else(|| {
        options
            .values()
            .filter(|_| !is_compound)
            .find_map(|of_field| of_field.get("_name"))
    });
    let inner = options
        .values()
        .filter(|_| is_compound)
        .flat_map(listed)
        .flat_map(named);
    name.and_then(Value::as_str)
        .map(|name| (name, query))
        .into_iter()
        .chain(inner)
        .collect()
}

/// Reads `time_zone` and `format`.
pub(super) fn read_context(options: &Options<'_>, now: i64) -> Result<Context, Error> {
    let zone = options
        .text("time_zone")?
        .map_or(Ok(Zone::UTC), |name| Zone::named(&name))?;
    Ok(Context {
        zone,
        format: options
            .text("format")?
            .map(|format| DateFormat::new(&format))
            .transpose()?,
        ..Context::at(now)
    })
}

struct Reader<'a> {
    view: &'a Arc<View>,
    definition: &'a Definition,
    /// The nested path of the objects that the query matches.
    path: Option<&'a str>,
    now: i64,
    /// The number of leaves parsed so far.
    clauses: &'a Cell<usize>,
    /// The product of the boosts that Lucene passes down to the current query.
    boost: &'a Cell<f32>,
    inner_hits: RefCell<Vec<InnerHits>>,
}

impl Reader<'_> {
    fn search(&self) -> Search<'_> {
        Search(std::slice::from_ref(self.view))
    }

    /// Returns the matches of a clause with their scores.
    fn scored(&self, clause: &Clause) -> Result<Vec<(Address, f32)>, Error> {
        self.search()
            .matching(std::slice::from_ref(clause))
            .at(self.path)
            .scored()
    }

    fn addresses(&self, clause: &Clause) -> Result<Vec<Address>, Error> {
        self.search()
            .matching(std::slice::from_ref(clause))
            .at(self.path)
            .addresses()
    }

    /// Parses a member that must be a query.
    fn required(&self, options: &Options<'_>, key: &'static str) -> Result<Clause, Error> {
        self.query(
            options
                .get(key)
                .ok_or_else(|| options.wrong(key, "a query"))?,
        )
    }

    fn query(&self, query: &Value) -> Result<Clause, Error> {
        let (kind, mut body) = Options::of("query", query)?.other("one query type")?;
        let mut field = "";
        let long;
        let main = match kind {
            "match" | "match_phrase" | "match_phrase_prefix" | "match_bool_prefix" => Some("query"),
            "term" | "prefix" | "wildcard" | "regexp" | "fuzzy" | "range" | "intervals" => {
                Some("value")
            }
            _ => None,
        };
        if let Some(main) = main {
            (field, body) = Options::of(kind, body)?.other("one field")?;
            long = json!({main: body});
            body = if body.is_object() { body } else { &long };
        }
        let options = Options::of(kind, body)?;
        let before = self.clauses.get();
        // Read by `named`.
        options.ignore(&["_name"]);
        let boost = options.number("boost")?.unwrap_or(1.0) as f32;
        let outer = self.boost.get();
        self.boost
            .set(if matches!(kind, "boosting" | "script_score") {
                1.0
            } else {
                outer * boost
            });
        let query = self.of_kind(kind, field, &options)?;
        self.boost.set(outer);
        // These have a member that is named after their field.
        if !matches!(kind, "terms" | "geo_distance" | "geo_bounding_box") {
            options.finish()?;
        }
        self.clauses.set(before + query.leaves());
        Query::check_clauses(self.clauses.get())?;
        Ok(query.boosted(boost))
    }

    fn of_kind(&self, kind: &str, field: &str, options: &Options<'_>) -> Result<Clause, Error> {
        Ok(match kind {
            "bool" => self.boolean(options)?,
            "constant_score" => Clause::Constant(Box::new(self.required(options, "filter")?)),
            "dis_max" => {
                let clauses = options
                    .list("queries")
                    .iter()
                    .map(|query| self.query(query))
                    .collect::<Result<_, _>>()?;
                Clause::Best(
                    clauses,
                    options.number("tie_breaker")?.unwrap_or(0.0) as f32,
                )
            }
            "range" => self.range(field, options)?,
            "nested" => self.nested(options)?,
            "knn" => self.nearest(options)?,
            "function_score" => self.function_score(options)?,
            "script_score" => self.script_score(options)?,
            "script" => self.script(options)?,
            "boosting" => self.boosting(options)?,
            "distance_feature" => self.distance_feature(options)?,
            "geo_distance" | "geo_bounding_box" => self.geo(kind, options)?,
            "intervals" => self.intervals(field, options)?,
            _ => self.lucene(kind, field, options)?.into(),
        })
    }

    /// Parses a query that Lucene's syntax can express.
    fn lucene(&self, kind: &str, field: &str, options: &Options<'_>) -> Result<Query, Error> {
        Ok(match kind {
            "match_all" => Query::All,
            "match_none" => Query::Nothing,
            "more_like_this" => self.more_like_this(options)?,
            "exists" => self.definition.exists(&options.required("field")?),
            "ids" => self.any_of(ID, &options.texts("values")?)?,
            "terms" => {
                let (name, values) = options.other("one field")?;
                let values: Option<Vec<String>> = values
                    .as_array()
                    .and_then(|values| values.iter().map(text_of).collect());
                self.any_of(
                    name,
                    &values.ok_or_else(|| {
                        format!("[terms] requires a list of strings or numbers for [{name}]")
                    })?,
                )?
            }
            "term" | "prefix" | "wildcard" | "regexp" | "fuzzy" => {
                self.single(kind, field, options)?
            }
            "query_string" | "simple_query_string" => self.query_string(kind, options)?,
            _ if KNOWN.contains(&kind) => self.matching(kind, field, options)?,
            _ => {
                return Err(
                    format!("query [{kind}] is not supported{}", instead(kind, &KNOWN)).into(),
                );
            }
        })
    }

    fn boolean(&self, options: &Options<'_>) -> Result<Clause, Error> {
        let mut clauses = Vec::new();
        for (name, occur) in [
            ("must", Occur::Must),
            ("must_not", Occur::MustNot),
            ("should", Occur::Should),
            ("filter", Occur::Filter),
        ] {
            for clause in options.list(name) {
                clauses.push((occur, self.query(clause)?));
            }
        }
        let minimum = text::Minimum::read(options)?;
        let adjusts = options.flag("adjust_pure_negative")?.unwrap_or(true);
        if clauses.is_empty() {
            return Ok(Clause::ALL);
        }
        if clauses.iter().any(|(occur, _)| *occur != Occur::MustNot) {
            let optional = clauses
                .iter()
                .filter(|(occur, _)| *occur == Occur::Should)
                .count();
            return Ok(Clause::Bool(clauses, minimum.of(optional)));
        }
        if !adjusts {
            return Ok(Clause::NOTHING);
        }
        // As in OpenSearch, a purely negative group has no minimum.
        clauses.push((Occur::Filter, Clause::ALL));
        Ok(Clause::Bool(clauses, 0))
    }

    fn any_of(&self, name: &str, values: &[String]) -> Result<Query, Error> {
        let limit = self.definition.limit("max_terms_count");
        match self.definition.queried(name) {
            _ if values.len() > limit => Err(format!(
                "the query has {} values, but the limit is {limit} (index.max_terms_count)",
                values.len()
            )
            .into()),
            None => Ok(Query::Nothing),
            Some(field) => Ok(field.any_of(values, &Context::at(self.now))?),
        }
    }

    fn range(&self, name: &str, options: &Options<'_>) -> Result<Clause, Error> {
        let end = |[beyond, from, old, includes]: [&'static str; 4]| {
            for (first, other) in [(beyond, from), (beyond, old), (from, old)] {
                options.either(first, other)?;
            }
            let beyond = options.text(beyond)?;
            let includes = options.flag(includes)?.unwrap_or(true);
            Ok::<_, Error>(End {
                is_included: beyond.is_none() && includes,
                text: beyond.or(options.text(from)?).or(options.text(old)?),
            })
        };
        let lower = end(["gt", "gte", "from", "include_lower"])?;
        let upper = end(["lt", "lte", "to", "include_upper"])?;
        let context = read_context(options, self.now)?;
        let relations = [
            ("intersects", Relation::Intersects),
            ("contains", Relation::Contains),
            ("within", Relation::Within),
        ];
        let relation = options
            .choice("relation", &relations)?
            .unwrap_or(Relation::Intersects);
        match self.definition.queried(name) {
            None => Ok(Clause::NOTHING),
            Some(field) if field.encoding() == Encoding::Range => {
                Ok(field.related(relation, &lower, &upper, &context)?)
            }
            // A single value is within any range that it intersects.
            Some(field) if relation == Relation::Contains => {
                Ok(field.related(relation, &lower, &upper, &context)?)
            }
            Some(field) => Ok(field
                .query(&Leaf::Range(lower, upper), &context)?
                .unwrap_or(Query::Nothing)
                .into()),
        }
    }

    /// Parses a term-level query with one value, which is not analysed.
    fn single(&self, kind: &str, name: &str, options: &Options<'_>) -> Result<Query, Error> {
        let key = if kind == "wildcard" && options.get("value").is_none() {
            "wildcard"
        } else {
            "value"
        };
        let value = options.required(key)?;
        let mut case = Case::Exact;
        let mut fuzzy_options = None;
        if kind == "fuzzy" {
            fuzzy_options = Some(text::FuzzyOptions::read(
                options,
                [
                    "prefix_length",
                    "max_expansions",
                    "transpositions",
                    "rewrite",
                ],
            )?);
        } else {
            if options.flag("case_insensitive")? == Some(true) {
                case = Case::Ignored;
            }
            text::check_rewrite(options)?;
        }
        options.choice("flags", &[("ALL", ())])?;
        let limit = self.definition.limit("max_regex_length");
        if kind == "regexp" && value.len() > limit {
            return Err(format!(
                "the regular expression exceeds the limit of {limit} bytes (index.max_regex_length)"
            )
            .into());
        }

        let field: &Field = match self.definition.queried(name) {
            Some(field) if !field.kind.is_numeric() && field.encoding() == Encoding::Plain => field,
            Some(field) if kind != "term" => {
                return Err(format!(
                    "[{kind}] requires a text or keyword field, but [{name}] is of type [{}]",
                    field.type_name()
                )
                .into());
            }
            _ => return self.any_of(name, &[value]),
        };
        let value = if field.kind == Kind::Keyword && kind != "regexp" {
            field.keyword(&value)
        } else {
            value
        };
        let literal = || holdfast_lucene::escape(&value);
        if let Some(fuzzy_options) = fuzzy_options {
            return Ok(fuzzy_options.rewrite(field.test(Test::Fuzzy(fuzzy_options.of(value)))));
        }
        Ok(field.test(match (kind, case) {
            ("term", Case::Exact) => Test::Term(value),
            ("prefix", Case::Exact) => Test::Prefix(value),
            ("term", _) => Test::Wildcard(literal(), case),
            ("prefix", _) => Test::Wildcard(literal() + "*", case),
            ("wildcard", _) => Test::Wildcard(value, case),
            _ => Test::Regexp(value, case),
        }))
    }
}
