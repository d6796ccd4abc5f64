//! Finds the exact nearest neighbours of a vector.
//!
//! A scan of the rounded vectors bounds each similarity from both sides. Only the vectors whose upper bound reaches the
//! k-th best lower bound are read and compared exactly.

use super::{Address, Matching, Search};
use crate::{
    Error, Field,
    definition::{Similarity, length},
    part::{Entry, quantize},
};
use std::{
    cmp::{Ordering, Reverse},
    collections::{BTreeSet, BinaryHeap},
};
use wide::{i16x8, i32x4};

/// The largest code of a query. With 4,096 dimensions, a sum of products still fits in 32 bits.
const MAX_QUERY_CODE: f32 = 4095.0;
/// A relative error above those of the 32-bit numbers in an [`Entry`].
const ROUNDING: f64 = 1e-6;

/// A number that increases with similarity.
#[derive(Clone, Copy, PartialEq)]
struct Nearness(f64);

impl Eq for Nearness {}

impl Ord for Nearness {
    fn cmp(&self, other: &Nearness) -> Ordering {
        self.0.total_cmp(&other.0)
    }
}

impl PartialOrd for Nearness {
    fn partial_cmp(&self, other: &Nearness) -> Option<Ordering> {
        Some(self.cmp(other))
    }
}

/// The codes of a query, arranged for SIMD. A pair of lanes has the even and the odd ones of 16 dimensions.
struct Codes {
    lanes: Vec<[i16x8; 2]>,
    rest: Vec<i16>,
}

impl Codes {
    fn new(codes: &[i16]) -> Codes {
        let (chunks, rest) = codes.as_chunks::<16>();
        let split = |chunk: &[i16; 16]| {
            [0, 1].map(|odd| i16x8::new(std::array::from_fn(|lane| chunk[2 * lane + odd])))
        };
        Codes {
            lanes: chunks.iter().map(split).collect(),
            rest: rest.to_vec(),
        }
    }

    /// Computes the inner product with signed bytes.
    fn product(&self, bytes: &[u8]) -> i32 {
        let (chunks, rest) = bytes.as_chunks::<16>();
        let mut sums = i32x4::ZERO;
        for ([even, odd], chunk) in self.lanes.iter().zip(chunks) {
            let pairs = i16x8::new(std::array::from_fn(|lane| {
                i16::from_le_bytes([chunk[2 * lane], chunk[2 * lane + 1]])
            }));
            sums += ((pairs << 8_i32) >> 8_i32).dot(*even) + (pairs >> 8_i32).dot(*odd);
        }
        let rest = self
            .rest
            .iter()
            .zip(rest)
            .map(|(left, other)| i32::from(*left) * i32::from(*other as i8));
        sums.reduce_add() + rest.sum::<i32>()
    }
}

/// The vector of a query.
struct Target<'a> {
    similarity: Similarity,
    exact: &'a [f32],
    length: f64,
    codes: Codes,
    scale: f64,
    error: f64,
}

impl Target<'_> {
    /// Returns the lower and upper bound of the nearness of a rounded vector, by the Cauchy-Schwarz inequality.
    fn bounds(&self, entry: &Entry, codes: &[u8]) -> (f64, f64) {
        let error = f64::from(entry.error);
        let length = f64::from(entry.length);
        let estimate = f64::from(self.codes.product(codes)) * self.scale * f64::from(entry.scale);
        let margin = self.length * (error + ROUNDING * length) + self.error * (length + error);
        let (estimate, margin) = match self.similarity {
            Similarity::Cosine => (
                estimate / (self.length * length),
                margin / (self.length * length),
            ),
            Similarity::DotProduct | Similarity::InnerProduct => (estimate, margin),
            Similarity::Euclidean => {
                let squares = self.length * self.length + length * length;
                (2.0 * estimate - squares, 2.0 * margin + ROUNDING * squares)
            }
        };
        (estimate - margin, estimate + margin)
    }

    fn nearness(&self, vector: &[f32]) -> Nearness {
        let pairs = self
            .exact
            .iter()
            .zip(vector)
            .map(|(left, other)| (f64::from(*left), f64::from(*other)));
        let product = || pairs.clone().map(|(left, other)| left * other).sum::<f64>();
        let nearness = match self.similarity {
            Similarity::Cosine => product() / (self.length * length(vector)),
            Similarity::DotProduct | Similarity::InnerProduct => product(),
            Similarity::Euclidean => -pairs
                .clone()
                .map(|(left, other)| (left - other).powi(2))
                .sum::<f64>(),
        };
        // Adding 0 normalizes -0 to 0.
        Nearness(nearness + 0.0)
    }

    /// Returns Elasticsearch's score.
    fn score(&self, Nearness(nearness): Nearness) -> f32 {
        let score = match self.similarity {
            Similarity::Cosine | Similarity::DotProduct => ((1.0 + nearness) / 2.0).max(0.0),
            Similarity::InnerProduct if nearness >= 0.0 => 1.0 + nearness,
            Similarity::InnerProduct | Similarity::Euclidean => 1.0 / (1.0 - nearness),
        };
        score as f32
    }
}

