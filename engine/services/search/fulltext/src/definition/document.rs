//! Validates and analyses a document, so that indexing it cannot fail.

use super::{
    Definition, Encoding, Field, Kind, TIMESTAMP,
    error::{DocumentError, ValueError},
};
use crate::{
    Analyzer,
    options::{Options, listed, text_of},
    part::layout::{self, Terms},
    source::Flattened,
};
use holdfast_lucene::Number;
use holdfast_planted::planted;
use serde_json::Value;
use std::{borrow::Cow, collections::BTreeSet};
use tantivy::TantivyDocument;

/// The maximum term length in bytes, as in Lucene.
const MAX_TERM_BYTES: usize = 32_766;
/// The maximum total size of a document's terms, in bytes.
const MAX_TERMS_BYTES: usize = 64 << 20;
/// The position gap between two values of a field, which stops phrases from matching across values.
const GAP: u32 = 100;

/// The values of a document in tantivy's input form.
pub(crate) struct Prepared {
    pub values: TantivyDocument,
    /// The vectors, each with its slot.
    pub vectors: Vec<(usize, Vec<f32>)>,
    /// The size of its terms and its source.
    pub bytes: usize,
}

impl Prepared {
    fn new(source_bytes: usize) -> Prepared {
        Prepared {
            values: TantivyDocument::with_capacity(source_bytes * 9 / 4 + 64),
            vectors: Vec::new(),
            bytes: source_bytes,
        }
    }

    fn add_number(&mut self, slot: usize, number: Number) {
        self.values
            .add_u64(layout::column(slot), layout::code(number));
    }

    pub fn add_terms(&mut self, slot: usize, terms: &str) {
        self.values.add_text(layout::terms(slot), terms);
        self.bytes += terms.len();
    }
}

/// A value to index.
#[derive(Clone)]
struct Entry<'a> {
    /// The index of the object whose document gets the value.
    object: usize,
    slot: usize,
    text: Cow<'a, str>,
    /// The weight of a completion.
    weight: u32,
}

impl Definition {
    /// Returns the field for the values at this path of a document.
    pub(super) fn field_at(&self, path: &str) -> Option<&Field> {
        self.field(path)
            .filter(|field| field.slot > 0 && field.path == path)
    }

    /// Analyses a document that this definition [covers](Self::covering). Returns the documents for its nested objects,
    /// in index order, and the document for its root.
    pub(crate) fn prepare(
        &self,
        flat: &Flattened<'_>,
    ) -> Result<(Vec<Prepared>, Prepared), DocumentError> {
        self.check_nested_objects(flat.inner_first.len())?;
        self.check_timestamp(flat)?;
        let mut entries = self.entries(flat)?;
        entries.sort_by_key(|entry| (entry.object, entry.slot));
        let gap = if planted!("values-joined") { 0 } else { GAP };
        let mut total_bytes = 0;
        let mut prepare = |number: usize, mut document: Prepared| {
            let own = &entries[entries.partition_point(|entry| entry.object < number)..];
            let own = &own[..own.partition_point(|entry| entry.object == number)];
            for values in own.chunk_by(|previous, next| previous.slot == next.slot) {
                let field = &self.fields[values[0].slot];
                let added = match field.kind {
                    _ if !field.is_indexed => Ok(()),
                    _ if field.encoding == Encoding::Vector => {
                        add_vector(field, values, &mut document)
                    }
                    Kind::Text => add_text(field, values, gap, &mut document),
                    Kind::Keyword | Kind::Completion => add_keywords(field, values, &mut document),
                    _ => add_numbers(field, values, &mut document),
                };
                added.map_err(|error| in_field(field, error))?;
            }
            if let Some(level) = flat.objects[number].level {
                document.add_number(level, Number::Whole(flat.objects[number].offset.into()));
                total_bytes += document.bytes;
                check_term("", total_bytes)?;
            }
            Ok::<_, DocumentError>(document)
        };

        let nested = flat
            .inner_first
            .iter()
            .map(|number| prepare(*number, Prepared::new(0)));
        Ok((
            nested.collect::<Result<_, _>>()?,
            prepare(0, Prepared::new(flat.objects[0].json.len()))?,
        ))
    }

