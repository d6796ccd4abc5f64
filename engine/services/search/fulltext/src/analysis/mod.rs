//! Text analysis: character filters, then a tokenizer, then token filters.

mod characters;
mod delimiter;
mod error;
mod filter;
mod named;
mod regex;
mod rewrite;
mod sequence;
mod synonyms;
mod terms;
mod tokenizer;

use crate::legacy::Edition;
use characters::CharacterFilter;
pub(crate) use error::AnalysisError;
use filter::Filter;
use holdfast_lucene::{Analysis, TermSlot, Wording};
pub(crate) use named::Analyzers;
use std::ops::Range;
use tokenizer::Tokenizer;

/// The maximum number of tokens in one value.
const MAX_TOKENS: usize = 2 << 20;

/// A pipeline that turns text into terms.
#[derive(Clone)]
pub struct Analyzer {
    characters: Vec<CharacterFilter>,
    tokenizer: Tokenizer,
    filters: Vec<Filter>,
    /// The definitions of its steps. Analyzers with the same recipe are equivalent.
    recipe: String,
    edition: Edition,
}

/// A term in a text.
#[derive(Clone, Copy, Debug, Default)]
pub struct Token {
    /// The byte range of the term in [`Tokens::terms`].
    term: (u32, u32),
    /// The byte range in the original text.
    written: (u32, u32),
    /// The token position.
    pub position: u32,
    /// The 1-based number of the synonym that the token belongs to, or 0 for other tokens.
    wording: u32,
    /// The token's offset from the first term of that synonym.
    step: u32,
    /// The number of positions by which that synonym is shorter than the longest.
    slack: u32,
    /// Whether stemmers leave the term unchanged.
    is_protected: bool,
}

impl Token {
    /// Returns the byte range of the token in the original text.
    pub fn bytes(&self) -> Range<usize> {
        self.written.0 as usize..self.written.1 as usize
    }
}

/// The terms of a text.
#[derive(Debug, Default)]
pub struct Tokens {
    terms: String,
    list: Vec<Token>,
    has_overflowed: bool,
}

impl Tokens {
    /// Returns all terms with their tokens.
    pub fn iter(&self) -> impl ExactSizeIterator<Item = (&str, &Token)> {
        self.list.iter().map(|token| (self.term(token), token))
    }

    /// Fails if the text exceeded the token limit.
    pub fn check(&self) -> Result<(), String> {
        if self.has_overflowed {
            Err(format!("the text exceeds the limit of {MAX_TOKENS} tokens"))
        } else {
            Ok(())
        }
    }

    fn term(&self, token: &Token) -> &str {
        &self.terms[token.term.0 as usize..token.term.1 as usize]
    }

    fn push(&mut self, term: &str, token: Token) {
        if self.list.len() == MAX_TOKENS || self.terms.len() > 32 * MAX_TOKENS {
            self.has_overflowed = true;
            return;
        }
        let begin = self.terms.len() as u32;
        self.terms.push_str(term);
        self.list.push(Token {
            term: (begin, self.terms.len() as u32),
            ..token
        });
    }

    /// Removes and returns all tokens, so that a filter can push new ones.
    fn take(&mut self) -> Tokens {
        let empty = Tokens {
            terms: String::with_capacity(self.terms.len()),
            list: Vec::with_capacity(self.list.len()),
            has_overflowed: self.has_overflowed,
        };
        std::mem::replace(self, empty)
    }
}

impl Analyzer {
    /// Returns the terms of a text, in ascending position order.
    pub fn tokens(&self, text: &str) -> Tokens {
        let mut tokens = self.run(text);
        if !tokens.list.is_sorted_by_key(|token| token.position) {
            tokens.list.sort_by_key(|token| token.position);
        }
        tokens
    }

    /// Returns an analyzer that emits shingles of `size` terms from this one.
    pub(crate) fn shingled(&self, size: u32) -> Analyzer {
        let mut shingled = self.clone();
        shingled.filters.push(Filter::Shingles(size));
        shingled.recipe += &format!("shingles {size}");
        shingled
    }

    /// Returns the terms of a text. The terms of one synonym are adjacent.
    fn run(&self, text: &str) -> Tokens {
        let mut tokens = characters::cut(&self.characters, &self.tokenizer, text);
        for filter in &self.filters {
            filter.apply(&mut tokens);
        }
        tokens
    }
}

/// Returns whether a character belongs to a Chinese, Japanese or Korean script.
pub fn is_cjk(letter: char) -> bool {
    sequence::cjk_script(letter).is_some()
}

impl PartialEq for Analyzer {
    fn eq(&self, other: &Analyzer) -> bool {
        self.recipe == other.recipe
    }
}

impl Analysis for Analyzer {
    fn slots(&self, text: &str) -> Vec<TermSlot> {
        let tokens = self.run(text);
        let begin = |token: &Token| token.position - token.step;
        let continues = |previous: &Token, next: &Token| {
            previous.wording == next.wording && previous.step < next.step
        };
        let wording = |run: &[Token]| Wording {
            terms: run
                .iter()
                .map(|token| (token.step, tokens.term(token).to_owned()))
                .collect(),
            slack: run[0].slack,
        };
        let groups = tokens
            .list
            .chunk_by(|previous, next| begin(previous) == begin(next));
        groups
            .map(|group| TermSlot {
                position: begin(&group[0]),
                wordings: group.chunk_by(continues).map(wording).collect(),
            })
            .collect()
    }

    fn normalize(&self, text: &str) -> String {
        let mut tokens = Tokenizer::Keyword.cut(text);
        for filter in self.filters.iter().filter(|filter| filter.normalizes()) {
            filter.apply(&mut tokens);
        }
        tokens
            .iter()
            .next()
            .map(|(term, _)| term.to_owned())
            .unwrap_or_default()
    }
}
