//! Spelling correction and autocompletion, based on the terms in an index version.

use super::{View, selector::Selector};
use crate::{Document, Error, Field, definition::completion_key};
use holdfast_lucene::{Analysis, Fuzziness, Fuzzy};
use levenshtein_automata::LevenshteinAutomatonBuilder;
use std::{cmp::Reverse, collections::BTreeMap, ops::Range};

/// The number of documents sampled to find the surface forms of a term.
const SAMPLES: usize = 4;
/// The number of similar terms whose spellings are compared with a word.
const CANDIDATES: usize = 10;
/// The maximum number of words corrected in a text.
const MAX_WORDS: usize = 32;

/// A term that is similar to another.
#[derive(Clone, Debug, PartialEq)]
pub struct Similar {
    /// The term.
    pub term: String,
    /// The similarity, between 0 and 1.
    pub score: f32,
    /// The number of documents that contain the term.
    pub documents: u64,
}

/// A value of a completion field.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Completion {
    /// The text as it was written.
    pub text: String,
    /// The weight.
    pub weight: u32,
    /// The document that contains the value.
    pub document: Document,
}

impl View {
    /// Returns the terms of a field within an edit distance, ordered by similarity and then by frequency.
    pub fn similar(&self, field: &Field, fuzzy: &Fuzzy) -> Result<Vec<Similar>, Error> {
        let counted = self.counted(
            field.slot,
            &Selector::near(fuzzy, LevenshteinAutomatonBuilder::build_dfa)?,
        )?;
        let similar = counted.into_iter().map(|(term, documents)| {
            let shorter = term.chars().count().min(fuzzy.text.chars().count()).max(1);
            Similar {
                score: (1.0 - strsim::osa_distance(&term, &fuzzy.text) as f32 / shorter as f32)
                    .max(0.0),
                term,
                documents,
            }
        });
        let mut similar: Vec<Similar> = similar.collect();
        similar.sort_by_key(|term| Reverse((term.score.to_bits(), term.documents)));
        Ok(similar)
    }

    /// Returns the lowercased surface forms of a term in its oldest documents. For a stem, these are whole words.
    fn spellings(&self, field: &Field, term: &str) -> Result<Vec<String>, Error> {
        let mut spellings = Vec::new();
        let mut left = SAMPLES;
        for (part, live) in &self.parts {
            let Some(found) = part.field(field.slot).term(term)?.filter(|_| left > 0) else {
                continue;
            };
            let mut docs = Vec::new();
            part.field(field.slot).for_each_document(&found, |doc| {
                docs.extend((docs.len() < left && !live.hidden.has(doc)).then_some(doc))
            })?;
            left -= docs.len();
            for doc in docs {
                for text in self.definition.texts(field, &part.document(doc)?.source) {
                    let tokens = field.analyzer.tokens(&text);
                    spellings.extend(
                        tokens
                            .iter()
                            .filter(|(candidate, _)| *candidate == term)
                            .map(|(_, token)| text[token.bytes()].to_lowercase()),
                    );
                }
            }
        }
        Ok(spellings)
    }

    /// Finds the words of a text that `is_meant` accepts and that occur in none of the fields. Returns their byte
    /// ranges and the closest indexed words.
    pub fn corrections(
        &self,
        fields: &[&Field],
        text: &str,
        is_meant: &dyn Fn(&str) -> bool,
    ) -> Result<Vec<(Range<usize>, String)>, Error> {
        let words = self
            .definition
            .analyzer(&serde_json::json!({"tokenizer": "standard", "filter": "lowercase"}))?
            .tokens(text);
        let mut corrections = Vec::new();
        for (word, token) in words
            .iter()
            .take(MAX_WORDS)
            .filter(|(word, _)| !word.contains(char::is_numeric) && is_meant(word))
        {
            corrections.extend(
                self.correction(fields, word)?
                    .map(|better| (token.bytes(), better)),
            );
        }
        Ok(corrections)
    }

