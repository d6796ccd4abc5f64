//! BM25 in Lucene's arithmetic, and the cursors of terms.

use super::{
    View,
    cursor::{Cursor, END},
};
use crate::{
    Error,
    part::{Bits, Norms, PartField, Totals},
};
use tantivy::{
    fieldnorm::FieldNormReader,
    postings::{BlockSegmentPostings, TermInfo},
    schema::IndexRecordOption,
};

pub(super) const K1: f32 = 1.2;
pub(super) const B: f32 = 0.75;
/// The number of documents in a block of postings. The last block is filled up with [`END`].
const BLOCK: usize = 128;

/// The statistics of a field in one version.
pub(super) struct Statistics {
    /// The number of documents with the field.
    pub documents: u64,
    pub average: f32,
    /// `1 / (k1 * (1 - b + b * length / average))` for each rounded length.
    inverse: [f32; 256],
}

impl View {
    pub(super) fn statistics(&self, slot: usize) -> &Statistics {
        self.statistics[slot].get_or_init(|| {
            let sum = |of: fn(&Totals) -> u64| {
                self.parts
                    .iter()
                    .filter_map(|(_, live)| live.totals.get(slot))
                    .map(of)
                    .sum::<u64>()
                    .max(1)
            };
            let documents = sum(|totals| totals.documents);
            let average = (sum(|totals| totals.terms) as f64 / documents as f64) as f32;
            let inverse = |norm| {
                1.0 / (K1
                    * ((1.0 - B)
                        + B * FieldNormReader::id_to_fieldnorm(norm as u8) as f32 / average))
            };
            Box::new(Statistics {
                documents,
                average,
                inverse: std::array::from_fn(inverse),
            })
        })
    }
}

impl Statistics {
    /// The weight of a term that is in so many documents.
    pub fn idf(&self, count: u64) -> f32 {
        (1.0 + (self.documents.saturating_sub(count) as f64 + 0.5) / (count as f64 + 0.5)).ln()
            as f32
    }
}

/// Scores frequencies in one field of one part.
#[derive(Clone, Copy)]
pub(super) struct Bm25<'a> {
    /// The boost times the idf.
    pub weight: f32,
    pub statistics: &'a Statistics,
    pub norms: Option<&'a Norms>,
}

impl Bm25<'_> {
    #[inline]
    pub fn norm(&self, doc: u32) -> u8 {
        self.norms.map_or(1, |norms| norms.reader.fieldnorm_id(doc))
    }

    /// The score rises with this.
    #[inline]
    fn density(&self, doc: u32, frequency: f32) -> f32 {
        frequency * self.statistics.inverse[usize::from(self.norm(doc))]
    }

    #[inline]
    pub fn score(&self, doc: u32, frequency: f32) -> f32 {
        self.weight - self.weight / (1.0 + self.density(doc, frequency))
    }
}

/// The documents with a term.
pub(super) struct TermCursor<'a> {
    blocks: BlockSegmentPostings,
    /// The place in the block.
    at: usize,
    bm25: Bm25<'a>,
    /// The floor as a share of the weight. Nothing is skipped unless it is positive.
    floor: f32,
    /// The density at that floor.
    least_density: f32,
}

impl<'a> TermCursor<'a> {
    pub fn new(
        field: &PartField,
        term: &TermInfo,
        bm25: Bm25<'a>,
    ) -> Result<Box<TermCursor<'a>>, Error> {
        let read = if bm25.weight > 0.0 {
            IndexRecordOption::WithFreqs
        } else {
            IndexRecordOption::Basic
        };
        let blocks = field
            .postings()
            .read_block_postings_from_terminfo(term, read)?;
        Ok(Box::new(TermCursor {
            blocks,
            at: 0,
            bm25,
            floor: 0.0,
            least_density: 0.0,
        }))
    }

    /// Moves on to a document that may pass the floor.
    #[inline]
    fn settle(&mut self) -> u32 {
        if let Some(norms) = self.bm25.norms.filter(|_| self.floor > 0.0) {
            self.skip_weak(norms);
        }
        self.doc()
    }

    fn skip_weak(&mut self, norms: &Norms) {
        // A block's best score is known for the part's average length. A longer average raises scores by at most their ratio.
        let stretch = (self.bm25.statistics.average / norms.average).max(1.0);
        loop {
            let length = self.blocks.block_len();
            if length < BLOCK
                || self.blocks.block_max_score(&norms.reader, &norms.unit) * stretch > self.floor
            {
                let mut rest = self.blocks.docs()[self.at..]
                    .iter()
                    .zip(&self.blocks.freqs()[self.at..]);
                let strong = rest.position(|(doc, frequency)| {
                    self.bm25.density(*doc, *frequency as f32) > self.least_density
                });
                self.at = strong.map_or(length, |ahead| self.at + ahead);
                if self.at < BLOCK {
                    return;
                }
            }
            self.next_block();
        }
    }

    fn next_block(&mut self) {
        self.blocks.advance();
        self.at = 0;
    }
}

impl Cursor for TermCursor<'_> {
    #[inline]
    fn doc(&self) -> u32 {
        self.blocks.doc(self.at)
    }

    fn seek(&mut self, target: u32) -> u32 {
        if self.doc() >= target {
            return self.doc();
        }
        self.at = match self.at + 1 {
            next if next < BLOCK && self.blocks.doc(next) >= target => next,
            _ => self.blocks.seek(target),
        };
        self.settle()
    }

    fn advance(&mut self) -> u32 {
        self.at += 1;
        if self.at == BLOCK {
            self.next_block();
        }
        self.settle()
    }

    fn score(&mut self) -> f32 {
        let frequency = self.frequency();
        self.bm25.score(self.doc(), frequency)
    }

    fn bound(&self) -> f32 {
        // All documents with a keyword have the same score.
        self.bm25
            .norms
            .map_or_else(|| self.bm25.score(0, 1.0), |_| self.bm25.weight)
    }

    fn cost(&self) -> u64 {
        self.blocks.doc_freq().into()
    }

    fn raise(&mut self, floor: f32) {
        if self.bm25.weight > 0.0 {
            self.floor = (floor / self.bm25.weight).min(1.0) - 1e-5;
            self.least_density = self.floor / (1.0 - self.floor);
        }
    }

    fn frequency(&mut self) -> f32 {
        self.blocks.freq(self.at) as f32
    }

    fn drain(&mut self, found: &mut Bits) {
        while self.doc() != END {
            self.blocks.docs()[self.at..]
                .iter()
                .for_each(|doc| found.insert(*doc));
            self.next_block();
        }
    }
}

/// The documents with any of some terms, whose frequencies are added.
pub(super) struct SynonymCursor<'a>(pub Vec<TermCursor<'a>>, pub Bm25<'a>);

impl Cursor for SynonymCursor<'_> {
    fn doc(&self) -> u32 {
        self.0.iter().map(Cursor::doc).min().unwrap_or(END)
    }

    fn seek(&mut self, target: u32) -> u32 {
        self.0
            .iter_mut()
            .map(|term| term.seek(target))
            .min()
            .unwrap_or(END)
    }

    fn score(&mut self) -> f32 {
        let frequency = self.frequency();
        self.1.score(self.doc(), frequency)
    }

    fn bound(&self) -> f32 {
        self.1.weight
    }

    fn cost(&self) -> u64 {
        self.0.iter().map(Cursor::cost).sum()
    }

    fn frequency(&mut self) -> f32 {
        let doc = self.doc();
        self.0
            .iter_mut()
            .filter(|term| term.doc() == doc)
            .map(Cursor::frequency)
            .sum()
    }
}
