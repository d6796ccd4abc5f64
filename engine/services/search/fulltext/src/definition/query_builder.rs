//! Builds queries on the fields of an index from user input.

use super::error::ValueError;
use super::{Definition, Encoding, Field, Kind, field::real};
use crate::{
    Analyzer,
    date::{DateFormat, Rounding, Zone},
    options::fits,
};
use holdfast_lucene::{
    Analysis, End, Leaf, Number, Occur, Operator, ParseError, Parsed, Parser, Query, Syntax, Test,
};
use std::sync::Arc;

/// The context in which the values of a query are parsed.
#[derive(Clone)]
pub struct Context {
    /// The value of `now`.
    pub now: i64,
    /// The zone of dates without an offset.
    pub zone: Zone,
    /// Overrides the date formats of fields.
    pub format: Option<DateFormat>,
    /// Overrides the analyzers of text fields.
    pub analyzer: Option<Arc<Analyzer>>,
    /// The default operator between terms.
    pub operator: Operator,
}

impl Context {
    /// Returns the default context at this time.
    pub fn at(now: i64) -> Context {
        Context {
            now,
            zone: Zone::UTC,
            format: None,
            analyzer: None,
            operator: Operator::Or,
        }
    }

    fn analyzer<'a>(&'a self, field: &'a Field) -> &'a Analyzer {
        self.analyzer
            .as_ref()
            .filter(|_| field.kind == Kind::Text)
            .unwrap_or(&field.search_analyzer)
    }
}

/// The strategy for searching several fields.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum FieldStrategy {
    /// Field-centric: all terms in one field, then all in the next.
    ByField,
    /// Term-centric: each term in all fields that have the same analyzer.
    ByWord,
}

/// The handling of queries that do not match the mapping.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Mismatch {
    /// Unknown fields and values of the wrong type are errors.
    Rejected,
    /// Unknown fields match nothing, and values of the wrong type are errors.
    FieldsForgiven,
    /// Unknown fields and values of the wrong type both match nothing.
    Forgiven,
}

/// Resolves the leaves of a query.
pub struct QueryBuilder<'a> {
    /// The index definition.
    pub definition: &'a Definition,
    /// The parsing context.
    pub context: Context,
    /// The default fields, for leaves that name none. They may contain `*` and a boost, as in `title^2`.
    pub fields: Vec<String>,
    /// The strategy for searching several fields.
    pub spread: FieldStrategy,
    /// The tie breaker: the fraction of their score that fields other than the best one contribute.
    pub others: f32,
    /// The handling of queries that do not match the mapping.
    pub mismatch: Mismatch,
}

/// A field that is searched.
#[derive(Clone, Copy)]
struct Target<'a> {
    field: &'a Field,
    boost: f32,
    is_lenient: bool,
}

