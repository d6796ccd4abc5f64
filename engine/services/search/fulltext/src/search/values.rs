//! Reads the values of fields, for sorting, facets and aggregations.

use super::{Address, Search, selector::Selector};
use crate::{
    Encoding, Error, ErrorKind, Field, Kind, definition::METADATA, geo::Point, part::PartField,
};
use fnv::FnvHashMap;
use holdfast_lucene::Number;
use serde::{Deserialize, Serialize};
use std::{
    cmp::Ordering,
    collections::{BTreeMap, BTreeSet},
    fmt,
};
use tantivy::columnar::StrColumn;

/// The maximum number of distinct values to group by.
const MAX_GROUPS: usize = 2_000_000;
/// The number of values that are decoded at once.
const BATCH: usize = 256;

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
    #[inline]
    pub fn number(&self) -> Option<f64> {
        match self {
            Key::Whole(integer) => Some(*integer as f64),
            Key::Real(real) => Some(*real),
            Key::Text(_) | Key::Missing => None,
        }
    }

    pub(super) fn score(&self) -> Result<f32, Error> {
        self.number()
            .map(|score| score as f32)
            .ok_or_else(|| format!("[{self}] is not a valid score").into())
    }

    #[inline]
    fn of_number(field: &Field, code: u64) -> Key {
        match field.kind {
            Kind::Real => Key::Real(tantivy::u64_to_f64(code)),
            _ => Key::Whole(tantivy::u64_to_i64(code)),
        }
    }

    /// Decodes column codes, which must be in ascending order.
    pub(super) fn decode(
        field: &Field,
        part_field: &PartField,
        codes: &[u64],
    ) -> Result<Vec<Key>, Error> {
        let Some(keywords) = &part_field.keywords else {
            return Ok(codes
                .iter()
                .map(|code| Key::of_number(field, *code))
                .collect());
        };
        let mut keys = Vec::with_capacity(codes.len());
        for_each_keyword(keywords, codes, |text| {
            keys.push(Key::Text(String::from_utf8_lossy(text).into_owned()))
        })?;
        Ok(keys)
    }
}

/// Visits the keywords with these ordinals, which must be in ascending order.
fn for_each_keyword(
    keywords: &StrColumn,
    ordinals: &[u64],
    visit: impl FnMut(&[u8]),
) -> Result<(), Error> {
    if keywords
        .dictionary()
        .sorted_ords_to_term_cb(ordinals, visit)?
    {
        return Ok(());
    }
    Err(ErrorKind::Storage
        .because("a column refers to a keyword that is missing from its dictionary"))
}

impl From<Number> for Key {
    fn from(number: Number) -> Key {
        match number {
            Number::Whole(integer) => Key::Whole(integer),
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
            (Key::Whole(left), Key::Whole(other)) => left.cmp(other),
            (Key::Real(left), Key::Real(other)) => left.total_cmp(other),
            (Key::Text(left), Key::Text(other)) => left.cmp(other),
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
            Key::Whole(integer) => write!(f, "{integer}"),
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
        let reason = match first.kind {
            _ if !first.is_comparable() || first.encoding() == Encoding::Range => {
                format!("is of type [{}]", first.type_name())
            }
            Kind::Text | Kind::Completion => {
                format!("is a text field; use a field of type [keyword], such as [{name}.keyword]")
            }
            _ if first.slot == 0 => {
                "is the document id; sort by [_doc], or copy the id to a field of type [keyword]"
                    .to_owned()
            }
            kind if fields.any(|other| {
                std::mem::discriminant(&other.kind) != std::mem::discriminant(&kind)
                    || other.encoding() != first.encoding()
            }) =>
            {
                "has different types in different indexes".to_owned()
            }
            _ => return Ok(Some(first)),
        };
        Err(format!("field [{name}] cannot be sorted or aggregated because it {reason}").into())
    }

    /// Returns the document id or a text field with `fielddata`, whose terms can be grouped although it has no column.
    fn uninverted(self, name: &str) -> Option<&'a Field> {
        let mut fields = self.0.iter().filter_map(|view| view.definition.field(name));
        let is_allowed =
            |field: &Field| field.slot == 0 || field.kind == Kind::Text && field.has_fielddata;
        fields.clone().next().filter(|_| fields.all(is_allowed))
    }

