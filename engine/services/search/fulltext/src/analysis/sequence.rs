//! Token filters that combine or compare several tokens. Data version 22 added them.

use super::error::AnalysisError;
use super::{Token, Tokens, delimiter::Delimiter};
use crate::options::Options;
use std::{collections::BTreeSet, ops::RangeInclusive};

pub(super) const KNOWN: [&str; 9] = [
    "cjk_bigram",
    "fingerprint",
    "flatten_graph",
    "limit",
    "remove_duplicates",
    "shingle",
    "unique",
    "word_delimiter",
    "word_delimiter_graph",
];
/// The maximum number of words in a shingle.
const MAX_SHINGLE: usize = 16;
const SCRIPTS: [&str; 4] = ["han", "hiragana", "katakana", "hangul"];

#[derive(Clone)]
pub(super) enum Sequence {
    Delimiter(Delimiter),
    Shingles(Shingles),
    /// Pairs the adjacent characters of these scripts. The flag keeps single characters too.
    Bigrams(Vec<&'static str>, bool),
    /// Removes repeated terms from the whole text.
    Unique,
    /// Removes repeated terms from each position.
    UniqueAtPosition,
    Limit(usize),
    /// Joins the distinct terms with a separator, unless that exceeds a length.
    Fingerprint(String, usize),
    /// Makes each term of a synonym independent of the others.
    Flatten,
}

#[derive(Clone)]
pub(super) struct Shingles {
    sizes: RangeInclusive<usize>,
    keeps_words: bool,
    keeps_words_of_short_text: bool,
    separator: String,
    filler: String,
}

/// Returns the name of a character's script, if it is one of [`SCRIPTS`].
pub(super) fn cjk_script(letter: char) -> Option<&'static str> {
    Some(match letter {
        '\u{3005}'..='\u{3007}'
        | '\u{3400}'..='\u{4dbf}'
        | '\u{4e00}'..='\u{9fff}'
        | '\u{f900}'..='\u{faff}'
        | '\u{20000}'..='\u{323af}' => "han",
        '\u{3041}'..='\u{309f}' => "hiragana",
        '\u{30a1}'..='\u{30ff}' | '\u{31f0}'..='\u{31ff}' | '\u{ff66}'..='\u{ff9f}' => "katakana",
        '\u{1100}'..='\u{11ff}' | '\u{3131}'..='\u{318e}' | '\u{ac00}'..='\u{d7a3}' => "hangul",
        _ => return None,
    })
}

impl Sequence {
    /// Parses a filter whose type is in [`KNOWN`].
    pub fn read(kind: &str, options: &Options<'_>) -> Result<Sequence, AnalysisError> {
        Ok(match kind {
            "shingle" => Sequence::Shingles(Shingles::read(options)?),
            "cjk_bigram" => {
                let ignored = options.texts("ignored_scripts")?;
                if !ignored
                    .iter()
                    .all(|script| SCRIPTS.contains(&script.as_str()))
                {
                    return Err(options
                        .wrong("ignored_scripts", &SCRIPTS.join(" or "))
                        .into());
                }
                let scripts = SCRIPTS
                    .into_iter()
                    .filter(|script| ignored.iter().all(|other| other != script));
                Sequence::Bigrams(
                    scripts.collect(),
                    options.flag("output_unigrams")?.unwrap_or(false),
                )
            }
            "unique" if options.flag("only_on_same_position")? != Some(true) => Sequence::Unique,
            "unique" | "remove_duplicates" => Sequence::UniqueAtPosition,
            "limit" => {
                // It decides only how much of the text is read.
                options.flag("consume_all_tokens")?;
                Sequence::Limit(options.count("max_token_count")?.unwrap_or(1))
            }
            "fingerprint" => Sequence::Fingerprint(
                options.text("separator")?.unwrap_or(" ".to_owned()),
                options.count("max_output_size")?.unwrap_or(255),
            ),
            "flatten_graph" => Sequence::Flatten,
            _ => Sequence::Delimiter(Delimiter::read(kind, options)?),
        })
    }

    pub fn apply(&self, tokens: &mut Tokens) {
        match self {
            Sequence::Delimiter(delimiter) => delimiter.apply(tokens),
            Sequence::Shingles(shingles) => shingles.apply(tokens),
            Sequence::Bigrams(scripts, keeps_single) => bigrams(scripts, *keeps_single, tokens),
            Sequence::Unique | Sequence::UniqueAtPosition => {
                let old = tokens.take();
                let mut seen = BTreeSet::new();
                let mut removed = 0;
                for stacked in old
                    .list
                    .chunk_by(|previous, next| previous.position == next.position)
                {
                    let count = tokens.list.len();
                    for token in stacked {
                        if seen.insert((
                            matches!(self, Sequence::UniqueAtPosition).then_some(token.position),
                            old.term(token),
                        )) {
                            let position = token.position.saturating_sub(removed).max(token.step);
                            tokens.push(old.term(token), Token { position, ..*token });
                        }
                    }
                    removed +=
                        u32::from(tokens.list.len() == count && matches!(self, Sequence::Unique));
                }
            }
            Sequence::Limit(count) => tokens.list.truncate(*count),
            Sequence::Fingerprint(separator, max_length) => {
                let old = tokens.take();
                let terms: BTreeSet<&str> = old.iter().map(|(term, _)| term).collect();
                let joined = Vec::from_iter(terms).join(separator);
                if let Some(last) = old
                    .list
                    .last()
                    .filter(|_| joined.chars().count() <= *max_length)
                {
                    tokens.push(
                        &joined,
                        Token {
                            written: (0, last.written.1),
                            ..Token::default()
                        },
                    );
                }
            }
            Sequence::Flatten => {
                tokens
                    .list
                    .iter_mut()
                    .for_each(|token| (token.wording, token.step, token.slack) = (0, 0, 0));
                tokens.list.sort_by_key(|token| token.position);
            }
        }
    }
}