impl<'a> QueryBuilder<'a> {
    /// Creates a resolver that searches each term in the default fields, or in all text and keyword fields, and rejects
    /// unknown fields.
    pub fn new(definition: &'a Definition, now: i64) -> QueryBuilder<'a> {
        let mut fields = definition.default_fields();
        if fields.is_empty() {
            let is_read = |field: &&Field| {
                let is_keyword = field.kind == Kind::Keyword
                    && field.encoding == Encoding::Plain
                    && field.path == field.name;
                field.is_searchable && (field.kind == Kind::Text || is_keyword)
            };
            fields.extend(
                definition.fields[1..]
                    .iter()
                    .filter(is_read)
                    .map(|field| field.name.clone()),
            );
        }
        QueryBuilder {
            definition,
            context: Context::at(now),
            fields,
            spread: FieldStrategy::ByWord,
            others: 0.3,
            mismatch: Mismatch::Rejected,
        }
    }

    /// Parses a query. It may also use `_exists_:field`, `field:*` and `field:>=5`, as in Elasticsearch.
    pub fn parse(&self, syntax: Syntax, text: &str) -> Result<Parsed, ParseError> {
        let parser = Parser {
            syntax,
            operator: self.context.operator,
            leading_wildcards: true,
        };
        let mut parsed = parser.parse(text, &|name, leaf| match (name, leaf) {
            (Some("_exists_"), Leaf::Words(name)) => Ok(Some(self.definition.exists(name))),
            (None, Leaf::Wildcard(pattern)) if pattern == "*" => Ok(Some(Query::All)),
            (Some(name), Leaf::Wildcard(pattern)) if pattern == "*" => {
                Ok(Some(self.definition.exists(name)))
            }
            (Some(name), Leaf::Words(text)) if text.starts_with(['<', '>']) => {
                let queries = text.split(' ').filter_map(|word| {
                    self.among(&[name], &comparison(word), &|query| query)
                        .transpose()
                });
                Ok(Query::joined(
                    parser.operator.occur(),
                    queries.collect::<Result<_, _>>()?,
                ))
            }
            (Some(name), _) => Ok(self.among(&[name], leaf, &|query| query)?),
            (None, _) => self.leaf(leaf, &|query| query),
        })?;
        parsed.query.exclude_from_all();
        Ok(parsed)
    }

    /// Builds the query for a leaf in the default fields. `adjust` transforms the query of each field or group of
    /// fields.
    pub fn leaf(
        &self,
        leaf: &Leaf,
        adjust: &dyn Fn(Query) -> Query,
    ) -> Result<Option<Query>, String> {
        Ok(self.among(&self.fields, leaf, adjust)?)
    }

    fn among(
        &self,
        names: &[impl AsRef<str>],
        leaf: &Leaf,
        adjust: &dyn Fn(Query) -> Query,
    ) -> Result<Option<Query>, ValueError> {
        let mut targets = self.targets(names)?;
        let mut queries = Vec::new();
        let mut clauses = 0;
        let mut is_dropped = false;
        let mut has_text = false;
        while let Some(first) = targets.first().copied() {
            let is_text = first.field.kind == Kind::Text;
            let is_alike = |other: &mut Target<'_>| {
                other.field.kind == Kind::Text
                    && other.field.is_searchable
                    && self.context.analyzer(other.field) == self.context.analyzer(first.field)
            };
            let query = match leaf {
                Leaf::Words(text)
                    if self.spread == FieldStrategy::ByWord
                        && is_text
                        && first.field.is_indexed =>
                {
                    self.by_word(&targets.extract_if(.., is_alike).collect::<Vec<_>>(), text)?
                        .map(adjust)
                }
                _ => match targets.remove(0).field.query(leaf, &self.context) {
                    Err(_)
                        if first.is_lenient
                            && (first.field.kind.is_numeric()
                                || first.field.encoding != Encoding::Plain
                                || !first.field.is_searchable
                                || first.field.extension.omits_frequencies) =>
                    {
                        continue;
                    }
                    query => query?.map(|query| adjust(query).boosted(first.boost)),
                },
            };
            (is_dropped, has_text) = (
                is_dropped || query.is_none(),
                has_text || is_text && query.is_some(),
            );
            clauses += query.as_ref().map_or(0, Query::clauses);
            Query::check_clauses(clauses)?;
            queries.extend(query);
        }
        // Otherwise a stop word would be required to match a keyword field.
        if is_dropped && !has_text && (queries.is_empty() || self.spread == FieldStrategy::ByWord) {
            return Ok(None);
        }
        Ok(Query::best(queries, self.others).or(Some(Query::Nothing)))
    }

