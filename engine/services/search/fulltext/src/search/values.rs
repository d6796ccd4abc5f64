//! Reads the values of fields, for sorting, facets and aggregations.

use super::{Address, Search};
use crate::{Error, ErrorKind, Field, Kind, definition::METADATA, part::PartField};
use holdfast_lucene::Number;
use serde::{Deserialize, Serialize};
use std::{cmp::Ordering, collections::BTreeMap, fmt};

/// The maximum number of distinct values to group by.
const MAX_GROUPS: usize = 2_000_000;

/// The value of a field.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub enum Key {
    /// An integer, a date or a boolean.
    Whole(i64),
    /// A floating-point number.
    Real(f64),
    /// A keyword.
    Text(String),
    /// No value.
    Missing,
}

impl Key {
    /// Returns the value if it is a number.
    pub fn number(&self) -> Option<f64> {
        match self {
            Key::Whole(whole) => Some(*whole as f64),
            Key::Real(real) => Some(*real),
            Key::Text(_) | Key::Missing => None,
        }
    }

    pub(super) fn score(&self) -> Result<f32, Error> {
        self.number()
            .map(|score| score as f32)
            .ok_or_else(|| format!("[{self}] is not a valid score").into())
    }

    fn of_number(field: &Field, code: u64) -> Key {
        match field.kind {
            Kind::Real => Key::Real(tantivy::u64_to_f64(code)),
            _ => Key::Whole(tantivy::u64_to_i64(code)),
        }
    }

    /// Decodes column codes, which must be in ascending order.
    pub(super) fn decode(
        field: &Field,
        here: &PartField,
        codes: &[u64],
    ) -> Result<Vec<Key>, Error> {
        let Some(keywords) = &here.keywords else {
            return Ok(codes
                .iter()
                .map(|code| Key::of_number(field, *code))
                .collect());
        };
        let mut keys = Vec::with_capacity(codes.len());
        match keywords
            .dictionary()
            .sorted_ords_to_term_cb(codes, |text| {
                keys.push(Key::Text(String::from_utf8_lossy(text).into_owned()))
            })? {
            true => Ok(keys),
            false => Err(ErrorKind::Storage
                .because("a column refers to a keyword that is missing from its dictionary")),
        }
    }
}

impl From<Number> for Key {
    fn from(number: Number) -> Key {
        match number {
            Number::Whole(whole) => Key::Whole(whole),
            Number::Real(real) => Key::Real(real),
        }
    }
}

impl Ord for Key {
    fn cmp(&self, other: &Key) -> Ordering {
        let kind = |key: &Key| match key {
            Key::Missing => 0,
            Key::Whole(_) => 1,
            Key::Real(_) => 2,
            Key::Text(_) => 3,
        };
        match (self, other) {
            (Key::Whole(one), Key::Whole(other)) => one.cmp(other),
            (Key::Real(one), Key::Real(other)) => one.total_cmp(other),
            (Key::Text(one), Key::Text(other)) => one.cmp(other),
            _ => kind(self).cmp(&kind(other)),
        }
    }
}

impl PartialOrd for Key {
    fn partial_cmp(&self, other: &Key) -> Option<Ordering> {
        Some(self.cmp(other))
    }
}

impl PartialEq for Key {
    fn eq(&self, other: &Key) -> bool {
        self.cmp(other).is_eq()
    }
}

impl Eq for Key {}

impl fmt::Display for Key {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Key::Whole(whole) => write!(f, "{whole}"),
            Key::Real(real) => write!(f, "{real:?}"),
            Key::Text(text) => f.write_str(text),
            Key::Missing => Ok(()),
        }
    }
}

