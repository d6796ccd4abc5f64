//! Synonyms of one or several words, in Solr's format: `tv, television` or `nyc => new york`.
//!
//! All alternatives start at the same position, and the next word follows the longest one. A phrase is searched once
//! per alternative.

use super::error::{AnalysisError, SynonymError};
use super::{Analyzer, Token, Tokens};
use crate::options::Options;
use std::collections::BTreeMap;

/// The maximum number of alternatives in one rule.
const MAX_WORDINGS: usize = 256;
/// The maximum number of words in one alternative.
const MAX_WORDS: u32 = 32;

/// Terms, each with its position relative to the first.
type Words = Vec<(u32, String)>;

/// The rules, keyed by first term: the words to match and their replacements.
pub(super) struct Synonyms(BTreeMap<String, BTreeMap<Words, Vec<Words>>>);

impl Synonyms {
    /// Parses the rules. Their words are analysed by the steps in `before`, like document text.
    pub fn read(options: &Options<'_>, before: &Analyzer) -> Result<Synonyms, AnalysisError> {
        options.ignore(&["updateable", "lenient"]);
        let expands = options.flag("expand")?.unwrap_or(true);
        let mut synonyms = Synonyms(BTreeMap::new());
        let rules = options.texts("synonyms")?;
        for rule in rules
            .iter()
            .flat_map(|rule| rule.lines())
            .filter(|rule| !rule.trim_start().starts_with('#'))
        {
            let side = |text| {
                wordings(text, before).map_err(|cause| AnalysisError::InvalidSynonymRule {
                    rule: rule.to_owned(),
                    cause,
                })
            };
            let (found, replacements) = match rule.split_once("=>") {
                Some((left, right)) => (side(left)?, side(right)?),
                None if expands => (side(rule)?, side(rule)?),
                None => (side(rule)?, side(rule)?.into_iter().take(1).collect()),
            };
            for words in found {
                let known = synonyms
                    .0
                    .entry(words[0].1.clone())
                    .or_default()
                    .entry(words)
                    .or_default();
                known.extend(replacements.iter().cloned());
                known.sort();
                known.dedup();
            }
        }
        Ok(synonyms)
    }

    pub fn apply(&self, tokens: &mut Tokens) {
        let old = tokens.take();
        let mut rest = &old.list[..];
        let mut shift = 0_i32;
        while let Some(first) = rest.first() {
            let position = first.position.saturating_add_signed(shift).max(first.step);
            let is_here = |words: &Words| {
                let upcoming = rest
                    .iter()
                    .take(words.len())
                    .map(|token| (token.position.wrapping_sub(first.position), old.term(token)));
                upcoming.eq(words.iter().map(|(step, term)| (*step, term.as_str())))
            };
            // In sorted order, the longest match comes last.
            let Some((found, replacements)) = self
                .0
                .get(old.term(first))
                .and_then(|rules| rules.iter().rfind(|(words, _)| is_here(words)))
            else {
                tokens.push(old.term(first), Token { position, ..*first });
                rest = &rest[1..];
                continue;
            };
            let longest = replacements.iter().map(width).max().unwrap_or(1);
            let written = (
                first.written.0,
                rest[found.len() - 1].written.1.max(first.written.1),
            );
            for (wording, words) in (1..).zip(replacements) {
                for &(step, ref term) in words {
                    tokens.push(
                        term,
                        Token {
                            written,
                            position: position + step,
                            wording,
                            step,
                            slack: longest - width(words),
                            ..*first
                        },
                    );
                }
            }
            shift += longest as i32 - width(found) as i32;
            rest = &rest[found.len()..];
        }
    }
}

fn width(words: &Words) -> u32 {
    words.last().map_or(0, |(step, _)| step + 1)
}

fn wordings(text: &str, before: &Analyzer) -> Result<Vec<Words>, SynonymError> {
    let analysed = |text| {
        let tokens = before.tokens(str::trim(text));
        let first = tokens.list.first()?.position;
        Some(
            tokens
                .iter()
                .map(|(term, token)| (token.position - first, term.to_owned()))
                .collect(),
        )
    };
    let wordings: Vec<Words> = text.split(',').filter_map(analysed).collect();
    if text.contains("=>") {
        return Err(SynonymError::SecondArrow);
    }
    if wordings.len() > MAX_WORDINGS || wordings.iter().any(|words| width(words) > MAX_WORDS) {
        Err(SynonymError::TooLarge {
            max_synonyms: MAX_WORDINGS,
            max_words: MAX_WORDS,
        })
    } else {
        Ok(wordings)
    }
}
