//! Phrase matching. With slop, words may move and swap as in Lucene, and a match scores less the further they have
//! moved.

use super::{
    cursor::{Cursor, END},
    term::Bm25,
};
use crate::{
    Error,
    part::{Bits, PartField},
};
use holdfast_lucene::Phrase;
use tantivy::{
    DocSet,
    postings::{Postings, SegmentPostings, TermInfo},
    schema::IndexRecordOption,
};

/// A word of a phrase within one text.
pub(super) struct Word {
    /// The word's positions in the text, in ascending order.
    pub positions: Vec<u32>,
    at: usize,
    /// The word's position in the phrase.
    offset: u32,
    /// The next word with the same term. The two must not match the same position.
    duplicate: Option<usize>,
}

impl Word {
    pub fn position(&self) -> u32 {
        self.positions[self.at]
    }

    /// Returns the position at which the phrase would begin.
    fn begin(&self) -> i64 {
        i64::from(self.position()) - i64::from(self.offset)
    }
}

/// Finds a phrase among the positions of its words.
pub(super) struct Matcher {
    pub words: Vec<Word>,
    slop: i64,
}

impl Matcher {
    pub fn new(phrase: &Phrase) -> Matcher {
        let slots = &phrase.slots;
        let words = slots.iter().enumerate().map(|(index, (offset, terms))| {
            let is_duplicate = |other: &usize| {
                slots[*other].0 != *offset
                    && slots[*other].1.iter().any(|term| terms.contains(term))
            };
            Word {
                positions: Vec::new(),
                at: 0,
                offset: *offset,
                duplicate: (index + 1..slots.len()).find(is_duplicate),
            }
        });
        Matcher {
            words: words.collect(),
            slop: phrase.slop.into(),
        }
    }

    /// Calls `found` for each match, with the words at their matched positions and the distance that they moved. Always
    /// returns `None`.
    pub fn for_each_match(&mut self, mut found: impl FnMut(&[Word], i64)) -> Option<()> {
        for word in &mut self.words {
            word.at = word.positions.first().map(|_| 0)?;
        }
        if self.slop == 0 {
            return self.for_each_exact(found);
        }
        (0..self.words.len()).try_for_each(|word| self.advance_duplicates(word))?;
        loop {
            // Advance the earliest word up to the second earliest. This gives the closest match while the other words
            // stay fixed.
            let last = (0..self.words.len()).min_by_key(|word| self.words[*word].begin())?;
            let others = self
                .words
                .iter()
                .enumerate()
                .filter(|(word, _)| *word != last)
                .map(|(_, word)| word.begin());
            let second = others.clone().min()?;
            let first = others.max()?;
            let occupied = self.words[last]
                .duplicate
                .map(|duplicate| self.words[duplicate].position());
            let word = &mut self.words[last];
            let is_behind = |next: &&u32| {
                i64::from(**next) - i64::from(word.offset) <= second && Some(**next) != occupied
            };
            word.at += word.positions[word.at + 1..]
                .iter()
                .take_while(is_behind)
                .count();
            let distance = first - word.begin();
            if distance <= self.slop {
                found(&self.words, distance);
            }
            let word = &mut self.words[last];
            word.at = Some(word.at + 1).filter(|next| *next < word.positions.len())?;
            self.advance_duplicates(last)?;
        }
    }

    /// Advances the later repeats of a word past its position.
    fn advance_duplicates(&mut self, mut word: usize) -> Option<()> {
        while let Some(duplicate) = self.words[word].duplicate {
            let occupied = self.words[word].position();
            let next = &mut self.words[duplicate];
            next.at += next.positions[next.at..]
                .iter()
                .position(|position| *position > occupied)?;
            word = duplicate;
        }
        Some(())
    }

    fn for_each_exact(&mut self, mut found: impl FnMut(&[Word], i64)) -> Option<()> {
        let mut begin = self.words[0].begin();
        loop {
            let tried = begin;
            for word in &mut self.words {
                let target = begin + i64::from(word.offset);
                word.at += word.positions[word.at..]
                    .iter()
                    .position(|position| i64::from(*position) >= target)?;
                begin = word.begin();
            }
            if begin == tried {
                found(&self.words, 0);
                begin += 1;
            }
        }
    }
}

/// The occurrences of the terms of one word.
enum Source {
    One(SegmentPostings),
    /// Documents and positions, in descending order.
    Many(Vec<(u32, u32)>),
}

impl Source {
    #[inline]
    fn seek(&mut self, target: u32) -> u32 {
        match self {
            Source::One(postings) if postings.doc() >= target => postings.doc(),
            Source::One(postings) => postings.seek(target),
            Source::Many(all) => {
                while all.pop_if(|(doc, _)| *doc < target).is_some() {}
                all.last().map_or(END, |(doc, _)| *doc)
            }
        }
    }