    /// Like [`valued`](Self::valued), but also finds the fields that only [`groups`](Self::groups) and [`keys`](Self::keys)
    /// can read.
    pub fn groupable(self, name: &str) -> Result<Option<&'a Field>, Error> {
        self.uninverted(name)
            .map_or_else(|| self.valued(name), |field| Ok(Some(field)))
    }

    /// Splits sorted documents by part, and resolves a field in each part.
    fn by_part<'d>(
        self,
        name: &str,
        documents: &'d [Address],
    ) -> impl Iterator<Item = (Option<(&'a Field, &'a PartField)>, &'d [Address])> {
        documents
            .chunk_by(|previous, next| (previous.view, previous.part) == (next.view, next.part))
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
        self.for_each_number(name, documents, visit)
    }

    /// Like [`numbers`](Self::numbers), without a virtual call for each value.
    pub fn for_each_number(
        self,
        name: &str,
        documents: &[Address],
        mut visit: impl FnMut(Address, Key),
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
            for_each_code(
                field.map(|(_, part_field)| part_field),
                run,
                |address, code| {
                    visit(
                        address,
                        field.zip(code).map_or(Key::Missing, |((field, _), code)| {
                            Key::of_number(field, code)
                        }),
                    );
                },
            );
        }
        Ok(())
    }

    /// Returns the points of sorted documents in a field.
    pub fn points(self, name: &str, documents: &[Address]) -> Result<Vec<(Address, Point)>, Error> {
        let mut fields = self.0.iter().filter_map(|view| view.definition.field(name));
        if let Some(other) = fields.find(|field| field.encoding() != Encoding::Point) {
            return Err(other
                .rejects("a field of type [geo_point] is required")
                .into());
        }
        let mut points = Vec::new();
        for (field, run) in self.by_part(name, documents) {
            super::stop::check()?;
            for_each_code(
                field.map(|(_, part_field)| part_field),
                run,
                |address, code| {
                    points.extend(
                        code.map(|code| (address, Point::decode(tantivy::u64_to_i64(code)))),
                    );
                },
            );
        }
        Ok(points)
    }

    /// Returns the values of sorted documents in a field, sorted by document and then by value. Equal numbers are repeated.
    pub fn keys(self, name: &str, documents: &[Address]) -> Result<Vec<(Address, Key)>, Error> {
        let mut keys = Vec::with_capacity(documents.len());
        if self
            .groupable(name)?
            .is_some_and(|field| field.kind.is_numeric())
        {
            self.for_each_number(name, documents, |address, key| keys.push((address, key)))?;
        } else {
            for (key, group) in self.groups(name, documents)? {
                keys.extend(group.into_iter().map(|address| (address, key.clone())));
            }
        }
        keys.retain(|(_, key)| *key != Key::Missing);
        keys.sort();
        Ok(keys)
    }

    /// Counts sorted documents by their values in a field, in ascending order of the values. Documents without values are
    /// under [`Key::Missing`].
    pub fn counts(self, name: &str, documents: &[Address]) -> Result<Vec<(Key, u64)>, Error> {
        if self.uninverted(name).is_some() {
            return Ok(self
                .groups(name, documents)?
                .into_iter()
                .map(|(key, group)| (key, group.len() as u64))
                .collect());
        }
        self.valued(name)?;
        let mut counts = Vec::new();
        for (field, run) in self.by_part(name, documents) {
            super::stop::check()?;
            let mut codes = Vec::with_capacity(run.len());
            let missing =
                for_each_distinct_code(field.map(|(_, part_field)| part_field), run, |_, code| {
                    codes.push(code)
                });
            counts.extend((!missing.is_empty()).then_some((Key::Missing, missing.len() as u64)));
            let Some((field, part_field)) = field else {
                continue;
            };
            let (codes, numbers): (Vec<u64>, Vec<u64>) = tally(codes).into_iter().unzip();
            counts.extend(
                Key::decode(field, part_field, &codes)?
                    .into_iter()
                    .zip(numbers),
            );
            if counts.len() > MAX_GROUPS {
                merge_counts(&mut counts, Key::cmp);
                check_groups(name, counts.len())?;
            }
        }
        merge_counts(&mut counts, Key::cmp);
        Ok(counts)
    }

    /// Like [`counts`](Self::counts) without [`Key::Missing`], but keeps only the `size` most frequent values, and of equally
    /// frequent ones the lowest. Also returns the sum of all counts.
    pub fn top_counts(
        self,
        name: &str,
        documents: &[Address],
        size: usize,
    ) -> Result<(Vec<(Key, u64)>, u64), Error> {
        if self.uninverted(name).is_some()
            || self
                .valued(name)?
                .is_none_or(|field| field.kind.is_numeric())
        {
            let mut counts = self.counts(name, documents)?;
            counts.retain(|(key, _)| *key != Key::Missing);
            return Ok(keep_top_counts(counts, size));
        }

        // The keywords share one buffer, because most of them are dropped.
        let mut texts = Vec::new();
        let mut counts = Vec::new();
        for (field, run) in self.by_part(name, documents) {
            super::stop::check()?;
            let Some((part_field, keywords)) =
                field.and_then(|(_, part_field)| Some((part_field, part_field.keywords.as_ref()?)))
            else {
                continue;
            };
            let mut codes = Vec::with_capacity(run.len());
            for_each_distinct_code(Some(part_field), run, |_, code| codes.push(code));
            let (codes, numbers): (Vec<u64>, Vec<u64>) = tally(codes).into_iter().unzip();
            let mut numbers = numbers.into_iter();
            for_each_keyword(keywords, &codes, |text| {
                counts.extend(
                    numbers
                        .next()
                        .map(|count| (texts.len()..texts.len() + text.len(), count)),
                );
                texts.extend_from_slice(text);
            })?;
            if counts.len() > MAX_GROUPS {
                merge_counts(&mut counts, |left, other| {
                    texts[left.clone()].cmp(&texts[other.clone()])
                });
                check_groups(name, counts.len())?;
            }
        }
        merge_counts(&mut counts, |left, other| {
            texts[left.clone()].cmp(&texts[other.clone()])
        });
        let (top, total) = keep_top_counts(counts, size);
        let key = |text: std::ops::Range<usize>| {
            Key::Text(String::from_utf8_lossy(&texts[text]).into_owned())
        };
        Ok((
            top.into_iter()
                .map(|(text, count)| (key(text), count))
                .collect(),
            total,
        ))
    }

    /// Groups sorted documents by their values in a field. Documents without values are under [`Key::Missing`].
    pub fn groups(
        self,
        name: &str,
        documents: &[Address],
    ) -> Result<BTreeMap<Key, Vec<Address>>, Error> {
        self.groups_among(name, documents, None)
    }

    /// Like [`groups`](Self::groups), but may omit the groups whose keys are not listed.
    pub fn groups_among(
        self,
        name: &str,
        documents: &[Address],
        requested: Option<&[Key]>,
    ) -> Result<BTreeMap<Key, Vec<Address>>, Error> {
        self.groupable(name)?;
        let mut groups = BTreeMap::<Key, Vec<Address>>::new();
        let mut missing = Vec::new();
        for (field, run) in self.by_part(name, documents) {
            super::stop::check()?;
            match field {
                None => missing.extend(run),
                Some((field, part_field)) if field.slot == 0 || field.kind == Kind::Text => {
                    missing.extend(group_by_terms(part_field, run, &mut groups)?)
                }
                Some((field, part_field)) => {
                    // For few documents, the table below would cost more than it saves.
                    let keywords = part_field
                        .keywords
                        .as_ref()
                        .filter(|keywords| keywords.num_terms() <= 16 * run.len());
                    let requested = requested.zip(keywords).map(|(keys, keywords)| {
                        let ordinals = keys.iter().filter_map(|key| {
                            keywords.dictionary().term_ord(key.to_string()).transpose()
                        });
                        ordinals.collect::<Result<BTreeSet<u64>, _>>()
                    });
                    let requested = requested.transpose()?;
                    let mut found: Vec<(u64, Vec<Address>)> = Vec::new();
                    if let Some(requested) = requested {
                        // Ordinals are dense, so a table finds the group of each.
                        let mut indexes =
                            vec![u32::MAX; requested.last().map_or(0, |last| *last as usize + 1)];
                        (0..)
                            .zip(&requested)
                            .for_each(|(index, code)| indexes[*code as usize] = index);
                        found.extend(requested.into_iter().map(|code| (code, Vec::new())));
                        missing.extend(for_each_distinct_code(
                            Some(part_field),
                            run,
                            |address, code| {
                                if let Some((_, group)) = indexes
                                    .get(code as usize)
                                    .and_then(|index| found.get_mut(*index as usize))
                                {
                                    group.push(address);
                                }
                            },
                        ));
                        found.retain(|(_, group)| !group.is_empty());
                    } else {
                        let mut indexes = FnvHashMap::default();
                        missing.extend(for_each_distinct_code(
                            Some(part_field),
                            run,
                            |address, code| {
                                let index = *indexes.entry(code).or_insert_with(|| {
                                    found.push((code, Vec::new()));
                                    found.len() - 1
                                });
                                found[index].1.push(address);
                            },
                        ));
                    }
                    found.sort_unstable_by_key(|(code, _)| *code);
                    let (codes, found): (Vec<u64>, Vec<_>) = found.into_iter().unzip();
                    for (key, group) in Key::decode(field, part_field, &codes)?
                        .into_iter()
                        .zip(found)
                    {
                        groups.entry(key).or_default().extend(group);
                    }
                }
            }
            check_groups(name, groups.len())?;
        }
        groups.extend((!missing.is_empty()).then_some((Key::Missing, missing)));
        Ok(groups)
    }
}