    fn by_word(&self, targets: &[Target<'_>], text: &str) -> Result<Option<Query>, ValueError> {
        let slots = self.context.analyzer(targets[0].field).slots(text);
        Query::check_clauses(slots.len() * targets.len())?;
        let words = slots.iter().filter_map(|slot| {
            Query::best(
                targets
                    .iter()
                    .map(|target| slot.query(&target.field.name).boosted(target.boost))
                    .collect(),
                self.others,
            )
        });
        Ok(Query::joined(
            self.context.operator.occur(),
            words.collect(),
        ))
    }

    fn targets(&self, names: &[impl AsRef<str>]) -> Result<Vec<Target<'a>>, ValueError> {
        let mut targets: Vec<Target<'a>> = Vec::new();
        for pattern in names.iter().map(AsRef::as_ref) {
            let (name, boost) = match pattern
                .rsplit_once('^')
                .filter(|_| self.definition.field(pattern).is_none())
            {
                Some((name, boost)) => (name, real(boost)? as f32),
                None => (pattern, 1.0),
            };
            let mut add = |field: &'a Field| match targets
                .iter_mut()
                .find(|known| known.field.slot == field.slot)
            {
                Some(known) => known.boost *= boost,
                None => targets.push(Target {
                    field,
                    boost,
                    is_lenient: name != field.name || self.mismatch == Mismatch::Forgiven,
                }),
            };
            match self.definition.queried(name) {
                Some(field) => add(field),
                None if self.mismatch == Mismatch::Rejected && !name.contains('*') => {
                    add(self.definition.known(name)?)
                }
                None => self.definition.fields[1..]
                    .iter()
                    .filter(|field| {
                        field.kind != Kind::Completion
                            && !field.is_metadata()
                            && fits(name, &field.name)
                    })
                    .for_each(add),
            }
        }
        Ok(targets)
    }
}

fn comparison(word: &str) -> Leaf {
    let Some(rest) = word.strip_prefix(['<', '>']) else {
        return Leaf::Words(word.to_owned());
    };
    let end = End {
        text: Some(rest.trim_start_matches('=').to_owned()),
        is_included: rest.starts_with('='),
    };
    if word.starts_with('<') {
        Leaf::Range(End::OPEN, end)
    } else {
        Leaf::Range(end, End::OPEN)
    }
}

impl Definition {
    /// Matches documents with a value in a field, or anywhere in an object.
    pub fn exists(&self, name: &str) -> Query {
        if let Some(field) = self.queried(name).filter(|field| field.is_metadata()) {
            return field.test(Test::Exists);
        }
        let within = format!("{name}.*");
        let fields = self
            .fields
            .iter()
            .filter(|field| fits(name, &field.name) || fits(&within, &field.path));
        let any = Query::joined(
            Occur::Should,
            fields.map(|field| field.test(Test::Exists)).collect(),
        );
        any.map_or(Query::Nothing, |any| Query::Constant(Box::new(any)))
    }
}

impl Field {
    /// Builds the query that applies a test to this field.
    pub fn test(&self, test: Test) -> Query {
        Query::Field(self.name.clone(), test)
    }

    /// Builds the query for a leaf in this field. Returns `None` if analysis leaves no term.
    pub fn query(&self, leaf: &Leaf, context: &Context) -> Result<Option<Query>, String> {
        self.check_searchable().map_err(|error| error.message)?;
        let ranges = match leaf {
            _ if !self.is_comparable() => {
                return Err(self.rejects("this query requires text, numbers or dates"));
            }
            _ if self.kind == Kind::Keyword && self.encoding != Encoding::Plain => {
                return Ok(Some(self.encoded_query(leaf, context)?));
            }
            _ if !self.kind.is_numeric() => {
                let query = leaf.on(&self.name, context.analyzer(self), context.operator)?;
                if let Some(query) = query.as_ref().filter(|_| self.extension.omits_frequencies) {
                    let mut has_phrase = false;
                    query.for_each_positive_test(&mut |_, test| {
                        has_phrase |= matches!(test, Test::Phrase(_))
                    });
                    if has_phrase {
                        return Err(format!(
                            "field [{}] has [index_options] set to [docs], but phrase queries require positions",
                            self.name
                        ));
                    }
                }
                return Ok(query);
            }
            Leaf::Words(text) | Leaf::Phrase(text, _) => {
                let words: Vec<String> = text.split(' ').map(str::to_owned).collect();
                return self
                    .any_of(std::slice::from_ref(text), context)
                    .or_else(|_| self.any_of(&words, context))
                    .map(Some);
            }
            Leaf::Range(lower, upper) => self.range(lower, upper, context)?,
            _ => {
                return Err(self.rejects("pattern queries require a text or keyword field"));
            }
        };
        Ok(Some(self.test(Test::Numbers(ranges.into_iter().collect()))))
    }

