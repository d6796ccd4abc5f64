//! Parses the Elasticsearch query DSL: compound and term-level queries.

mod text;

use holdfast_fulltext::{
    Context, Definition, Error, Field, ID, Kind, View,
    date::{DateFormat, Zone},
    lucene::{Case, End, Leaf, Occur, Query, Test},
    options::{Options, instead, listed, text_of},
};
use serde_json::{Value, json};
use std::{cell::Cell, sync::Arc};
pub(super) use text::fuzziness;

const KNOWN: [&str; 21] = [
    "bool",
    "constant_score",
    "dis_max",
    "exists",
    "fuzzy",
    "ids",
    "match",
    "match_all",
    "match_bool_prefix",
    "match_none",
    "match_phrase",
    "match_phrase_prefix",
    "multi_match",
    "prefix",
    "query_string",
    "range",
    "regexp",
    "simple_query_string",
    "term",
    "terms",
    "wildcard",
];
/// The maximum number of values in a `terms` query.
const MAX_TERMS: usize = 65_536;

/// Parses a query for an index. `null` matches everything.
pub(super) fn read(view: &View, query: &Value, now: i64) -> Result<Query, Error> {
    let reader = Reader {
        definition: &view.definition,
        now,
        clauses: Cell::new(0),
    };
    let query = if query.is_null() {
        Ok(Query::All)
    } else {
        reader.query(query)
    };
    query.map_err(|error| Error {
        index: Some(view.name.clone()),
        ..error
    })
}

pub(super) fn read_all(views: &[Arc<View>], query: &Value, now: i64) -> Result<Vec<Query>, Error> {
    views.iter().map(|view| read(view, query, now)).collect()
}

/// Finds the queries within a query that have a `_name`.
pub(super) fn named(query: &Value) -> Vec<(&str, &Value)> {
    let Some((kind, Value::Object(options))) =
        query.as_object().and_then(|query| query.iter().next())
    else {
        return Vec::new();
    };
    let is_compound = matches!(kind.as_str(), "bool" | "dis_max" | "constant_score");
    let name = options
        .get("_name")
        .or_else(|| options.values().find_map(|of_field| of_field.get("_name")));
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
pub(super) fn read_context(options: &Options<'_>, now: i64) -> Result<Context, String> {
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
    definition: &'a Definition,
    now: i64,
    /// The number of leaves parsed so far.
    clauses: Cell<usize>,
}

impl Reader<'_> {
    fn query(&self, query: &Value) -> Result<Query, Error> {
        let (kind, mut body) = Options::of("query", query)?.other("one query type")?;
        let mut field = "";
        let long;
        let main = match kind {
            "match" | "match_phrase" | "match_phrase_prefix" | "match_bool_prefix" => Some("query"),
            "term" | "prefix" | "wildcard" | "regexp" | "fuzzy" | "range" => Some("value"),
            _ => None,
        };
        if let Some(main) = main {
            (field, body) = Options::of(kind, body)?.other("one field")?;
            long = json!({main: body});
            body = if body.is_object() { body } else { &long };
        }
        let (options, before) = (Options::of(kind, body)?, self.clauses.get());
        // Read by `named`.
        options.ignore(&["_name"]);
        let boost = options.number("boost")?.unwrap_or(1.0) as f32;
        let query = self.of_kind(kind, field, &options)?;
        if kind != "terms" {
            options.finish()?;
        }
        self.clauses.set(before + query.clauses());
        Query::check_clauses(self.clauses.get())?;
        Ok(query.boosted(boost))
    }

    fn of_kind(&self, kind: &str, field: &str, options: &Options<'_>) -> Result<Query, Error> {
        Ok(match kind {
            "match_all" => Query::All,
            "match_none" => Query::Nothing,
            "bool" => self.boolean(options)?,
            "constant_score" => Query::Constant(Box::new(self.query(options.value("filter"))?)),
            "dis_max" => {
                let queries = options
                    .list("queries")
                    .iter()
                    .map(|query| self.query(query))
                    .collect::<Result<_, _>>()?;
                Query::Best(
                    queries,
                    options.number("tie_breaker")?.unwrap_or(0.0) as f32,
                )
            }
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
            "range" => self.range(field, options)?,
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

    fn boolean(&self, options: &Options<'_>) -> Result<Query, Error> {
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
            return Ok(Query::All);
        }
        if clauses.iter().any(|(occur, _)| *occur != Occur::MustNot) {
            return Ok(minimum.apply(Query::of(clauses)));
        }
        if !adjusts {
            return Ok(Query::Nothing);
        }

        // As in OpenSearch, a purely negative group has no minimum.
        clauses.push((Occur::Filter, Query::All));
        Ok(Query::of(clauses))
    }

    fn any_of(&self, name: &str, values: &[String]) -> Result<Query, String> {
        match self.definition.queried(name) {
            _ if values.len() > MAX_TERMS => Err(format!(
                "the query has {} values, but the limit is {MAX_TERMS}",
                values.len()
            )),
            None => Ok(Query::Nothing),
            Some(field) => field.any_of(values, &Context::at(self.now)),
        }
    }

    fn range(&self, name: &str, options: &Options<'_>) -> Result<Query, String> {
        let end = |[beyond, from, old, includes]: [&'static str; 4]| {
            for (one, other) in [(beyond, from), (beyond, old), (from, old)] {
                options.either(one, other)?;
            }
            let (beyond, includes) = (
                options.text(beyond)?,
                options.flag(includes)?.unwrap_or(true),
            );
            Ok::<_, String>(End {
                is_included: beyond.is_none() && includes,
                text: beyond.or(options.text(from)?).or(options.text(old)?),
            })
        };
        let range = Leaf::Range(
            end(["gt", "gte", "from", "include_lower"])?,
            end(["lt", "lte", "to", "include_upper"])?,
        );
        let context = read_context(options, self.now)?;
        Ok(self
            .definition
            .queried(name)
            .map(|field| field.query(&range, &context))
            .transpose()?
            .flatten()
            .unwrap_or(Query::Nothing))
    }

    /// Parses a term-level query with one value, which is not analysed.
    fn single(&self, kind: &str, name: &str, options: &Options<'_>) -> Result<Query, String> {
        let key = if kind == "wildcard" && options.get("value").is_none() {
            "wildcard"
        } else {
            "value"
        };
        let value = options.required(key)?;
        let mut case = Case::Exact;
        let mut slips = None;
        if kind == "fuzzy" {
            slips = Some(text::Slips::read(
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

        let field: &Field = match self.definition.queried(name) {
            Some(field) if !field.kind.is_numeric() => field,
            Some(field) if kind != "term" => {
                return Err(format!(
                    "[{kind}] requires a text or keyword field, but [{name}] is of type [{}]",
                    field.kind.name()
                ));
            }
            _ => return self.any_of(name, &[value]),
        };
        let value = if field.kind == Kind::Keyword && kind != "regexp" {
            field.keyword(&value)
        } else {
            value
        };
        let literal = || holdfast_fulltext::lucene::escape(&value);
        if let Some(slips) = slips {
            return Ok(slips.rewrite(field.test(Test::Fuzzy(slips.of(value)))));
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