fn check_groups(name: &str, count: usize) -> Result<(), Error> {
    if count > MAX_GROUPS {
        return Err(format!(
            "the matching documents exceed the limit of {MAX_GROUPS} distinct values in [{name}]"
        )
        .into());
    }
    Ok(())
}

/// Sorts counts by key, and adds those of equal keys. The sort takes advantage of each part's sorted run.
fn merge_counts<K>(counts: &mut Vec<(K, u64)>, compare: impl Fn(&K, &K) -> Ordering) {
    counts.sort_by(|(left, _), (other, _)| compare(left, other));
    counts.dedup_by(|(key, count), (previous, sum)| {
        let is_same = compare(key, previous).is_eq();
        *sum += if is_same { *count } else { 0 };
        is_same
    });
}

/// Keeps the `size` highest counts, and of equal ones the first. Also returns the sum of all counts.
fn keep_top_counts<K>(mut counts: Vec<(K, u64)>, size: usize) -> (Vec<(K, u64)>, u64) {
    let mut numbers = Vec::from_iter(counts.iter().map(|(_, count)| *count));
    let total = numbers.iter().sum();
    if size < numbers.len() {
        let (higher, &mut limit, _) =
            numbers.select_nth_unstable_by(size, |left, other| other.cmp(left));
        let mut ties = 0..higher.iter().filter(|count| **count == limit).count();
        counts.retain(|(_, count)| *count > limit || *count == limit && ties.next().is_some());
    }
    (counts, total)
}

