//! Selects the parts of a document that a response shows: its source, and the values of its fields.

use holdfast_fulltext::{
    Definition, Encoding, Error, Field, Key, Kind,
    date::{DateFormat, Zone},
    geo::Point,
    options::{Options, fits, listed, text_of},
    source::Selection,
};
use serde_json::{Map, Value, json};

/// The parts of `_source` to return.
#[derive(Clone, Default)]
pub(super) struct SourceFilter {
    selection: Selection,
    excludes_vectors: bool,
}

impl SourceFilter {
    /// Parses `_source`. Returns `None` if the source is disabled.
    pub fn read(source: &Value) -> Result<Option<SourceFilter>, Error> {
        let Value::Object(_) = source else {
            let includes = listed(source)
                .iter()
                .filter_map(|path| path.as_str().map(str::to_owned))
                .collect();
            let selection = Selection {
                includes,
                excludes: Vec::new(),
            };
            return Ok((*source != false).then_some(SourceFilter {
                selection,
                excludes_vectors: false,
            }));
        };
        let options = Options::of("_source", source)?;
        let selection = Selection {
            includes: [options.texts("includes")?, options.texts("include")?].concat(),
            excludes: [options.texts("excludes")?, options.texts("exclude")?].concat(),
        };
        let excludes_vectors = options.flag("exclude_vectors")? == Some(true);
        options.finish()?;
        Ok(Some(SourceFilter {
            selection,
            excludes_vectors,
        }))
    }

    pub fn apply(&self, definition: &Definition, source: &str) -> String {
        if !self.excludes_vectors {
            return self.selection.of(source);
        }
        let mut selection = self.selection.clone();
        let vectors = definition
            .fields()
            .iter()
            .filter(|field| field.encoding() == Encoding::Vector);
        selection
            .excludes
            .extend(vectors.map(|field| field.path.clone()));
        selection.of(source)
    }
}

pub(super) fn key_json(key: &Key) -> Value {
    match key {
        Key::Whole(integer) => (*integer).into(),
        Key::Real(real) => (*real).into(),
        Key::Text(text) => text.as_str().into(),
        Key::Missing => Value::Null,
    }
}

pub(super) fn key_of(value: &Value) -> Key {
    let number = value
        .as_i64()
        .map(Key::Whole)
        .or(value.as_f64().map(Key::Real));
    number
        .or(text_of(value).map(Key::Text))
        .unwrap_or(Key::Missing)
}

/// Formats the key of a field for a person.
pub(crate) fn key_text(field: &Field, key: &Key) -> String {
    match value_of(field, key, None) {
        _ if field.kind == Kind::Real => key.to_string(),
        value => text_of(&value).unwrap_or_default(),
    }
}

/// Returns a key as the value of a field: a date as text, and a boolean as such.
pub(super) fn value_of(field: &Field, key: &Key, format: Option<&DateFormat>) -> Value {
    let format = format.unwrap_or(&field.format);
    match (field.kind, key) {
        (Kind::Date, Key::Whole(nanos)) if field.encoding() == Encoding::Nanos => {
            format.print_nanos(*nanos, &Zone::UTC).into()
        }
        (Kind::Date, Key::Whole(date)) => format.print(*date, &Zone::UTC).into(),
        (Kind::Boolean, Key::Whole(bit)) => (*bit == 1).into(),
        _ if field.encoding() == Encoding::Plain => key_json(key),
        _ => field.decode(key),
    }
}

/// The fields whose values are returned, as patterns with the format of their dates.
#[derive(Default)]
pub(super) struct Fields(Vec<(String, Option<DateFormat>)>);

impl Fields {
    /// Adds names, or objects with `field` and `format`.
    pub fn add(&mut self, fields: &[Value]) -> Result<(), Error> {
        for field in fields {
            if let Some(name) = text_of(field) {
                self.0.push((name, None));
                continue;
            }
            let options = Options::of("fields", field)?;
            let format = options
                .text("format")?
                .filter(|format| format != "use_field_mapping");
            self.0.push((
                options.required("field")?,
                format.map(|format| DateFormat::new(&format)).transpose()?,
            ));
            options.finish()?;
        }
        Ok(())
    }

    pub fn names(&self, name: &str) -> bool {
        self.0.iter().any(|(pattern, _)| pattern == name)
    }

    /// Returns the values in a source, by field.
    pub fn of(&self, definition: &Definition, source: &str) -> Result<Map<String, Value>, Error> {
        let mut values = Map::new();
        for (pattern, format) in &self.0 {
            let matching = definition
                .fields()
                .iter()
                .filter(|field| !field.is_metadata() && fits(pattern, &field.name));
            let named = matching.map(|field| (&field.name, field));
            let aliased = definition
                .field(pattern)
                .filter(|field| field.name != *pattern)
                .map(|field| (pattern, field));
            for (name, field) in named.chain(aliased) {
                if format.is_some() && field.kind != Kind::Date && !pattern.contains('*') {
                    return Err(field.rejects("[format] is supported only for dates").into());
                }
                let texts = definition.texts(field, source);
                let own: Vec<Value> = texts
                    .iter()
                    .filter(|text| !field.ignores(text))
                    .filter_map(|text| value(field, text, format.as_ref()))
                    .collect();
                if !own.is_empty() {
                    values.insert(name.clone(), own.into());
                }
            }
        }
        Ok(values)
    }
}

fn value(field: &Field, text: &str, format: Option<&DateFormat>) -> Option<Value> {
    match field.encoding() {
        Encoding::Point => Point::parse(text)
            .ok()
            .map(|point| json!({"type": "Point", "coordinates": [point.lon, point.lat]})),
        Encoding::Vector | Encoding::Range => Some(text.parse().unwrap_or_else(|_| text.into())),
        Encoding::Binary => Some(text.into()),
        _ => field
            .key(text)
            .ok()
            .map(|key| value_of(field, &key, format)),
    }
}
