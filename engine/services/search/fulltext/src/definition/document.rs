//! Validates and analyses a document, so that indexing it cannot fail.

use super::{Definition, Field, Kind};
use crate::{
    Analyzer, Mutant,
    options::{Options, listed, text_of},
    part::layout::{self, Terms},
    source::Scalar,
};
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
    /// The size of its terms and its source.
    pub bytes: usize,
}

impl Prepared {
    pub fn add_terms(&mut self, slot: usize, terms: &str) {
        self.values.add_text(layout::terms(slot), terms);
        self.bytes += terms.len();
    }
}

/// A value to index: the field's slot, the text, and its completion weight.
type Entry<'a> = (usize, Cow<'a, str>, u32);

impl Definition {
    /// Returns the field for the values at this path of a document.
    pub(super) fn field_at(&self, path: &str) -> Option<&Field> {
        self.field(path)
            .filter(|field| field.slot > 0 && field.path == path)
    }

    /// Analyses a document that this definition [covers](Self::covering).
    pub(crate) fn prepare(
        &self,
        source: &str,
        scalars: &[Scalar<'_>],
        mutant: Option<Mutant>,
    ) -> Result<Prepared, String> {
        let mut entries = self.entries(source, scalars)?;
        entries.sort_by_key(|(slot, ..)| *slot);
        let mut document = Prepared {
            values: TantivyDocument::with_capacity(source.len() * 9 / 4 + 64),
            bytes: source.len(),
        };
        let gap = if planted!(mutant, ValuesJoined) {
            0
        } else {
            GAP
        };
        for values in entries.chunk_by(|one, next| one.0 == next.0) {
            let field = &self.fields[values[0].0];
            let added = match field.kind {
                _ if !field.is_indexed => Ok(()),
                Kind::Text => add_text(field, values, gap, &mut document),
                Kind::Keyword | Kind::Completion => add_keywords(field, values, &mut document),
                _ => add_numbers(field, values, &mut document),
            };
            added.map_err(|fault| refused(field, &fault))?;
        }
        Ok(document)
    }

    fn entries<'a>(
        &'a self,
        source: &str,
        scalars: &[Scalar<'a>],
    ) -> Result<Vec<Entry<'a>>, String> {
        let (mut entries, mut weighted) = (Vec::with_capacity(2 * scalars.len()), Vec::new());
        for scalar in scalars {
            let Some(field) = self.field_at(&scalar.path) else {
                let outer = scalar
                    .path
                    .rsplit_once('.')
                    .and_then(|(outer, _)| self.field_at(outer));
                weighted.extend(
                    outer
                        .filter(|outer| {
                            outer.kind == Kind::Completion && !weighted.contains(&outer.slot)
                        })
                        .map(|outer| outer.slot),
                );
                continue;
            };
            let text = match (scalar.json, &field.null_value) {
                ("null", None) => continue,
                ("null", Some(text)) => text.into(),
                (json, _) if !field.coerces && json.starts_with('"') => {
                    return Err(refused(
                        field,
                        "the value is a string, but [coerce] is disabled",
                    ));
                }
                _ => scalar.text().map_err(|fault| refused(field, &fault))?,
            };
            let copies = field
                .copy_to
                .iter()
                .filter_map(|target| self.field_at(target));
            let others = copies
                .flat_map(|copy| copy.subfields.iter().chain([&copy.slot]))
                .chain(&field.subfields);
            entries.extend(others.map(|slot| (*slot, text.clone(), 1)));
            entries.push((field.slot, text, 1));
        }
        for field in weighted.into_iter().map(|slot| &self.fields[slot]) {
            let first = entries.len();
            add_weighted(field, source, &mut entries).map_err(|fault| refused(field, &fault))?;

            let inputs = entries[first..].to_vec();
            for slot in &field.subfields {
                if self.fields[*slot].extension.takes_weighted {
                    entries.extend(
                        inputs
                            .iter()
                            .map(|(_, text, weight)| (*slot, text.clone(), *weight)),
                    );
                }
            }
        }
        Ok(entries)
    }
}

fn refused(field: &Field, fault: &str) -> String {
    format!(
        "failed to parse field [{}] of type [{}]: {fault}",
        field.name,
        field.kind.name()
    )
}

/// Finds completions of the form `{"input": [...], "weight": 3}`.
fn add_weighted(field: &Field, source: &str, entries: &mut Vec<Entry<'_>>) -> Result<(), String> {
    let source: Value = serde_json::from_str(source).map_err(|error| error.to_string())?;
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
        entries.extend(
            options
                .texts("input")?
                .into_iter()
                .map(|input| (field.slot, input.into(), weight)),
        );
        options.finish()?;
    }
    Ok(())
}

fn check_term(term: &str, bytes_before: usize) -> Result<(), String> {
    match term.len() > MAX_TERM_BYTES || bytes_before > MAX_TERMS_BYTES {
        true => Err(format!(
            "a term is limited to {MAX_TERM_BYTES} bytes, and all terms of a document to {MAX_TERMS_BYTES} bytes"
        )),
        false => Ok(()),
    }
}

fn add_text(
    field: &Field,
    values: &[Entry<'_>],
    gap: u32,
    document: &mut Prepared,
) -> Result<(), String> {
    let (mut terms, mut begin) = (Terms::with_room(values[0].1.len()), 0_u32);
    let mut seen = BTreeSet::new();
    for (_, text, _) in values {
        let (tokens, mut last) = (field.analyzer.tokens(text), begin);
        tokens.check()?;
        for (term, token) in tokens.iter() {
            check_term(term, document.bytes + terms.packed.len())?;
            last = begin.saturating_add(token.position);
            if !field.extension.omits_frequencies || seen.insert(term.to_owned()) {
                terms.push(term, last);
            }
        }
        if last > i32::MAX as u32 {
            return Err("too many values".to_owned());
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
) -> Result<(), String> {
    let short = values.iter().filter(|(_, text, _)| {
        text.len() <= field.ignore_above || text.chars().nth(field.ignore_above).is_none()
    });
    let terms = short.map(|(_, text, weight)| match field.kind {
        Kind::Completion => format!(
            "{}\0{weight}\0{text}",
            completion_key(&field.analyzer, text)
        ),
        _ => field.keyword(text),
    });
    let mut terms: Vec<String> = terms.collect();
    terms.sort_unstable();
    terms.dedup();
    for term in terms {
        check_term(&term, document.bytes)?;
        document.add_terms(field.slot, &term);
    }
    Ok(())
}

fn add_numbers(field: &Field, values: &[Entry<'_>], document: &mut Prepared) -> Result<(), String> {
    for (_, text, _) in values {
        match field.number(text) {
            Ok(number) => document
                .values
                .add_u64(layout::column(field.slot), layout::code(number)),
            Err(_) if field.ignores_malformed || text.is_empty() && field.kind != Kind::Date => {}
            Err(fault) => return Err(fault),
        }
    }
    Ok(())
}