/// Returns the distinct codes in ascending order, each with its frequency.
fn tally(mut codes: Vec<u64>) -> Vec<(u64, u64)> {
    let (low, high) = codes.iter().fold((u64::MAX, 0), |(low, high), code| {
        (low.min(*code), high.max(*code))
    });
    if low > high || high - low > 4 * codes.len() as u64 {
        codes.sort_unstable();
        return codes
            .chunk_by(PartialEq::eq)
            .map(|run| (run[0], run.len() as u64))
            .collect();
    }
    let mut counts = vec![0_u32; (high - low) as usize + 1];
    codes
        .iter()
        .for_each(|code| counts[(code - low) as usize] += 1);
    (low..=high)
        .zip(counts)
        .filter(|(_, count)| *count > 0)
        .map(|(code, count)| (code, count.into()))
        .collect()
}

/// Groups documents of one part by reading all postings of a field. Returns those without terms.
fn group_by_terms(
    field: &PartField,
    run: &[Address],
    groups: &mut BTreeMap<Key, Vec<Address>>,
) -> Result<Vec<Address>, Error> {
    let mut has_terms = vec![false; run.len()];
    Selector::prefix("").for_each_term(field, &mut |text, term| {
        let mut group = Vec::new();
        field.for_each_document(term, |doc| {
            if let Ok(index) = run.binary_search_by_key(&doc, |address| address.doc) {
                has_terms[index] = true;
                group.push(run[index]);
            }
        })?;
        if !group.is_empty() {
            groups
                .entry(Key::Text(text.to_owned()))
                .or_default()
                .extend(group);
        }
        Ok(())
    })?;
    Ok(run
        .iter()
        .zip(has_terms)
        .filter(|(_, has_terms)| !has_terms)
        .map(|(address, _)| *address)
        .collect())
}

