//! The dense vectors of a part.
//!
//! Each vector is stored exactly, and as one byte per dimension with the error of that rounding. The rounded vectors stay
//! in memory. A vector's bytes do not depend on the other vectors in its part, so merges do not change results.

use super::Bits;
use crate::{Error, ErrorKind, definition::length};
use std::collections::BTreeMap;
use tantivy::{
    HasLen,
    directory::{FileSlice, OwnedBytes},
};

/// The size of a field's header: its slot, dimensions and number of vectors.
const HEADER_BYTES: usize = 12;
const ENTRY_BYTES: usize = 16;

/// The description of one rounded vector.
#[derive(Clone, Copy)]
pub(crate) struct Entry {
    pub doc: u32,
    /// The value of a code of 1.
    pub scale: f32,
    /// The distance between the vector and its rounding.
    pub error: f32,
    pub length: f32,
}

/// Rounds a vector to integers of at most `limit`. Returns them, their scale and the rounding error.
pub(crate) fn quantize(vector: &[f32], limit: f32) -> (Vec<i16>, f32, f32) {
    let scale = vector
        .iter()
        .fold(f32::MIN_POSITIVE * limit, |max, number| {
            max.max(number.abs())
        })
        / limit;
    let codes: Vec<i16> = vector
        .iter()
        .map(|number| (number / scale + 0.5_f32.copysign(*number)) as i16)
        .collect();
    let errors = vector
        .iter()
        .zip(&codes)
        .map(|(number, code)| f64::from(*number) - f64::from(*code) * f64::from(scale));
    let error = errors.map(|error| error * error).sum::<f64>().sqrt() as f32;
    (codes, scale, error)
}

fn words(bytes: &[u8]) -> impl Iterator<Item = u32> {
    bytes
        .as_chunks()
        .0
        .iter()
        .map(|word| u32::from_le_bytes(*word))
}

/// The vectors of one field in a part, in document order.
pub(crate) struct Vectors {
    pub dimensions: usize,
    pub entries: Vec<Entry>,
    /// The rounded vectors, as signed bytes.
    pub codes: OwnedBytes,
    exact: FileSlice,
}

impl Vectors {
    /// Reads the vectors of all fields, by slot.
    pub fn open(mut section: FileSlice) -> Result<BTreeMap<usize, Vectors>, Error> {
        let mut fields = BTreeMap::new();
        while !section.is_empty() {
            let mut take = |bytes: usize| {
                if bytes > section.len() {
                    return Err(
                        ErrorKind::Storage.because("the vectors of an index part are truncated")
                    );
                }
                let slice = section.slice_to(bytes);
                section = section.slice_from(bytes);
                Ok(slice)
            };
            let header: Vec<usize> = words(&take(HEADER_BYTES)?.read_bytes()?)
                .map(|word| word as usize)
                .collect();
            let slot = header[0];
            let dimensions = header[1];
            let count = header[2];
            let numbers: Vec<u32> = words(&take(count * ENTRY_BYTES)?.read_bytes()?).collect();
            let entries = numbers
                .as_chunks()
                .0
                .iter()
                .map(|&[doc, scale, error, length]| Entry {
                    doc,
                    scale: f32::from_bits(scale),
                    error: f32::from_bits(error),
                    length: f32::from_bits(length),
                });
            let codes = take(count * dimensions)?.read_bytes()?;
            let exact = take(count * dimensions * size_of::<f32>())?;
            fields.insert(
                slot,
                Vectors {
                    dimensions,
                    entries: entries.collect(),
                    codes,
                    exact,
                },
            );
        }
        Ok(fields)
    }

    /// Returns the exact vector of a document.
    pub fn of(&self, doc: u32) -> Result<Option<Vec<f32>>, Error> {
        let Ok(row) = self.entries.binary_search_by_key(&doc, |entry| entry.doc) else {
            return Ok(None);
        };
        let bytes = self.dimensions * size_of::<f32>();
        Ok(Some(
            words(
                &self
                    .exact
                    .read_bytes_slice(row * bytes..(row + 1) * bytes)?,
            )
            .map(f32::from_bits)
            .collect(),
        ))
    }
}

/// Builds the section that [`Vectors::open`] reads.
#[derive(Default)]
pub(super) struct VectorsWriter(BTreeMap<usize, FieldWriter>);

#[derive(Default)]
struct FieldWriter {
    entries: Vec<Entry>,
    codes: Vec<u8>,
    exact: Vec<u8>,
}

impl VectorsWriter {
    pub fn add(&mut self, slot: usize, doc: u32, vector: &[f32]) {
        let (codes, scale, error) = quantize(vector, i8::MAX.into());
        let field = self.0.entry(slot).or_default();
        field.entries.push(Entry {
            doc,
            scale,
            error,
            length: length(vector) as f32,
        });
        field.codes.extend(codes.iter().map(|code| *code as u8));
        field
            .exact
            .extend(vector.iter().flat_map(|number| number.to_le_bytes()));
    }

    /// Adds the vectors of a part, whose first remaining document gets the number `first`.
    pub fn add_part(
        &mut self,
        fields: &BTreeMap<usize, Vectors>,
        dropped: &Bits,
        first: u32,
    ) -> Result<(), Error> {
        for (slot, vectors) in fields {
            let exact = vectors.exact.read_bytes()?;
            let rows = vectors
                .codes
                .chunks(vectors.dimensions)
                .zip(exact.chunks(vectors.dimensions * size_of::<f32>()));
            let mut gaps = dropped.iter().peekable();
            let mut skipped = 0;
            for (entry, (codes, exact)) in vectors
                .entries
                .iter()
                .zip(rows)
                .filter(|(entry, _)| !dropped.has(entry.doc))
            {
                while gaps.next_if(|gap| *gap < entry.doc).is_some() {
                    skipped += 1;
                }
                let field = self.0.entry(*slot).or_default();
                field.entries.push(Entry {
                    doc: first + entry.doc - skipped,
                    ..*entry
                });
                field.codes.extend_from_slice(codes);
                field.exact.extend_from_slice(exact);
            }
        }
        Ok(())
    }

    pub fn finish(self) -> FileSlice {
        let mut section = Vec::new();
        for (
            slot,
            FieldWriter {
                entries,
                codes,
                exact,
            },
        ) in self.0
        {
            let header =
                [slot, codes.len() / entries.len(), entries.len()].map(|number| number as u32);
            let numbers = entries.iter().flat_map(|entry| {
                [
                    entry.doc,
                    entry.scale.to_bits(),
                    entry.error.to_bits(),
                    entry.length.to_bits(),
                ]
            });
            section.reserve_exact(
                HEADER_BYTES + entries.len() * ENTRY_BYTES + codes.len() + exact.len(),
            );
            section.extend(header.into_iter().chain(numbers).flat_map(u32::to_le_bytes));
            section.extend(codes);
            section.extend(exact);
        }
        section.into()
    }
}