    /// Requires the one timestamp that each document of a data stream has.
    fn check_timestamp(&self, flat: &Flattened<'_>) -> Result<(), DocumentError> {
        let Some(stream) = self.data_stream() else {
            return Ok(());
        };
        let timestamps = flat
            .scalars
            .iter()
            .filter(|scalar| scalar.path == TIMESTAMP && scalar.json != "null");
        if timestamps.count() == 1 {
            return Ok(());
        }
        Err(DocumentError::Timestamp {
            stream: stream.to_owned(),
        })
    }

    fn entries<'a>(&'a self, flat: &Flattened<'a>) -> Result<Vec<Entry<'a>>, DocumentError> {
        let mut entries = Vec::with_capacity(2 * flat.scalars.len());
        let mut weighted = Vec::new();
        for (scalar, owner) in flat.scalars.iter().zip(&flat.owners) {
            let Some(field) = self.field_at(&scalar.path) else {
                let outer = scalar
                    .path
                    .rsplit_once('.')
                    .and_then(|(outer, _)| self.field_at(outer));
                let completion = outer.filter(|outer| {
                    outer.kind == Kind::Completion && !weighted.contains(&outer.slot)
                });
                weighted.extend(completion.map(|outer| outer.slot));
                continue;
            };
            let text: Cow<'a, str> = match (scalar.json, &field.null_value) {
                ("null", None) => continue,
                ("null", Some(text)) => text.into(),
                (json, _) if !field.coerces && json.starts_with('"') => {
                    return Err(in_field(field, ValueError::NotCoerced));
                }
                _ => scalar
                    .text()
                    .map_err(|message| in_field(field, message.into()))?,
            };

            let copies = field
                .copy_to
                .iter()
                .filter_map(|target| self.field_at(target));
            for target in copies.chain([field]) {
                for level in [&target.level].into_iter().chain(&target.included_in) {
                    let outside = || in_field(target, ValueError::OutsideNested);
                    let object = flat.enclosing(*owner, *level).ok_or_else(outside)?;
                    let slots = target.subfields.iter().chain([&target.slot]);
                    entries.extend(slots.map(|slot| Entry {
                        object,
                        slot: *slot,
                        text: text.clone(),
                        weight: 1,
                    }));
                }
            }
        }

        for field in weighted.into_iter().map(|slot| &self.fields[slot]) {
            let first = entries.len();
            add_weighted(field, flat.objects[0].json, &mut entries)
                .map_err(|error| in_field(field, error))?;
            let inputs = entries[first..].to_vec();
            for slot in field
                .subfields
                .iter()
                .filter(|slot| self.fields[**slot].extension.takes_weighted)
            {
                entries.extend(inputs.iter().map(|input| Entry {
                    slot: *slot,
                    ..input.clone()
                }));
            }
        }
        Ok(entries)
    }
}

fn in_field(field: &Field, cause: ValueError) -> DocumentError {
    DocumentError::InField {
        field: field.name.clone(),
        type_name: field.type_name().to_owned(),
        cause,
    }
}

/// Finds completions of the form `{"input": [...], "weight": 3}`.
fn add_weighted(
    field: &Field,
    source: &str,
    entries: &mut Vec<Entry<'_>>,
) -> Result<(), ValueError> {
    let source: Value =
        serde_json::from_str(source).map_err(|error| ValueError::Invalid(error.to_string()))?;
    let mut values = vec![&source];
    for name in field.path.split('.') {
        values = values
            .into_iter()
            .flat_map(|value| listed(&value[name]))
            .collect();
    }
    for value in values.into_iter().filter(|value| text_of(value).is_none()) {
        let options = Options::of(&field.name, value)?;
        let weight = options.count("weight")?.unwrap_or(1) as u32;
        entries.extend(options.texts("input")?.into_iter().map(|input| Entry {
            object: 0,
            slot: field.slot,
            text: input.into(),
            weight,
        }));
        options.finish()?;
    }
    Ok(())
}

