//! The field or the script that an aggregation reads.

use super::add_once;
use crate::elastic::{
    fields::{key_json, key_text},
    query,
    scope::Scope,
    script::{Columns, KeyType, Script},
};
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
    script: Option<Scripted>,
}

/// The maximum number of values that a script gives in one aggregation, beyond one for each document.
const MAX_EXTRA_VALUES: usize = 2_000_000;
/// The aggregations that treat the results of a script as text, unless `value_type` says otherwise.
const OF_TEXT: [&str; 5] = [
    "cardinality",
    "multi_terms",
    "rare_terms",
    "terms",
    "value_count",
];

struct Scripted {
    script: Script,
    /// The field for each of whose values the script runs. Without one, it runs once for each document.
    input: Option<String>,
}

/// Returns a field of the type of a script's results.
fn computed(kind: &str, input: Option<&Field>, value_type: Option<&str>) -> Result<Field, Error> {
    let type_name = match (input.map(|field| field.kind), value_type) {
        (Some(Kind::Date), _) => "date",
        (Some(Kind::Boolean), _) => "boolean",
        (Some(input), _) if input.is_numeric() => "double",
        (Some(_), _) => "keyword",
        (None, Some(name)) => name,
        (None, None) if OF_TEXT.contains(&kind) => "keyword",
        (None, None) => "double",
    };
    let mut field = declared(type_name)?;
    if field.encoding() != Encoding::Plain || kind == "ip_range" {
        return Err(
            format!("[{kind}] does not support a [script] with values of this type").into(),
        );
    }
    if let Some(input) = input {
        field.format = input.format.clone();
    }
    Ok(field)
}

