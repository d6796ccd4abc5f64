//! The parser for Lucene's regular expressions. An operator in a position where it is not valid is a literal character.

use super::{ANY_LETTER, ANYTHING, EMPTY, Id, NEVER, Node, Pattern};
use crate::MAX_DEPTH;

/// The reason why a regular expression cannot be parsed.
#[derive(Debug, thiserror::Error)]
pub(super) enum RegexpError {
    #[error("expected {expected} at the end")]
    UnexpectedEnd { expected: String },
    #[error("expected {expected} before `{rest}`")]
    Unexpected { expected: String, rest: String },
    #[error("groups are nested more than {MAX_DEPTH} levels deep")]
    TooDeep,
    #[error("range {from}-{to} is out of order")]
    ReversedRange { from: char, to: char },
}

type ParseResult = Result<Id, RegexpError>;

struct Reader<'a> {
    pattern: &'a mut Pattern,
    rest: &'a str,
    depth: usize,
}

pub(super) fn expression(pattern: &mut Pattern, text: &str) -> ParseResult {
    if text.is_empty() {
        return Ok(EMPTY);
    }
    let mut reader = Reader {
        pattern,
        rest: text,
        depth: 0,
    };
    let root = reader.alternatives()?;
    match reader.rest {
        "" => Ok(root),
        _ => Err(reader.expected("the end of the pattern")),
    }
}

impl<'a> Reader<'a> {
    fn take(&mut self, letter: char) -> bool {
        self.rest
            .strip_prefix(letter)
            .map(|rest| self.rest = rest)
            .is_some()
    }

    fn expect(&mut self, letter: char) -> Result<(), RegexpError> {
        if self.take(letter) {
            Ok(())
        } else {
            Err(self.expected(&format!("`{letter}`")))
        }
    }

    fn expected(&self, description: &str) -> RegexpError {
        match self.rest {
            "" => RegexpError::UnexpectedEnd {
                expected: description.to_owned(),
            },
            rest => RegexpError::Unexpected {
                expected: description.to_owned(),
                rest: rest.to_owned(),
            },
        }
    }