    /// Matches any of these exact values. A date without a time matches its whole day.
    pub fn any_of(&self, values: &[String], context: &Context) -> Result<Query, String> {
        let range = |text: &String| {
            let rounded = self.extension.scaling_factor.and_then(|_| real(text).ok());
            let end = End {
                text: Some(
                    rounded.map_or_else(|| text.clone(), |number| self.scaled(number).to_string()),
                ),
                is_included: true,
            };
            self.range(&end, &end, context).transpose()
        };
        Ok(self.test(match self.kind {
            _ if !self.is_comparable() => {
                return Err(self.rejects("this query requires text, numbers or dates"));
            }
            Kind::Keyword if self.encoding != Encoding::Plain => {
                return Ok(self.encoded_any_of(values, context)?);
            }
            Kind::Keyword => Test::AnyOf(values.iter().map(|text| self.keyword(text)).collect()),
            Kind::Text | Kind::Completion => Test::AnyOf(values.to_vec()),
            _ => Test::Numbers(values.iter().filter_map(range).collect::<Result<_, _>>()?),
        }))
    }

    /// Returns the inclusive bounds of a range, or `None` if it is empty.
    pub(super) fn range(
        &self,
        lower: &End,
        upper: &End,
        context: &Context,
    ) -> Result<Option<(Number, Number)>, ValueError> {
        let named = |cause| ValueError::InvalidBound {
            field: self.name.clone(),
            type_name: self.type_name().to_owned(),
            cause: Box::new(cause),
        };
        if self.kind == Kind::Real {
            let end = |end: &End, open: f64, inwards: fn(f64) -> f64| match &end.text {
                None => Ok(open),
                Some(text) => real(text)
                    .map(|number| {
                        if end.is_included {
                            number
                        } else {
                            inwards(number)
                        }
                    })
                    .map_err(named),
            };
            let from = end(lower, f64::NEG_INFINITY, f64::next_up)?;
            let to = end(upper, f64::INFINITY, f64::next_down)?;
            return Ok((from <= to).then_some((Number::Real(from), Number::Real(to))));
        }
        let bound = |text, rounding| self.integer_bound(text, rounding, context).map_err(named);
        let from = match &lower.text {
            None => i128::MIN,
            Some(text) if lower.is_included => bound(text, Rounding::Down)?,
            Some(text) => bound(text, Rounding::Up)?.saturating_add(1),
        };
        let to = match &upper.text {
            None => i128::MAX,
            Some(text) if upper.is_included => bound(text, Rounding::Up)?,
            Some(text) => bound(text, Rounding::Down)?.saturating_sub(1),
        };
        let from = from.max(i64::MIN.into());
        let to = to.min(i64::MAX.into());
        Ok((from <= to).then_some((Number::Whole(from as i64), Number::Whole(to as i64))))
    }

    /// Returns the first or last integer that a value covers. For a fractional value, the first is greater than the
    /// last.
    fn integer_bound(
        &self,
        text: &str,
        rounding: Rounding,
        context: &Context,
    ) -> Result<i128, ValueError> {
        let Context {
            now, zone, format, ..
        } = context;
        let format = format.as_ref().unwrap_or(&self.format);
        let integer: i128 = match (self.kind, text.parse(), rounding) {
            (Kind::Date, ..) if self.encoding == Encoding::Nanos => {
                format.calculate_nanos(text, *now, zone, rounding)?
            }
            (Kind::Date, ..) => format.calculate(text, *now, zone, rounding)?.into(),
            (Kind::Boolean, ..) => (self.number(text)? == Number::Whole(1)).into(),
            (_, Ok(integer), _) => integer,
            (_, _, Rounding::Down) => real(text)?.ceil() as i128,
            (_, _, Rounding::Up) => real(text)?.floor() as i128,
        };
        Ok(
            integer.saturating_add(if self.encoding == Encoding::Unsigned {
                i64::MIN.into()
            } else {
                0
            }),
        )
    }
}