/// Returns a field of the type that a request declares for an unmapped field.
fn declared(value_type: &str) -> Result<Field, Error> {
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
        let script = options.get("script").map(Script::read).transpose()?;
        let name = match script {
            Some(_) => options.text("field")?,
            None => Some(options.required("field")?),
        };
        let value_type = options
            .text("value_type")?
            .or(kind.starts_with("date_").then(|| "date".to_owned()));
        let mapped = name
            .as_ref()
            .map(|name| scope.search.groupable(name))
            .transpose()?
            .flatten();
        let field = match (&script, mapped) {
            (Some(_), _) => Some(Cow::Owned(computed(kind, mapped, value_type.as_deref())?)),
            (None, Some(field)) => Some(Cow::Borrowed(field)),
            (None, None) => value_type
                .map(|name| declared(&name).map(Cow::Owned))
                .transpose()?,
        };
        let script = script.map(|script| Scripted {
            script,
            input: name.clone(),
        });
        let name = name.unwrap_or_else(|| "script".to_owned());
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
            script,
        };
        Ok(Source {
            missing: options
                .text("missing")?
                .map(|text| source.key(text))
                .transpose()?,
            ..source
        })
    }

    /// Returns the values that the script gives for sorted documents, or `None` if there is no script. A document without values
    /// has `missing`, or else [`Key::Missing`].
    pub fn scripted(&self, documents: &[Address]) -> Result<Option<Vec<(Address, Key)>>, Error> {
        let (Some(Scripted { script, input }), Some(output)) = (&self.script, &self.field) else {
            return Ok(None);
        };
        let kind = match output.kind {
            Kind::Real => KeyType::Real,
            kind if kind.is_numeric() => KeyType::Whole,
            _ => KeyType::Text,
        };
        let columns = Columns::read(self.scope.search, script, documents)?;
        let inputs = input
            .as_ref()
            .map(|name| self.inputs(name, documents))
            .transpose()?;
        let mut inputs = inputs.map(|inputs| inputs.into_iter().peekable());

        let mut values = Vec::with_capacity(documents.len());
        for &address in documents {
            let mut keys = Vec::new();
            match &mut inputs {
                None => keys = columns.keys(address, None, kind)?,
                Some(inputs) => {
                    while let Some((_, input)) = inputs.next_if(|(owner, _)| *owner == address) {
                        keys.extend(columns.keys(address, Some(&input), kind)?);
                    }
                }
            }
            if keys.is_empty() {
                keys.push(self.missing.clone().unwrap_or(Key::Missing));
            }
            keys.sort();
            values.extend(keys.into_iter().map(|key| (address, key)));
            if values.len() > documents.len() + MAX_EXTRA_VALUES {
                return Err(format!(
                    "[script] gives over {MAX_EXTRA_VALUES} more values than there are documents"
                )
                .into());
            }
        }
        Ok(Some(values))
    }

    /// Returns the values of a field as a script sees them in `_value`.
    fn inputs(&self, name: &str, documents: &[Address]) -> Result<Vec<(Address, Key)>, Error> {
        let Some(field) = self.scope.search.groupable(name)? else {
            return Ok(Vec::new());
        };
        let mut keys = self.scope.search.keys(name, documents)?;
        for (_, key) in &mut keys {
            *key = field
                .measure(key)
                .map_or_else(|| Key::Text(key_text(field, key)), Key::Real);
        }
        Ok(keys)
    }

    /// Visits the numeric values of sorted documents.
    pub fn numbers(
        &self,
        documents: &[Address],
        mut visit: impl FnMut(Address, f64),
    ) -> Result<(), Error> {
        if let Some(values) = self.scripted(documents)? {
            for (address, key) in values.into_iter().filter(|(_, key)| *key != Key::Missing) {
                visit(
                    address,
                    key.number()
                        .ok_or_else(|| format!("[script] must give numbers, but gave [{key}]"))?,
                );
            }
            return Ok(());
        }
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
    /// are not `requested` may be omitted.
    pub fn groups(
        &self,
        documents: &[Address],
        requested: Option<&[Key]>,
    ) -> Result<BTreeMap<Key, Vec<Address>>, Error> {
        if let Some(values) = self.scripted(documents)? {
            let mut groups = BTreeMap::new();
            for (address, key) in values {
                add_once(groups.entry(key).or_default(), address);
            }
            return Ok(groups);
        }
        let search = self.scope.search;
        if self.name == "_index" {
            let runs = documents.chunk_by(|previous, next| previous.view() == next.view());
            return Ok(runs
                .map(|run| {
                    (
                        Key::Text(search.0[run[0].view()].name.clone()),
                        run.to_vec(),
                    )
                })
                .collect());
        }
        let mut groups = search.groups_among(&self.name, documents, requested)?;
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
    pub fn top_counts(
        &self,
        documents: &[Address],
        size: usize,
    ) -> Result<(Vec<(Key, u64)>, u64), Error> {
        if self.counts_by_groups() {
            let counts = self.counts(documents)?;
            let total = counts.iter().map(|(_, count)| count).sum();
            return Ok((counts, total));
        }
        self.scope.search.top_counts(&self.name, documents, size)
    }

    fn counts_by_groups(&self) -> bool {
        self.name == "_index"
            || self.script.is_some()
            || self.missing.is_some()
            || self.scope.has_weights()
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
    pub fn key(&self, text: String) -> Result<Key, Error> {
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
            Some(field) => Ok(field.key(&text)?),
            None => Ok(Key::Text(text)),
        }
    }

    /// Parses a bound, which is a number or a date.
    pub fn number(&self, text: &str) -> Result<f64, Error> {
        let number = text
            .parse()
            .ok()
            .filter(|number: &f64| number.is_finite())
            .ok_or_else(|| format!("[{text}] is not a number").into());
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
            .or_else(|message| number.map_err(|_| message.into()))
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
    pub fn set(&self, output: &mut Value, name: &str, number: Option<f64>) {
        output[name] = number.into();
        if let Some(text) = number.and_then(|number| self.date(number)) {
            output[format!("{name}_as_string")] = text.into();
        }
    }
}
