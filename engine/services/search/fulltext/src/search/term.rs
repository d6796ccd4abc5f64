//! BM25 with Lucene's arithmetic, and term cursors.

use super::{
    View,
    cursor::{Cursor, END},
};
use crate::{
    Error,
    part::{Bits, Norms, PartField, Peaks, Totals},
};
use std::sync::Arc;
use tantivy::{
    fieldnorm::FieldNormReader,
    postings::{BlockSegmentPostings, TermInfo},
    schema::IndexRecordOption,
};

/// The number of documents in a block of postings. The last block is padded with [`END`].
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
            let (k1, b) = self.definition.fields()[slot].bm25;
            let inverse = |norm| {
                1.0 / (k1
                    * ((1.0 - b)
                        + b * FieldNormReader::id_to_fieldnorm(norm as u8) as f32 / average))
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
    /// Returns the inverse document frequency of a term that occurs in `count` documents.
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
    pub has_frequencies: bool,
}

impl Bm25<'_> {
    #[inline]
    pub fn norm(&self, doc: u32) -> u8 {
        self.norms.map_or(1, |norms| norms.reader.fieldnorm_id(doc))
    }

    /// Returns the length-normalized frequency. The score increases monotonically with it.
    #[inline]
    fn density(&self, doc: u32, frequency: f32) -> f32 {
        frequency * self.statistics.inverse[usize::from(self.norm(doc))]
    }

    #[inline]
    pub fn score(&self, doc: u32, frequency: f32) -> f32 {
        self.of_density(self.density(doc, frequency))
    }

    #[inline]
    fn of_density(&self, density: f32) -> f32 {
        self.weight - self.weight / (1.0 + density)
    }

    /// Returns the peaks of a term. They are computed on first use, and again when the average length has changed
    /// significantly.
    fn peaks(&self, norms: &Norms, term: &TermInfo, postings: &BlockSegmentPostings) -> Arc<Peaks> {
        let known = || norms.peaks.lock().expect("no panic under this lock");
        let average = self.statistics.average;
        if let Some(peaks) = known()
            .get(&term.postings_range.start)
            .filter(|peaks| (0.9..1.1).contains(&(average / peaks.average)))
        {
            return peaks.clone();
        }
        let mut postings = postings.clone();
        let mut blocks = Vec::new();
        while let Some(last) = postings.docs().last() {
            let densities = postings
                .docs()
                .iter()
                .zip(postings.freqs())
                .map(|(doc, frequency)| self.density(*doc, *frequency as f32));
            blocks.push((*last, densities.fold(0.0, f32::max)));
            postings.advance();
        }
        let peaks = Arc::new(Peaks {
            average,
            highest: blocks.iter().map(|(_, peak)| *peak).fold(0.0, f32::max),
            blocks,
        });
        known().insert(term.postings_range.start, peaks.clone());
        peaks
    }
}

/// A cursor over the documents that contain a term.
pub(super) struct TermCursor<'a> {
    blocks: BlockSegmentPostings,
    /// The offset in the current block.
    at: usize,
    bm25: Bm25<'a>,
    /// The block maxima, present only for a term that fills at least one block.
    peaks: Option<Arc<Peaks>>,
    /// The factor by which a density can exceed its recorded peak.
    stretch: f32,
    /// The index of a block at or before the current one.
    block: usize,
    /// Documents up to this density may be skipped.
    floor: f32,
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
        let is_worth_it = bm25.weight > 0.0 && term.doc_freq as usize >= BLOCK;
        let peaks = bm25
            .norms
            .filter(|_| is_worth_it)
            .map(|norms| bm25.peaks(norms, term, &blocks));
        // A higher average length raises densities by at most the ratio of the averages. The constant covers rounding.
        let stretch = peaks.as_ref().map_or(1.0, |peaks| {
            (bm25.statistics.average / peaks.average).max(1.0) + 1e-5
        });
        Ok(Box::new(TermCursor {
            blocks,
            at: 0,
            bm25,
            peaks,
            stretch,
            block: 0,
            floor: 0.0,
        }))
    }

    /// Moves to the first document at or after `target` that may exceed the threshold.
    fn seek_strong(&mut self, mut target: u32) -> u32 {
        loop {
            if let Some(peaks) = &self.peaks {
                while let Some((last, peak)) = peaks.blocks.get(self.block)
                    && (*last < target || peak * self.stretch <= self.floor)
                {
                    target = target.max(last + 1);
                    self.block += 1;
                }
            }
            if self.step_to(target) == END {
                return END;
            }
            let docs = &self.blocks.docs()[self.at..];
            let frequencies = &self.blocks.freqs()[self.at..];
            match docs.iter().zip(frequencies).position(|(doc, frequency)| {
                self.bm25.density(*doc, *frequency as f32) > self.floor
            }) {
                Some(ahead) => {
                    self.at += ahead;
                    return docs[ahead];
                }
                None => target = docs[docs.len() - 1] + 1,
            }
        }
    }

    /// Moves to the first document at or after `target`, which must be past the current one.
    #[inline]
    fn step_to(&mut self, target: u32) -> u32 {
        self.at = match self.at + 1 {
            next if next < BLOCK && self.blocks.doc(next) >= target => next,
            _ => self.blocks.seek(target),
        };
        self.doc()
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
        match self.doc() {
            doc if doc >= target => doc,
            _ if self.floor > 0.0 => self.seek_strong(target),
            _ => self.step_to(target),
        }
    }

    fn score(&mut self) -> f32 {
        let frequency = self.frequency();
        self.bm25.score(self.doc(), frequency)
    }

    fn bound(&self) -> f32 {
        match &self.peaks {
            Some(peaks) => self.bm25.of_density(peaks.highest * self.stretch),
            None if self.bm25.has_frequencies => self.bm25.weight,
            // All documents with a keyword have the same score.
            None => self.bm25.score(0, 1.0),
        }
    }

    fn cost(&self) -> u64 {
        self.blocks.doc_freq().into()
    }

    fn raise(&mut self, floor: f32) {
        if self.bm25.weight > 0.0 && self.bm25.norms.is_some() {
            let share = (floor / self.bm25.weight).clamp(0.0, 1.0) - 1e-5;
            self.floor = share / (1.0 - share);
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

/// A cursor over the documents that contain any of several terms, whose frequencies are summed.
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
