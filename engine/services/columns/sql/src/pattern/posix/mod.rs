//! Regular expressions with the matching rules of PostgreSQL.
//!
//! The `regex` crate prefers the first alternative that matches. POSIX prefers the longest match, and then gives each part
//! of the expression, from the left, as much as the later parts leave. So a match is found as a whole, and is then divided.

mod syntax;

use super::compile::{MAX_REGEX_BYTES, compile};
use crate::{ErrorKind, Result};
use regex::bytes::Regex;
use regex_automata::{Anchored, Input, MatchKind, meta};
use std::ops::Range;
use syntax::{Node, Shape};

/// The maximum number of bytes that are matched to divide one match, which can take quadratic time.
const MAX_STEPS: usize = 1 << 28;

/// The byte ranges of a match and of its capture groups.
pub(crate) type Groups = Vec<Option<Range<usize>>>;

/// A compiled expression.
pub(crate) struct Posix {
    /// Finds the start of a match, which is the same under all rules.
    regex: Regex,
    root: Node,
    flags: &'static str,
    /// The number of capture groups.
    pub groups: usize,
}

impl Posix {
    pub fn new(source: &str, flags: &str) -> Result<Posix> {
        let (root, groups, flags) = syntax::parse(source, flags)?;
        let regex = compile(&format!("{flags}{}", root.source), source)?;
        Ok(Posix {
            regex,
            root,
            flags,
            groups,
        })
    }

    /// Returns a matcher that can tell whether there is a match.
    pub fn into_regex(self) -> Regex {
        self.regex
    }

    pub fn is_match(&self, text: &str) -> bool {
        self.regex.is_match(text.as_bytes())
    }

    /// Iterates over the matches that start at or after a byte offset.
    pub fn matches<'a>(
        &'a self,
        text: &'a str,
        mut offset: usize,
    ) -> impl Iterator<Item = Result<Range<usize>>> + 'a {
        std::iter::from_fn(move || {
            let start = loop {
                let found = (offset <= text.len())
                    .then(|| self.regex.find_at(text.as_bytes(), offset))??;
                offset = found.start() + 1;
                // An empty match can lie within a character.
                if text.is_char_boundary(found.start()) {
                    break found.start();
                }
            };
            let end = Search {
                text,
                flags: self.flags,
                steps: 0,
            }
            .preferred(&self.root, start);
            Some(end.map(|end| {
                offset = offset.max(end);
                start..end
            }))
        })
    }

    /// Divides a match among the capture groups.
    pub fn captures(&self, text: &str, found: Range<usize>) -> Result<Groups> {
        let mut groups = vec![None; self.groups + 1];
        groups[0] = Some(found.clone());
        Search {
            text,
            flags: self.flags,
            steps: 0,
        }
        .divide(&self.root, found, &mut groups)?;
        Ok(groups)
    }
}

struct Search<'a> {
    text: &'a str,
    flags: &'static str,
    steps: usize,
}

impl Search<'_> {
    /// Returns the end of a match that begins at the start of the input's range.
    fn end(&mut self, node: &Node, input: Input<'_>) -> Result<Option<usize>> {
        let matcher = node.matcher.get_or_init(|| {
            let config = meta::Config::new()
                .match_kind(MatchKind::All)
                .auto_prefilter(false)
                .onepass(false)
                .nfa_size_limit(Some(MAX_REGEX_BYTES));
            meta::Builder::new()
                .configure(config)
                .build(&format!("{}{}", self.flags, node.source))
                .ok()
        });
        let Some(matcher) = matcher.as_ref().filter(|_| self.steps < MAX_STEPS) else {
            return Err(
                ErrorKind::Limit.because("the regular expression is too complex for this text")
            );
        };

        let start = input.start();
        let end = matcher
            .search_half(&input.anchored(Anchored::Yes))
            .map(|found| found.offset());
        self.steps += 1 + end.map_or(0, |end| end - start);
        Ok(end)
    }

    fn longest(&mut self, node: &Node, range: Range<usize>) -> Result<Option<usize>> {
        self.end(node, Input::new(self.text).range(range))
    }

    fn fills(&mut self, node: &Node, range: Range<usize>) -> Result<bool> {
        Ok(self.longest(node, range.clone())? == Some(range.end))
    }

    /// Returns the end of the preferred match that is known to begin at `start`.
    fn preferred(&mut self, node: &Node, start: usize) -> Result<usize> {
        let input = Input::new(self.text)
            .range(start..)
            .earliest(node.is_lazy());
        let mut end = self.end(node, input)?.unwrap_or(start);
        // An early stop is only a hint to the matcher.
        while node.is_lazy()
            && end > start
            && let Some(shorter) = self.longest(node, start..end - 1)?
        {
            end = shorter;
        }
        Ok(end)
    }

    /// Returns the offset, at least `min`, at which the first part ends and the second begins.
    fn split(
        &mut self,
        [first, rest]: &[Node; 2],
        range: Range<usize>,
        min: usize,
    ) -> Result<Option<usize>> {
        if first.is_lazy() {
            for middle in min..=range.end {
                if self.text.is_char_boundary(middle)
                    && self.fills(rest, middle..range.end)?
                    && self.fills(first, range.start..middle)?
                {
                    return Ok(Some(middle));
                }
            }
            return Ok(None);
        }

        let mut limit = range.end;
        while let Some(middle) = self
            .longest(first, range.start..limit)?
            .filter(|middle| *middle >= min)
        {
            if self.fills(rest, middle..range.end)? {
                return Ok(Some(middle));
            }
            if middle == range.start {
                break;
            }
            limit = middle - 1;
        }
        Ok(None)
    }

    /// Finds the groups within a part that matches exactly this range.
    fn divide(&mut self, node: &Node, range: Range<usize>, groups: &mut Groups) -> Result<()> {
        match &node.shape {
            Shape::Plain => {}
            Shape::Group(number, inner) => {
                groups[*number] = Some(range.clone());
                self.divide(inner, range, groups)?;
            }
            Shape::Sequence(parts) => {
                if let Some(middle) = self.split(parts, range.clone(), range.start)? {
                    self.divide(&parts[0], range.start..middle, groups)?;
                    self.divide(&parts[1], middle..range.end, groups)?;
                }
            }
            Shape::Alternation(branches) => {
                for branch in branches {
                    if self.fills(branch, range.clone())? {
                        return self.divide(branch, range, groups);
                    }
                }
            }
            Shape::Repetition(parts) => {
                let mut last = range;
                while let Some(middle) = self.split(parts, last.clone(), last.start + 1)?
                    && middle < last.end
                {
                    last.start = middle;
                }
                if !(last.is_empty() && parts[0].is_lazy())
                    && self.fills(&parts[0], last.clone())?
                {
                    self.divide(&parts[0], last, groups)?;
                }
            }
        }
        Ok(())
    }
}