    fn correction(&self, fields: &[&Field], word: &str) -> Result<Option<String>, Error> {
        // Allow two edits for five or more letters, because stemming may add one: `retyr` must find `retri`.
        let typed = Fuzziness::ByLength(3, 5).of(word.to_owned());
        let mut candidates = Vec::new();
        for field in fields {
            let tokens = field.search_analyzer.tokens(word);
            let counts = tokens
                .iter()
                .map(|(term, _)| self.count_with(field.slot, &self.term(field.slot, term)?));
            let (0, Some((term, _))) = (counts.sum::<Result<u64, Error>>()?, tokens.iter().next())
            else {
                return Ok(None);
            };
            // A typo in the ending prevents stemming. The stem is then a prefix of the word.
            let similar = self.similar(
                field,
                &Fuzzy {
                    text: term.to_owned(),
                    ..typed.clone()
                },
            )?;
            let similar = similar
                .into_iter()
                .take(CANDIDATES)
                .map(|similar| (similar.term, similar.documents));
            candidates.extend(
                similar
                    .chain(self.stems_within(field, term)?)
                    .map(|candidate| (field, candidate)),
            );
        }
        let mut rated = Vec::new();
        for (field, (term, documents)) in candidates {
            for spelling in self.spellings(field, &term)? {
                rated.push((
                    strsim::osa_distance(&spelling, word),
                    Reverse(documents),
                    spelling,
                ));
            }
        }
        Ok(rated
            .into_iter()
            .min()
            .filter(|(edits, ..)| *edits <= usize::from(typed.edits) * 3 / 2)
            .map(|(.., spelling)| spelling))
    }

    /// Counts the terms that are a prefix of a word and cover at least half of it.
    fn stems_within(&self, field: &Field, word: &str) -> Result<BTreeMap<String, u64>, Error> {
        let ends = word
            .char_indices()
            .take(64)
            .map(|(end, _)| end)
            .filter(|end| *end >= 3.max(word.len() / 2));
        self.counted(
            field.slot,
            &Selector::Listed(ends.map(|end| word[..end].to_owned()).collect()),
        )
    }

    /// Returns the most frequent words in the fields that start with a prefix, each with its document count in one
    /// field.
    pub fn complete_word(
        &self,
        fields: &[&Field],
        beginning: &str,
        count: usize,
    ) -> Result<Vec<(String, u64)>, Error> {
        let mut terms = Vec::new();
        for field in fields {
            let typed = field.analyzer.normalize(beginning);
            let longer = self.counted(field.slot, &Selector::prefix(&typed))?;
            terms.extend(
                longer
                    .into_iter()
                    .chain(self.stems_within(field, &typed)?)
                    .map(|(term, documents)| (documents, term, field)),
            );
        }
        terms.sort_by_key(|(documents, ..)| Reverse(*documents));
        let mut words: Vec<(String, u64)> = Vec::new();
        for (documents, term, field) in terms {
            if words.len() == count {
                break;
            }
            let typed = field.analyzer.normalize(beginning).to_lowercase();
            let word = match field.kind {
                crate::Kind::Text => self.spellings(field, &term)?,
                _ => vec![term],
            };
            let word = word
                .into_iter()
                .filter(|word| {
                    field
                        .analyzer
                        .normalize(word)
                        .to_lowercase()
                        .starts_with(&typed)
                })
                .min_by_key(String::len);
            words.extend(
                word.filter(|word| words.iter().all(|(known, _)| known != word))
                    .map(|word| (word, documents)),
            );
        }
        Ok(words)
    }

    /// Returns the values of a completion field that start with a prefix, highest weight first. Documents are loaded
    /// lazily.
    pub fn completions(
        &self,
        field: &Field,
        typed: &Fuzzy,
    ) -> Result<impl Iterator<Item = Result<Completion, Error>>, Error> {
        let typed = Fuzzy {
            text: completion_key(&field.search_analyzer, &typed.text),
            ..typed.clone()
        };
        let selector = Selector::near(&typed, LevenshteinAutomatonBuilder::build_prefix_dfa)?;
        let mut found = Vec::new();
        for (part_index, (part, live)) in self
            .parts
            .iter()
            .enumerate()
            .filter(|_| !typed.text.is_empty())
        {
            selector.for_each_term(part.field(field.slot), &mut |entry, term| {
                let mut parts = entry.splitn(3, '\0').skip(1);
                let weight: u32 = parts
                    .next()
                    .and_then(|weight| weight.parse().ok())
                    .unwrap_or(1);
                let text = parts.next().unwrap_or_default();
                part.field(field.slot).for_each_document(term, |doc| {
                    found.extend(
                        (!live.hidden.has(doc))
                            .then(|| (Reverse(weight), text.to_owned(), part_index, doc)),
                    )
                })
            })?;
        }
        found.sort_unstable();
        Ok(found
            .into_iter()
            .map(|(Reverse(weight), text, part_index, doc)| {
                Ok(Completion {
                    text,
                    weight,
                    document: self.parts[part_index].0.document(doc)?,
                })
            }))
    }
}