fn check_term(term: &str, bytes_before: usize) -> Result<(), ValueError> {
    if term.len() > MAX_TERM_BYTES || bytes_before > MAX_TERMS_BYTES {
        Err(ValueError::TermTooLong {
            max_term: MAX_TERM_BYTES,
            max_total: MAX_TERMS_BYTES,
        })
    } else {
        Ok(())
    }
}

fn add_text(
    field: &Field,
    values: &[Entry<'_>],
    gap: u32,
    document: &mut Prepared,
) -> Result<(), ValueError> {
    let mut terms = Terms::with_capacity(values[0].text.len());
    let mut begin = 0_u32;
    let mut seen = BTreeSet::new();
    for Entry { text, .. } in values {
        let tokens = field.analyzer.tokens(text);
        let mut last = begin;
        tokens.check()?;
        for (term, token) in tokens.iter() {
            check_term(term, document.bytes + terms.packed.len())?;
            last = begin.saturating_add(token.position);
            if !field.extension.omits_frequencies || seen.insert(term.to_owned()) {
                terms.push(term, last);
            }
        }
        if last > i32::MAX as u32 {
            return Err(ValueError::TooManyValues);
        }
        begin = last + 1 + gap;
    }
    document.add_terms(field.slot, &terms.packed);
    document
        .values
        .add_u64(layout::column(field.slot), terms.count);
    Ok(())
}

/// Returns the lookup key of a completion.
pub(crate) fn completion_key(analyzer: &Analyzer, text: &str) -> String {
    analyzer
        .tokens(text)
        .iter()
        .map(|(term, _)| term)
        .collect::<Vec<_>>()
        .join(" ")
        .replace('\0', " ")
}

fn add_keywords(
    field: &Field,
    values: &[Entry<'_>],
    document: &mut Prepared,
) -> Result<(), ValueError> {
    let short = values.iter().filter(|entry| !field.ignores(&entry.text));
    let mut terms = Vec::with_capacity(values.len());
    for Entry { text, weight, .. } in short {
        match (field.kind, field.encoding) {
            (Kind::Completion, _) => terms.push(format!(
                "{}\0{weight}\0{text}",
                completion_key(&field.analyzer, text)
            )),
            (_, Encoding::Plain) => terms.push(field.keyword(text)),
            _ if field.ignores_malformed => terms.extend(field.encoded_term(text)),
            _ => terms.push(field.encoded_term(text)?),
        }
    }
    terms.sort_unstable();
    terms.dedup();
    for term in terms {
        check_term(&term, document.bytes)?;
        document.add_terms(field.slot, &term);
    }
    Ok(())
}

fn add_vector(
    field: &Field,
    values: &[Entry<'_>],
    document: &mut Prepared,
) -> Result<(), ValueError> {
    let [Entry { text, .. }] = values else {
        return Err(ValueError::SeveralVectors);
    };
    let vector = field.vector(text)?;
    document.bytes += size_of_val(&vector[..]);
    document.vectors.push((field.slot, vector));
    document.add_number(field.slot, Number::Whole(1));
    Ok(())
}

fn add_numbers(
    field: &Field,
    values: &[Entry<'_>],
    document: &mut Prepared,
) -> Result<(), ValueError> {
    for Entry { text, .. } in values {
        match field.number(text) {
            Ok(number) => document.add_number(field.slot, number),
            Err(_) if field.ignores_malformed || text.is_empty() && field.kind != Kind::Date => {}
            Err(message) => return Err(message.into()),
        }
    }
    Ok(())
}