    fn until(&mut self, ends: impl Fn(char) -> bool) -> &'a str {
        let text;
        (text, self.rest) = self
            .rest
            .split_at(self.rest.find(ends).unwrap_or(self.rest.len()));
        text
    }

    fn alternatives(&mut self) -> ParseResult {
        let mut branches = Vec::new();
        while branches.is_empty() || self.take('|') {
            let mut branch = self.sequence()?;
            while self.take('&') {
                let other = self.sequence()?;
                branch = self.pattern.both(branch, other);
            }
            branches.push(branch);
        }
        Ok(self.pattern.either(branches))
    }

    fn sequence(&mut self) -> ParseResult {
        let mut parts = vec![self.repeated()?];
        while !self.rest.is_empty() && !self.rest.starts_with([')', '|', '&']) {
            parts.push(self.repeated()?);
        }
        Ok(self.pattern.sequence(parts))
    }

    fn repeated(&mut self) -> ParseResult {
        let is_negated = self.until(|letter| letter != '~').len() % 2 == 1;
        let mut part = self.single()?;
        if is_negated {
            part = self.pattern.not(part);
        }
        loop {
            let (min, max) = match "?*+{".chars().find(|mark| self.take(*mark)) {
                Some('?') => (0, Some(1)),
                Some('*') => (0, None),
                Some('+') => (1, None),
                Some(_) => self.counts()?,
                None => return Ok(part),
            };
            part = self.pattern.repeat(part, min, max);
        }
    }

    fn counts(&mut self) -> Result<(u32, Option<u32>), RegexpError> {
        let min = self.count()?;
        let max = match self.take(',') {
            true if self.rest.starts_with('}') => None,
            true => Some(self.count()?),
            false => Some(min),
        };
        self.expect('}').map(|()| (min, max))
    }

    fn count(&mut self) -> Result<u32, RegexpError> {
        self.until(|letter| !letter.is_ascii_digit())
            .parse()
            .map_err(|_| self.expected("a number"))
    }

    fn single(&mut self) -> ParseResult {
        match ".#@\"([<".chars().find(|mark| self.take(*mark)) {
            Some('.') => Ok(ANY_LETTER),
            Some('#') => Ok(NEVER),
            Some('@') => Ok(ANYTHING),
            Some('"') => {
                let text = self.until(|letter| letter == '"');
                let letters = text
                    .chars()
                    .map(|letter| self.pattern.letter(letter))
                    .collect();
                self.expect('"').map(|()| self.pattern.sequence(letters))
            }
            Some('(') => self.group(),
            Some('[') => self.class(),
            Some(_) => self.interval(),
            None => match self.named_class()? {
                Some(class) => Ok(class),
                None => self.letter().map(|letter| self.pattern.letter(letter)),
            },
        }
    }

    fn group(&mut self) -> ParseResult {
        if self.take(')') {
            return Ok(EMPTY);
        }
        if self.depth == MAX_DEPTH {
            return Err(RegexpError::TooDeep);
        }
        self.depth += 1;
        let inner = self.alternatives()?;
        self.depth -= 1;
        self.expect(')').map(|()| inner)
    }

    fn letter(&mut self) -> Result<char, RegexpError> {
        self.take('\\');
        let letter = self
            .rest
            .chars()
            .next()
            .ok_or_else(|| self.expected("a character"))?;
        self.take(letter);
        Ok(letter)
    }

    /// Parses `\d`, `\s`, `\w` or their negations.
    fn named_class(&mut self) -> Result<Option<Id>, RegexpError> {
        let [b'\\', name, ..] = *self.rest.as_bytes() else {
            return Ok(None);
        };
        let ranges: &[(char, char)] = match name.to_ascii_lowercase() {
            b'd' => &[('0', '9')],
            b's' => &[(' ', ' '), ('\t', '\n'), ('\r', '\r')],
            b'w' => &[('a', 'z'), ('A', 'Z'), ('0', '9'), ('_', '_')],
            b'a'..=b'z' => return Err(self.expected("one of the classes \\d, \\s and \\w")),
            _ => return Ok(None),
        };
        self.rest = &self.rest[2..];
        let branches = ranges
            .iter()
            .map(|(from, to)| self.pattern.add(Node::Letters(*from, *to)))
            .collect();
        let class = self.pattern.either(branches);
        Ok(Some(if name.is_ascii_uppercase() {
            self.other_letters(class)
        } else {
            class
        }))
    }

    fn other_letters(&mut self, class: Id) -> Id {
        let others = self.pattern.not(class);
        self.pattern.both(ANY_LETTER, others)
    }

    fn class(&mut self) -> ParseResult {
        let is_negated = self.take('^');
        let mut branches = Vec::new();
        while branches.is_empty() || !self.rest.is_empty() && !self.rest.starts_with(']') {
            if let Some(class) = self.named_class()? {
                branches.push(class);
                continue;
            }
            let from = self.letter()?;
            let to = if self.take('-') { self.letter()? } else { from };
            if from > to {
                return Err(RegexpError::ReversedRange { from, to });
            }
            branches.push(self.pattern.add(Node::Letters(from, to)));
        }
        self.expect(']')?;
        let class = self.pattern.either(branches);
        Ok(if is_negated {
            self.other_letters(class)
        } else {
            class
        })
    }

    /// Parses `<1-100>`. If both bounds have the same number of digits, a match must have that many. Otherwise it may
    /// have leading zeros.
    fn interval(&mut self) -> ParseResult {
        let (first, other) = self
            .until(|letter| letter == '>')
            .split_once('-')
            .unwrap_or_default();
        let (Ok(from), Ok(to)) = (first.parse::<u32>(), other.parse::<u32>()) else {
            return Err(self.expected("two numbers, as in <1-100>,"));
        };
        self.expect('>')?;
        let (from, to) = (u64::from(from.min(to)), u64::from(from.max(to)));
        let digits = to.max(1).ilog10() + 1;
        let zero = self.pattern.letter('0');
        let (min_digits, zeros) = if first.len() == other.len() {
            (digits, Some(first.len() as u32 - digits))
        } else {
            (1, None)
        };
        let zeros = self.pattern.repeat(zero, zeros.unwrap_or(0), zeros);
        let branches = (min_digits..=digits)
            .map(|digits| self.numbers(from, to, digits))
            .collect();
        let branches = self.pattern.either(branches);
        Ok(self.pattern.then(zeros, branches))
    }

    /// Matches the numbers of a range that fit in `digits` digits, padded with zeros.
    fn numbers(&mut self, from: u64, to: u64, digits: u32) -> Id {
        if from == 0 && to >= 10_u64.pow(digits) - 1 {
            let digit = self.pattern.add(Node::Letters('0', '9'));
            return self.pattern.repeat(digit, digits, Some(digits));
        }
        let unit = 10_u64.pow(digits - 1);
        let branches = (from / unit..=(to / unit).min(9)).map(|first| {
            let rest = self.numbers(
                from.saturating_sub(first * unit),
                to - first * unit,
                digits - 1,
            );
            let first = self.pattern.letter(char::from(b'0' + first as u8));
            self.pattern.then(first, rest)
        });
        let branches = branches.collect();
        self.pattern.either(branches)
    }
}
