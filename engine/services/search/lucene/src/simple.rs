//! Lucene's simple syntax: `+` and `|` join from left to right, `-` negates, and invalid input is skipped.

use crate::{
    Fuzziness, Leaf, MAX_DEPTH, Occur, Operator, Query, error::SyntaxError, leaf::Leaves,
    lexer::unescaped,
};
use std::ops::Range;

struct Reader<'a> {
    text: &'a str,
    group_ends: Vec<Option<usize>>,
    operator: Operator,
    leaves: Leaves<'a>,
}

/// A partially parsed group.
#[derive(Default)]
struct Group {
    query: Option<Query>,
    /// The operator that joins the clauses of `query`.
    joined_by: Option<Occur>,
    /// The operator seen since the last clause.
    written: Option<Occur>,
    /// The depth of `query`.
    depth: usize,
}

pub(crate) fn read<'a>(
    text: &'a str,
    operator: Operator,
    leaves: Leaves<'a>,
) -> Result<Option<Query>, SyntaxError> {
    if text.trim_matches(|letter| letter <= ' ') == "*" {
        return Ok(Some(Query::All));
    }
    Ok(Reader {
        text,
        group_ends: group_ends(text),
        operator,
        leaves,
    }
    .group(0..text.len(), 0)?
    .query)
}

impl Reader<'_> {
    fn group(&mut self, bytes: Range<usize>, depth: usize) -> Result<Group, SyntaxError> {
        let mut group = Group::default();
        let mut at = bytes.start;
        let mut negates = false;
        while let Some(first) = self.text[at..bytes.end].chars().next() {
            let rest = &self.text[at..bytes.end];
            let mut query = None;
            let mut length = 1;
            match first {
                _ if rest.starts_with("()")
                    || rest.starts_with("\"\"") && !rest[2..].starts_with('~') =>
                {
                    group.written = None;
                    length = 2;
                }
                '(' if depth == MAX_DEPTH => return Err(SyntaxError::too_deep(at)),
                '(' => {
                    if let Some(close) = self.group_ends[at + 1].filter(|end| *end < bytes.end) {
                        let inner = self.group(at + 1..close, depth + 1)?;
                        group.depth = group.depth.max(inner.depth);
                        query = inner.query;
                        length = close + 1 - at;
                    }
                }
                '+' | '|' if group.query.is_some() => {
                    group.written.get_or_insert(if first == '+' {
                        Occur::Must
                    } else {
                        Occur::Should
                    });
                }
                _ => {
                    if let Some((leaf, consumed)) = leaf(rest) {
                        (query, length) = (self.leaves.query(at, None, &leaf)?, consumed);
                    }
                }
            }
            if let Some(query) = query {
                group.add(if negates { query.negated() } else { query }, self.operator);
            }
            if group.depth > MAX_DEPTH {
                return Err(SyntaxError::too_deep(at));
            }
            negates = first == '-' && !negates;
            at += length;
        }
        Ok(group)
    }
}

impl Group {
    fn add(&mut self, query: Query, operator: Operator) {
        let occur = self.written.take().unwrap_or(operator.occur());
        self.query = Some(match self.query.take() {
            None => query,
            Some(Query::Bool { mut clauses, .. }) if self.joined_by == Some(occur) => {
                clauses.push((occur, query));
                Query::of(clauses)
            }
            Some(before) => {
                self.joined_by = Some(occur);
                self.depth += 1;
                Query::of(vec![(occur, before), (occur, query)])
            }
        });
    }
}

/// Finds, for each byte, the `)` that would close a group whose content begins there. This takes one pass, regardless
/// of how many groups are unclosed.
fn group_ends(text: &str) -> Vec<Option<usize>> {
    let mut ends = vec![None; text.len() + 2];
    for (at, byte) in text.bytes().enumerate().rev() {
        ends[at] = match byte {
            b')' => Some(at),
            b'(' => ends[at + 1].and_then(|inner| ends[inner + 1]),
            b'\\' => ends[at + 2],
            _ => ends[at + 1],
        };
    }
    ends
}

fn ends_word(letter: char) -> bool {
    matches!(
        letter,
        '"' | '|' | '+' | '(' | ')' | ' ' | '\t' | '\n' | '\r'
    )
}

/// Parses the leading phrase or word, if any. Returns it and its length.
fn leaf(text: &str) -> Option<(Leaf, usize)> {
    if let Some(inner) = text.strip_prefix('"') {
        let end = unescaped(inner, |letter| letter == '"')?;
        let (slop, length) = match &inner[end + 1..] {
            "~" => (0, 1),
            // Lucene skips the character after the number, even an operator.
            rest => {
                distance(rest).map_or((0, 0), |(slop, length)| (slop, rest.len().min(length + 1)))
            }
        };
        return Some((Leaf::Phrase(plain(&inner[..end]), slop), end + 2 + length));
    }
    if text.starts_with(|letter| letter == '-' || ends_word(letter)) || text == "\\" {
        return None;
    }
    let from = usize::from(text.starts_with('~'));
    let end = unescaped(&text[from..], |letter| letter == '~' || ends_word(letter));
    let (word, rest) = text.split_at(end.map_or(text.len(), |end| from + end));
    let is_whole =
        |stem: &&str| !stem.is_empty() && unescaped(stem, |letter| letter == '\\').is_none();
    let (leaf, length) = match (distance(rest), word.strip_suffix('*').filter(is_whole)) {
        (Some((0, length)), _) => (Leaf::Words(plain(word)), length),
        (Some((edits, length)), _) => (
            Leaf::Fuzzy(plain(word), Fuzziness::Edits(edits.min(2) as u8)),
            length,
        ),
        (None, Some(stem)) => (Leaf::Prefix(plain(stem)), 0),
        (None, None) => (Leaf::Words(plain(word)), 0),
    };
    Some((leaf, word.len() + length))
}

/// Parses `~` and its number. Returns the number and the combined length.
fn distance(text: &str) -> Option<(u32, usize)> {
    let digits = text.strip_prefix('~')?.split(ends_word).next()?;
    let number = match digits {
        "" => 2,
        _ => digits.parse().unwrap_or(0).max(0),
    };
    Some((number as u32, 1 + digits.len()))
}

/// Removes escaping backslashes.
fn plain(text: &str) -> String {
    let mut escapes = false;
    let letters = text.chars().filter(|letter| {
        escapes = *letter == '\\' && !escapes;
        !escapes
    });
    letters.collect()
}