/// Visits each code of each document once. Returns the documents without codes.
fn for_each_distinct_code(
    field: Option<&PartField>,
    documents: &[Address],
    mut visit: impl FnMut(Address, u64),
) -> Vec<Address> {
    let mut missing = Vec::new();
    let Some(column) = field
        .and_then(|field| field.column.as_ref())
        .filter(|column| column.get_cardinality().is_multivalue())
    else {
        for_each_code(field, documents, |address, code| match code {
            Some(code) => visit(address, code),
            None => missing.push(address),
        });
        return missing;
    };
    let mut codes = Vec::new();
    for address in documents {
        codes.extend(column.values_for_doc(address.doc));
        missing.extend(codes.is_empty().then_some(*address));
        codes.sort_unstable();
        codes.dedup();
        codes.drain(..).for_each(|code| visit(*address, code));
    }
    missing
}

fn for_each_code(
    field: Option<&PartField>,
    documents: &[Address],
    mut visit: impl FnMut(Address, Option<u64>),
) {
    let column = field.and_then(|field| field.column.as_ref());
    if let Some(column) = column.filter(|column| column.get_cardinality().is_full()) {
        // Reading in batches avoids a dynamic call for each value.
        let mut docs = [0; BATCH];
        let mut codes = [0; BATCH];
        for batch in documents.chunks(BATCH) {
            docs.iter_mut()
                .zip(batch)
                .for_each(|(doc, address)| *doc = address.doc);
            column
                .values
                .get_vals(&docs[..batch.len()], &mut codes[..batch.len()]);
            batch
                .iter()
                .zip(&codes)
                .for_each(|(address, code)| visit(*address, Some(*code)));
        }
        return;
    }
    for address in documents {
        let mut codes = column
            .into_iter()
            .flat_map(|column| column.values_for_doc(address.doc));
        visit(*address, codes.next());
        codes.for_each(|code| visit(*address, Some(code)));
    }
}