    /// Collects the occurrences of several terms in the `candidates` documents.
    fn from_terms(
        field: &PartField,
        terms: &[TermInfo],
        candidates: &Bits,
    ) -> Result<Source, Error> {
        let mut all = Vec::new();
        let mut positions = Vec::new();
        for term in terms {
            let mut postings = with_positions(field, term)?;
            while let Some(doc) = candidates.from(postings.doc()) {
                if postings.seek(doc) == doc {
                    postings.positions(&mut positions);
                    all.extend(positions.iter().map(|position| (doc, *position)));
                    postings.advance();
                }
            }
        }
        all.sort_unstable_by(|left, other| other.cmp(left));
        all.dedup();
        Ok(Source::Many(all))
    }
}

fn with_positions(field: &PartField, term: &TermInfo) -> Result<SegmentPostings, Error> {
    Ok(field
        .postings()
        .read_postings_from_terminfo(term, IndexRecordOption::WithFreqsAndPositions)?)
}

pub(super) struct PhraseCursor<'a> {
    /// The sources, rarest first, each with the index of its word.
    sources: Vec<(usize, Source)>,
    matcher: Matcher,
    bm25: Bm25<'a>,
    cost: u64,
    floor: f32,
    doc: u32,
    frequency: f32,
}

impl<'a> PhraseCursor<'a> {
    /// Creates a cursor. `terms` holds the terms of each word, and `documents` is the size of the part.
    pub fn new(
        field: &PartField,
        documents: u32,
        phrase: &Phrase,
        terms: &[Vec<TermInfo>],
        bm25: Bm25<'a>,
    ) -> Result<Self, Error> {
        let cost = |word: &usize| {
            terms[*word]
                .iter()
                .map(|term| u64::from(term.doc_freq))
                .sum::<u64>()
        };
        let mut order: Vec<usize> = (0..terms.len()).collect();
        order.sort_by_key(cost);
        let mut sources = Vec::with_capacity(order.len());
        for word in &order {
            if let [term] = &terms[*word][..] {
                sources.push((*word, Source::One(with_positions(field, term)?)));
                continue;
            }
            let mut candidates = Bits::below(documents);
            terms[order[0]]
                .iter()
                .try_for_each(|term| field.for_each_document(term, |doc| candidates.insert(doc)))?;
            sources.push((
                *word,
                Source::from_terms(field, &terms[*word], &candidates)?,
            ));
        }
        let mut cursor = PhraseCursor {
            sources,
            matcher: Matcher::new(phrase),
            bm25,
            cost: cost(&order[0]),
            floor: -1.0,
            doc: 0,
            frequency: 0.0,
        };
        cursor.settle();
        Ok(cursor)
    }

    fn settle(&mut self) {
        loop {
            let doc = self.sources[0].1.seek(self.doc);
            let ahead = self.sources[1..]
                .iter_mut()
                .take_while(|_| doc != END)
                .map(|(_, source)| source.seek(doc))
                .find(|ahead| *ahead != doc);
            self.doc = ahead.unwrap_or(doc);
            match ahead {
                _ if self.doc == END => return,
                None if self.is_match() => return,
                None => self.doc += 1,
                Some(_) => {}
            }
        }
    }

    fn is_match(&mut self) -> bool {
        // An exact phrase cannot be more frequent than its rarest word.
        if let (0, Source::One(rarest)) = (self.matcher.slop, &self.sources[0].1)
            && self.bm25.score(self.doc, rarest.term_freq() as f32) <= self.floor
        {
            return false;
        }
        for (word, source) in &mut self.sources {
            let positions = &mut self.matcher.words[*word].positions;
            match source {
                Source::One(postings) => postings.positions(positions),
                Source::Many(all) => {
                    *positions = all
                        .iter()
                        .rev()
                        .take_while(|(doc, _)| *doc == self.doc)
                        .map(|(_, at)| *at)
                        .collect()
                }
            }
        }
        self.frequency = 0.0;
        self.matcher
            .for_each_match(|_, distance| self.frequency += 1.0 / (1.0 + distance as f32));
        self.frequency > 0.0
    }
}

impl Cursor for PhraseCursor<'_> {
    fn doc(&self) -> u32 {
        self.doc
    }

    fn seek(&mut self, target: u32) -> u32 {
        if target > self.doc {
            self.doc = target;
            self.settle();
        }
        self.doc
    }

    fn score(&mut self) -> f32 {
        self.bm25.score(self.doc, self.frequency)
    }

    fn bound(&self) -> f32 {
        self.bm25.weight
    }

    fn cost(&self) -> u64 {
        self.cost
    }

    fn raise(&mut self, floor: f32) {
        self.floor = floor;
    }

    fn frequency(&mut self) -> f32 {
        self.frequency
    }
}