impl Shingles {
    fn read(options: &Options<'_>) -> Result<Shingles, AnalysisError> {
        let sizes = options.count("min_shingle_size")?.unwrap_or(2)
            ..=options.count("max_shingle_size")?.unwrap_or(2);
        if sizes.is_empty() || *sizes.start() < 2 || *sizes.end() > MAX_SHINGLE {
            return Err(AnalysisError::InvalidShingleSizes { limit: MAX_SHINGLE });
        }
        Ok(Shingles {
            sizes,
            keeps_words: options.flag("output_unigrams")?.unwrap_or(true),
            keeps_words_of_short_text: options
                .flag("output_unigrams_if_no_shingles")?
                .unwrap_or(false),
            separator: options.text("token_separator")?.unwrap_or(" ".to_owned()),
            filler: options.text("filler_token")?.unwrap_or("_".to_owned()),
        })
    }

    fn apply(&self, tokens: &mut Tokens) {
        let mut old = tokens.take();
        old.list.sort_by_key(|token| token.position);
        // A removed word leaves a gap, of which a shingle can cover all but one position.
        let mut slots: Vec<(u32, Option<&Token>)> = Vec::new();
        for token in &old.list {
            let next = slots.last().map_or(0, |(position, _)| position + 1);
            let gap = next.max(token.position.saturating_sub(*self.sizes.end() as u32 - 1))
                ..token.position;
            slots.extend(
                gap.map(|position| (position, None))
                    .chain([(token.position, Some(token))]),
            );
        }

        let keeps_words =
            self.keeps_words || self.keeps_words_of_short_text && slots.len() < *self.sizes.start();
        for (first, (position, _)) in slots.iter().enumerate() {
            let sizes = keeps_words
                .then_some(1)
                .into_iter()
                .chain(self.sizes.clone());
            for window in sizes.filter_map(|size| slots.get(first..first + size)) {
                let present = || window.iter().filter_map(|(_, token)| *token);
                let Some((start, end)) = present().next().zip(present().next_back()) else {
                    continue;
                };
                let terms: Vec<&str> = window
                    .iter()
                    .map(|(_, token)| token.map_or(self.filler.as_str(), |token| old.term(token)))
                    .collect();
                let written = (start.written.0, end.written.1.max(start.written.1));
                tokens.push(
                    &terms.join(&self.separator),
                    Token {
                        written,
                        position: *position,
                        ..Token::default()
                    },
                );
            }
            if tokens.has_overflowed {
                return;
            }
        }
    }
}

fn bigrams(scripts: &[&str], keeps_single: bool, tokens: &mut Tokens) {
    let old = tokens.take();
    let is_paired = |token: &Token| {
        old.term(token)
            .chars()
            .next()
            .and_then(cjk_script)
            .is_some_and(|script| scripts.contains(&script))
    };
    let mut shift = 0_i32;
    for run in old.list.chunk_by(|previous, next| {
        previous.written.1 == next.written.0 && is_paired(previous) && is_paired(next)
    }) {
        let position = run[0]
            .position
            .saturating_add_signed(shift)
            .max(run[0].step);
        if !is_paired(&run[0]) {
            tokens.push(old.term(&run[0]), Token { position, ..run[0] });
            continue;
        }

        let mut letters = Vec::new();
        for token in run {
            let term = old.term(token);
            let start = token.written.0;
            let written = |at: usize, letter: char| {
                if term.len() == token.bytes().len() {
                    (start + at as u32, start + (at + letter.len_utf8()) as u32)
                } else {
                    token.written
                }
            };
            letters.extend(
                term.char_indices()
                    .map(|(at, letter)| (letter, written(at, letter))),
            );
        }
        let emits_single = keeps_single || letters.len() == 1;
        for (index, position) in (0..letters.len()).zip(position..) {
            for gram in emits_single
                .then_some(1)
                .into_iter()
                .chain([2])
                .filter_map(|size| letters.get(index..index + size))
            {
                let written = (gram[0].1.0, gram[gram.len() - 1].1.1);
                tokens.push(
                    &gram.iter().map(|(letter, _)| letter).collect::<String>(),
                    Token {
                        written,
                        position,
                        ..Token::default()
                    },
                );
            }
        }
        let before = run[run.len() - 1].position.saturating_sub(run[0].position) + 1;
        shift += letters.len() as i32 - i32::from(!emits_single) - before as i32;
    }
}