impl<'a> Search<'a> {
    /// Finds a field whose values can be sorted and grouped. Returns `None` if no index has it.
    ///
    /// # Errors
    /// Fails if it is a text field, or has different types in different indexes.
    pub fn valued(self, name: &str) -> Result<Option<&'a Field>, Error> {
        let mut fields = self.0.iter().filter_map(|view| view.definition.field(name));
        let Some(first) = fields.next() else {
            // Aggregations group by `_index` without a column.
            if METADATA.contains(&name) && name != "_index" {
                return Err(
                    format!("metadata field [{name}] cannot be sorted or aggregated").into(),
                );
            }
            return Ok(None);
        };
        let fault = match first.kind {
            Kind::Text | Kind::Completion => {
                format!("is a text field; use a field of type [keyword], such as [{name}.keyword]")
            }
            _ if first.slot == 0 => {
                "is the document id; sort by [_doc], or copy the id to a field of type [keyword]"
                    .to_owned()
            }
            kind if fields.any(|other| {
                std::mem::discriminant(&other.kind) != std::mem::discriminant(&kind)
            }) =>
            {
                "has different types in different indexes".to_owned()
            }
            _ => return Ok(Some(first)),
        };
        Err(format!("field [{name}] cannot be sorted or aggregated because it {fault}").into())
    }

    /// Splits sorted documents by part, and resolves a field in each part.
    fn by_part<'d>(
        self,
        name: &str,
        documents: &'d [Address],
    ) -> impl Iterator<Item = (Option<(&'a Field, &'a PartField)>, &'d [Address])> {
        documents
            .chunk_by(|one, next| (one.view, one.part) == (next.view, next.part))
            .map(move |run| {
                let field = self.0[run[0].view()].definition.field(name);
                (
                    field.map(|field| (field, self.part(run[0]).field(field.slot))),
                    run,
                )
            })
    }

    /// Visits the values of a numeric field in sorted documents. A document without values yields [`Key::Missing`].
    pub fn numbers(
        self,
        name: &str,
        documents: &[Address],
        visit: &mut dyn FnMut(Address, Key),
    ) -> Result<(), Error> {
        if self
            .valued(name)?
            .is_some_and(|field| !field.kind.is_numeric())
        {
            return Err(format!(
                "field [{name}] is of type [keyword], but a numeric field is required"
            )
            .into());
        }
        for (field, run) in self.by_part(name, documents) {
            super::stop::check()?;
            each_code(field.map(|(_, here)| here), run, |address, code| {
                visit(
                    address,
                    field.zip(code).map_or(Key::Missing, |((field, _), code)| {
                        Key::of_number(field, code)
                    }),
                );
            });
        }
        Ok(())
    }

    /// Groups sorted documents by their values in a field. Documents without values are under [`Key::Missing`].
    pub fn groups(
        self,
        name: &str,
        documents: &[Address],
    ) -> Result<BTreeMap<Key, Vec<Address>>, Error> {
        self.valued(name)?;
        let (mut groups, mut missing) = (BTreeMap::<Key, Vec<Address>>::new(), Vec::new());
        for (field, run) in self.by_part(name, documents) {
            super::stop::check()?;
            let mut pairs = Vec::with_capacity(run.len());
            each_code(
                field.map(|(_, here)| here),
                run,
                |address, code| match code {
                    Some(code) => pairs.push((code, address)),
                    None => missing.push(address),
                },
            );
            let Some((field, here)) = field else { continue };
            pairs.sort_by_key(|(code, _)| *code);
            pairs.dedup();
            let alike = || pairs.chunk_by(|one, next| one.0 == next.0);
            let codes: Vec<u64> = alike().map(|group| group[0].0).collect();
            for (key, group) in Key::decode(field, here, &codes)?.into_iter().zip(alike()) {
                groups
                    .entry(key)
                    .or_default()
                    .extend(group.iter().map(|(_, address)| address));
            }
            if groups.len() > MAX_GROUPS {
                return Err(format!("the matching documents exceed the limit of {MAX_GROUPS} distinct values in [{name}]").into());
            }
        }
        groups.extend((!missing.is_empty()).then_some((Key::Missing, missing)));
        Ok(groups)
    }
}

fn each_code(
    field: Option<&PartField>,
    documents: &[Address],
    mut visit: impl FnMut(Address, Option<u64>),
) {
    let column = field.and_then(|field| field.column.as_ref());
    for address in documents {
        let mut codes = column
            .into_iter()
            .flat_map(|column| column.values_for_doc(address.doc));
        visit(*address, codes.next());
        codes.for_each(|code| visit(*address, Some(code)));
    }
}