impl Matching<'_> {
    /// Finds the `k` matching documents with the nearest vectors in a field, nearest first. Ties are in write order. For
    /// a field in nested objects, a hit is the nearest object of its document.
    ///
    /// The search must have one view, and `vector` must be [valid](Field::vector) for the field. `threshold` is the
    /// minimum similarity, or for `l2_norm` the maximum distance.
    pub fn nearest(
        self,
        field: &Field,
        vector: &[f32],
        k: usize,
        threshold: Option<f64>,
    ) -> Result<Vec<(Address, f32)>, Error> {
        let (codes, scale, error) = quantize(vector, MAX_QUERY_CODE);
        let similarity = field.vector.similarity;
        let target = Target {
            similarity,
            exact: vector,
            length: length(vector),
            codes: Codes::new(&codes),
            scale: scale.into(),
            error: error.into(),
        };
        let minimum = match (threshold, similarity) {
            (None, _) => f64::NEG_INFINITY,
            (Some(distance), Similarity::Euclidean) => -distance * distance.abs(),
            (Some(minimum), _) => minimum,
        };

        let mut exact = Vec::new();
        for address in self.candidates(field, &target, k, minimum)? {
            super::stop::check()?;
            let nearness = self
                .search
                .vector(field, address)?
                .map(|vector| target.nearness(&vector));
            exact.extend(
                nearness
                    .filter(|nearness| nearness.0 >= minimum)
                    .map(|nearness| (Reverse(nearness), address)),
            );
        }
        exact.sort_unstable();
        let mut documents = BTreeSet::new();
        let best = exact
            .into_iter()
            .filter(|(_, address)| documents.insert(self.search.enclosing(*address, None)));
        Ok(best
            .take(k)
            .map(|(Reverse(nearness), address)| (address, target.score(nearness)))
            .collect())
    }

    /// Returns the vectors that may be among the `k` nearest.
    fn candidates(
        self,
        field: &Field,
        target: &Target<'_>,
        k: usize,
        mut floor: f64,
    ) -> Result<Vec<Address>, Error> {
        // The highest lower bounds, at most one for each document.
        let mut lower_bounds = BinaryHeap::new();
        let mut candidates = Vec::new();
        self.for_each_set(|first, allowed| {
            let part = self.search.part(first);
            let Some(vectors) = part.vectors.get(&field.slot) else {
                return;
            };
            let mut counted = None;
            for (entry, codes) in vectors
                .entries
                .iter()
                .zip(vectors.codes.chunks_exact(vectors.dimensions))
            {
                let root = if field.level.is_some() {
                    part.enclosing(entry.doc, None)
                } else {
                    entry.doc
                };
                if !allowed.has(root) {
                    continue;
                }
                let (lower, upper) = target.bounds(entry, codes);
                if upper < floor {
                    continue;
                }

                candidates.push((
                    Address {
                        doc: entry.doc,
                        ..first
                    },
                    upper,
                ));
                if lower > floor && counted.replace(root) != Some(root) {
                    lower_bounds.push(Reverse(Nearness(lower)));
                    if lower_bounds.len() > k {
                        lower_bounds.pop();
                    }
                    if let Some(Reverse(Nearness(lowest))) =
                        lower_bounds.peek().filter(|_| lower_bounds.len() == k)
                    {
                        floor = *lowest;
                    }
                }
            }
        })?;
        Ok(candidates
            .into_iter()
            .filter(|(_, upper)| *upper >= floor)
            .map(|(address, _)| address)
            .collect())
    }
}

impl Search<'_> {
    /// Returns the vector of the document at an address, in a field of its view.
    pub fn vector(self, field: &Field, address: Address) -> Result<Option<Vec<f32>>, Error> {
        self.part(address)
            .vectors
            .get(&field.slot)
            .map_or(Ok(None), |vectors| vectors.of(address.doc))
    }
}
