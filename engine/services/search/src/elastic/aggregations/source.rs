//! The field that an aggregation reads.

use crate::elastic::{fields::key_text, hits::Scope, query, sort::key_json};
use holdfast_fulltext::{
    Address, Context, Definition, Encoding, Error, Field, Key, Kind, date::Rounding,
    options::Options,
};
use serde_json::{Value, json};
use std::{borrow::Cow, collections::BTreeMap};

pub(super) struct Source<'a> {
    scope: Scope<'a>,
    pub name: String,
    /// `None` if no index has the field, and the request gives no `value_type`.
    pub field: Option<Cow<'a, Field>>,
    pub context: Context,
    /// The value used for documents that have none.
    pub missing: Option<Key>,
}

/// Returns a field of the type that a request declares for an unmapped field.
fn declared(value_type: &str) -> Result<Field, String> {
    let name = match value_type {
        "string" => "keyword",
        "number" | "numeric" => "double",
        name => name,
    };
    Ok(Definition::new(
        &Value::Null,
        &json!({"properties": {"value_type": {"type": name}}}),
    )?
    .known("value_type")?
    .clone())
}

impl<'a> Source<'a> {
    pub fn read(scope: Scope<'a>, kind: &str, options: &Options<'_>) -> Result<Source<'a>, Error> {
        if options.get("script").is_some() {
            return Err(format!("[{kind}] does not support [script]").into());
        }
        let name = options.required("field")?;
        let value_type = options
            .text("value_type")?
            .or(kind.starts_with("date_").then(|| "date".to_owned()));
        let field = match scope.search.groupable(&name)? {
            Some(field) => Some(Cow::Borrowed(field)),
            None => value_type
                .map(|name| declared(&name).map(Cow::Owned))
                .transpose()?,
        };
        let context = query::read_context(options, scope.now)?;
        if context.format.is_some()
            && field
                .as_ref()
                .is_some_and(|field| matches!(field.kind, Kind::Whole(_) | Kind::Real))
        {
            return Err(format!(
                "[{kind}] supports [format] only for date fields, but [{name}] is numeric"
            )
            .into());
        }
        let source = Source {
            scope,
            name,
            field,
            context,
            missing: None,
        };
        Ok(Source {
            missing: options
                .text("missing")?
                .map(|text| source.key(text))
                .transpose()?,
            ..source
        })
    }

    /// Visits the numeric values of sorted documents.
    pub fn numbers(
        &self,
        documents: &[Address],
        mut visit: impl FnMut(Address, f64),
    ) -> Result<(), Error> {
        let missing = match &self.missing {
            // Without a field, the type of `missing` was unknown when it was parsed.
            Some(Key::Text(text)) if self.field.is_none() => Some(self.number(text)?),
            missing => missing.as_ref().and_then(|key| self.measure(key)),
        };
        self.scope
            .search
            .for_each_number(&self.name, documents, |address, key| {
                if let Some(number) = self.measure(&key).or(missing) {
                    visit(address, number);
                }
            })
    }

    fn measure(&self, key: &Key) -> Option<f64> {
        self.field
            .as_ref()
            .map_or(key.number(), |field| field.measure(key))
    }

    /// Groups sorted documents by value. Those without one are under [`Key::Missing`], unless `missing` is set. Groups that
    /// are not `wanted` may be omitted.
    pub fn groups(
        &self,
        documents: &[Address],
        wanted: Option<&[Key]>,
    ) -> Result<BTreeMap<Key, Vec<Address>>, Error> {
        let search = self.scope.search;
        if self.name == "_index" {
            let runs = documents.chunk_by(|one, next| one.view() == next.view());
            return Ok(runs
                .map(|run| {
                    (
                        Key::Text(search.0[run[0].view()].name.clone()),
                        run.to_vec(),
                    )
                })
                .collect());
        }
        let mut groups = search.groups_among(&self.name, documents, wanted)?;
        if let Some(key) = &self.missing
            && let Some(without) = groups.remove(&Key::Missing)
        {
            let group = groups.entry(key.clone()).or_default();
            group.extend(without);
            group.sort();
        }
        Ok(groups)
    }

    /// Counts sorted documents by value, in ascending order of the values.
    pub fn counts(&self, documents: &[Address]) -> Result<Vec<(Key, u64)>, Error> {
        let mut counts = if self.counts_by_groups() {
            let groups = self.groups(documents, None)?.into_iter();
            groups
                .map(|(key, group)| Ok((key, self.scope.doc_count(&group)?)))
                .collect::<Result<_, Error>>()?
        } else {
            self.scope.search.counts(&self.name, documents)?
        };
        counts.retain(|(key, _): &(Key, u64)| *key != Key::Missing);
        Ok(counts)
    }

    /// Like [`counts`](Self::counts), but may keep only the `size` most frequent values. Also returns the sum of all counts.
    pub fn most_frequent(
        &self,
        documents: &[Address],
        size: usize,
    ) -> Result<(Vec<(Key, u64)>, u64), Error> {
        if self.counts_by_groups() {
            let counts = self.counts(documents)?;
            let total = counts.iter().map(|(_, count)| count).sum();
            return Ok((counts, total));
        }
        self.scope.search.most_frequent(&self.name, documents, size)
    }

    fn counts_by_groups(&self) -> bool {
        self.name == "_index" || self.missing.is_some() || self.scope.has_weights()
    }

    /// Returns a key as it appears in a bucket. Dates are in milliseconds.
    pub fn json(&self, key: &Key) -> Value {
        match &self.field {
            Some(field) if field.encoding() == Encoding::Nanos => {
                field.measure(key).map(|date| date as i64).into()
            }
            Some(field) => field.decode(key),
            None => key_json(key),
        }
    }

    /// Formats the key of a date or a boolean.
    pub fn text(&self, key: &Key) -> Option<String> {
        let field = self.field.as_ref().filter(|_| *key != Key::Missing)?;
        self.date(field.measure(key)?)
            .or_else(|| (field.kind == Kind::Boolean).then(|| key_text(field, key)))
    }

    fn date_field(&self) -> Option<&Field> {
        self.field
            .as_deref()
            .filter(|field| field.kind == Kind::Date)
    }

    /// Parses a value of the field.
    pub fn key(&self, text: String) -> Result<Key, String> {
        match self.field.as_deref() {
            Some(field) if field.kind == Kind::Date => {
                let unit = if field.encoding() == Encoding::Nanos {
                    1_000_000
                } else {
                    1
                };
                Ok(Key::Whole(
                    (self.number(&text)? as i64).saturating_mul(unit),
                ))
            }
            Some(field) => field.key(&text),
            None => Ok(Key::Text(text)),
        }
    }

    /// Parses a bound, which is a number or a date.
    pub fn number(&self, text: &str) -> Result<f64, String> {
        let number = text
            .parse()
            .ok()
            .filter(|number: &f64| number.is_finite())
            .ok_or_else(|| format!("[{text}] is not a number"));
        let Context {
            now, zone, format, ..
        } = &self.context;
        let format = match self.field.as_deref() {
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
    pub fn date(&self, number: f64) -> Option<String> {
        self.date_field().map(|field| {
            self.context
                .format
                .as_ref()
                .unwrap_or(&field.format)
                .print(number as i64, &self.context.zone)
        })
    }

    /// Sets a member to a number. For a date, also sets the `_as_string` member.
    pub fn set(&self, answer: &mut Value, name: &str, number: Option<f64>) {
        answer[name] = number.into();
        if let Some(text) = number.and_then(|number| self.date(number)) {
            answer[format!("{name}_as_string")] = text.into();
        }
    }
}
