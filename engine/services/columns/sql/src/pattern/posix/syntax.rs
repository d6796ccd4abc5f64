//! Parses PostgreSQL's regular expressions, and translates their parts to the syntax of the `regex` crate.

use crate::{Error, ErrorKind, Result, excerpt};
use regex_automata::meta;
use std::cell::OnceCell;

const MAX_BYTES: usize = 256 << 10;
const MAX_DEPTH: usize = 40;
const MAX_GROUPS: usize = 100;

/// Whether a part of an expression matches as much or as little as possible.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Preference {
    Longest,
    Shortest,
}

/// A part of an expression.
pub(super) struct Node {
    /// The part in the syntax of the `regex` crate, without capture groups.
    pub source: String,
    pub preference: Option<Preference>,
    pub shape: Shape,
    /// The matcher that finds the longest match. It is compiled when it is first used.
    pub matcher: OnceCell<Option<meta::Regex>>,
}

pub(super) enum Shape {
    /// A part without capture groups.
    Plain,
    Group(usize, Box<Node>),
    Sequence(Box<[Node; 2]>),
    Alternation(Vec<Node>),
    /// An optional, repeated part: one repetition, and the others.
    Repetition(Box<[Node; 2]>),
}

impl Node {
    pub fn new(source: String, preference: Option<Preference>, shape: Shape) -> Node {
        Node {
            source,
            preference,
            shape,
            matcher: OnceCell::new(),
        }
    }

    pub fn plain(source: String, preference: Option<Preference>) -> Node {
        Node::new(source, preference, Shape::Plain)
    }

    pub fn has_groups(&self) -> bool {
        !matches!(self.shape, Shape::Plain)
    }

    pub fn is_lazy(&self) -> bool {
        self.preference == Some(Preference::Shortest)
    }
}

/// The effects of the flags.
#[derive(Default)]
struct Options {
    ignores_case: bool,
    /// Whether `.` and `[^...]` do not match a newline.
    stops_at_newline: bool,
    /// Whether `^` and `$` match at each line.
    anchors_lines: bool,
    ignores_spaces: bool,
    is_literal: bool,
}

impl Options {
    fn apply(&mut self, flags: &str) -> Result<()> {
        for flag in flags.chars() {
            match flag {
                'i' | 'c' => self.ignores_case = flag == 'i',
                'x' | 't' => self.ignores_spaces = flag == 'x',
                'q' => self.is_literal = true,
                'm' | 'n' | 'p' | 's' | 'w' => {
                    self.stops_at_newline = "mnp".contains(flag);
                    self.anchors_lines = "mnw".contains(flag);
                }
                _ => {
                    return Err(Error::unsupported(format!(
                        "regular expression flag \"{flag}\""
                    )));
                }
            }
        }
        Ok(())
    }
}

struct Parser<'a> {
    source: &'a str,
    rest: &'a str,
    options: Options,
    groups: usize,
}

/// Returns the tree of an expression, its number of capture groups, and the flags with which its parts are compiled.
pub(super) fn parse(source: &str, flags: &str) -> Result<(Node, usize, &'static str)> {
    let mut parser = Parser {
        source,
        rest: source,
        options: Options::default(),
        groups: 0,
    };
    if source.len() > MAX_BYTES {
        return Err(parser.invalid("it is too long"));
    }
    parser.options.apply(flags)?;
    while !parser.options.is_literal
        && let Some((flags, rest)) = parser
            .rest
            .strip_prefix("(?")
            .and_then(|rest| rest.split_once(')'))
        && flags.bytes().all(|flag| flag.is_ascii_alphabetic())
    {
        parser.options.apply(flags)?;
        parser.rest = rest;
    }

    let root = if parser.options.is_literal || parser.takes("***=") {
        Node::plain(regex::escape(parser.rest), None)
    } else {
        let root = parser.alternation(0)?;
        if !parser.rest.is_empty() {
            return Err(parser.invalid("parentheses are not balanced"));
        }
        root
    };
    Ok((
        root,
        parser.groups,
        if parser.options.ignores_case {
            "(?si)"
        } else {
            "(?s)"
        },
    ))
}

fn literal(letter: char) -> String {
    regex::escape(letter.encode_utf8(&mut [0; 4]))
}

/// Combines the parts of a sequence from the right.
fn sequence(mut parts: Vec<Node>) -> Node {
    let last = parts
        .pop()
        .unwrap_or_else(|| Node::plain(String::new(), None));
    parts.into_iter().rfold(last, |rest, first| {
        let source = format!("{}{}", first.source, rest.source);
        let preference = first.preference.or(rest.preference);
        if first.has_groups() || rest.has_groups() {
            Node::new(source, preference, Shape::Sequence(Box::new([first, rest])))
        } else {
            Node::plain(source, preference)
        }
    })
}

impl Parser<'_> {
    fn invalid(&self, reason: &str) -> Error {
        ErrorKind::Value.because(format!(
            "invalid regular expression \"{}\": {reason}",
            excerpt(self.source)
        ))
    }

    fn takes(&mut self, text: &str) -> bool {
        self.rest
            .strip_prefix(text)
            .map(|rest| self.rest = rest)
            .is_some()
    }

    fn letter(&mut self) -> Result<char> {
        let letter = self
            .rest
            .chars()
            .next()
            .ok_or_else(|| self.invalid("it ends unexpectedly"))?;
        self.rest = &self.rest[letter.len_utf8()..];
        Ok(letter)
    }

    /// Consumes the text up to `end`, and `end` itself.
    fn until(&mut self, end: &str) -> Result<String> {
        let (text, rest) = self
            .rest
            .split_once(end)
            .ok_or_else(|| self.invalid("brackets are not balanced"))?;
        self.rest = rest;
        Ok(text.to_owned())
    }

    fn skip_spaces(&mut self) {
        while self.options.ignores_spaces {
            self.rest = self.rest.trim_start();
            if !self.takes("#") {
                break;
            }
            self.rest = self.rest.split_once('\n').map_or("", |(_, rest)| rest);
        }
    }

    fn alternation(&mut self, depth: usize) -> Result<Node> {
        let mut branches = vec![self.branch(depth)?];
        while self.takes("|") {
            branches.push(self.branch(depth)?);
        }
        if branches.len() == 1 {
            return Ok(branches.remove(0));
        }

        let sources: Vec<&str> = branches.iter().map(|branch| &*branch.source).collect();
        let source = format!("(?:{})", sources.join("|"));
        let shape = if branches.iter().any(Node::has_groups) {
            Shape::Alternation(branches)
        } else {
            Shape::Plain
        };
        Ok(Node::new(source, Some(Preference::Longest), shape))
    }

    fn branch(&mut self, depth: usize) -> Result<Node> {
        let mut parts: Vec<Node> = Vec::new();
        self.skip_spaces();
        while !self.rest.is_empty() && !self.rest.starts_with(['|', ')']) {
            let atom = self.atom(depth)?;
            self.skip_spaces();
            let part = self.quantified(atom)?;
            self.skip_spaces();

            // A match is divided only at groups, and where the preference changes.
            match parts.last_mut() {
                Some(last)
                    if !last.has_groups()
                        && !part.has_groups()
                        && last
                            .preference
                            .zip(part.preference)
                            .is_none_or(|(this, other)| this == other) =>
                {
                    last.source += &part.source;
                    last.preference = last.preference.or(part.preference);
                }
                _ => parts.push(part),
            }
            if parts.len() > 2 * MAX_GROUPS {
                return Err(self.invalid("it is too complex"));
            }
        }
        Ok(sequence(parts))
    }

    fn atom(&mut self, depth: usize) -> Result<Node> {
        let source = match self.letter()? {
            '(' => return self.group(depth + 1),
            '[' if self.takes("[:<:]]") => r"\b{start}".into(),
            '[' if self.takes("[:>:]]") => r"\b{end}".into(),
            '[' => self.bracket()?,
            '.' if self.options.stops_at_newline => r"[^\n]".into(),
            anchor @ ('^' | '$') if self.options.anchors_lines => format!("(?m:{anchor})"),
            symbol @ ('.' | '^' | '$') => symbol.into(),
            '*' | '+' | '?' => return Err(self.invalid("a quantifier has no operand")),
            '\\' => self.escape()?,
            letter => literal(letter),
        };
        Ok(Node::plain(source, None))
    }

    fn group(&mut self, depth: usize) -> Result<Node> {
        if depth > MAX_DEPTH || self.groups == MAX_GROUPS {
            return Err(self.invalid("it is too complex"));
        }
        if ["?=", "?!", "?<=", "?<!"]
            .iter()
            .any(|start| self.rest.starts_with(start))
        {
            return Err(Error::unsupported(
                "lookahead or lookbehind in a regular expression",
            ));
        }
        let captures = !self.takes("?:");
        self.groups += usize::from(captures);
        let number = self.groups;

        let inner = self.alternation(depth)?;
        if !self.takes(")") {
            return Err(self.invalid("parentheses are not balanced"));
        }
        if !captures {
            return Ok(inner);
        }
        Ok(Node::new(
            inner.source.clone(),
            inner.preference,
            Shape::Group(number, Box::new(inner)),
        ))
    }

    fn quantified(&mut self, atom: Node) -> Result<Node> {
        let mut is_fixed = false;
        let (min, max) = if self.takes("*") {
            (0, None)
        } else if self.takes("+") {
            (1, None)
        } else if self.takes("?") {
            (0, Some(1))
        } else if self
            .rest
            .strip_prefix('{')
            .is_some_and(|rest| rest.starts_with(|first: char| first.is_ascii_digit()))
        {
            let bounds = self.until("}")?;
            let count = |text: &str| {
                text.parse::<u16>()
                    .map_err(|_| self.invalid("a repetition count is invalid"))
            };
            is_fixed = !bounds.contains(',');
            match bounds[1..]
                .split_once(',')
                .unwrap_or((&bounds[1..], &bounds[1..]))
            {
                (min, "") => (count(min)?, None),
                (min, max) => (count(min)?, Some(count(max)?)),
            }
        } else {
            return Ok(atom);
        };
        let is_lazy = self.takes("?");
        let preference = if is_fixed {
            atom.preference
        } else if is_lazy {
            Some(Preference::Shortest)
        } else {
            Some(Preference::Longest)
        };

        let repeated = |min: u16, max: Option<u16>| {
            let max = max.map_or(String::new(), |max| max.to_string());
            Node::plain(format!("(?:{}){{{min},{max}}}", atom.source), preference)
        };
        let repetition = repeated(min, max);
        let shape = match (min, max) {
            _ if !atom.has_groups() => Shape::Plain,
            (_, Some(0)) => Shape::Plain,
            // As in PostgreSQL, only the last repetition is captured.
            (1.., _) => {
                Shape::Sequence(Box::new([repeated(min - 1, max.map(|max| max - 1)), atom]))
            }
            (0, _) => {
                let rest = repeated(0, max.map(|max| max - 1));
                Shape::Repetition(Box::new([atom, rest]))
            }
        };
        Ok(Node {
            shape,
            ..repetition
        })
    }

    /// Translates what follows a backslash.
    fn escape(&mut self) -> Result<String> {
        let letter = self.letter()?;
        let (radix, max_digits) = match letter {
            'u' => (16, 4),
            'U' | 'x' => (16, 8),
            '0' => (8, 2),
            '1'..='9' => {
                return Err(Error::unsupported(
                    "a back reference in a regular expression",
                ));
            }
            'p' | 'P' if self.rest.starts_with('{') => {
                return Ok(format!("\\{letter}{}}}", self.until("}")?));
            }
            'a' | 'f' | 'n' | 'r' | 't' | 'v' | 's' | 'S' | 'w' | 'W' | 'A' | 'z' => {
                return Ok(format!("\\{letter}"));
            }
            _ if !letter.is_ascii_alphanumeric() => return Ok(literal(letter)),
            _ => {
                return Ok(match letter {
                    'b' => r"\x08",
                    'B' => r"\\",
                    'e' => r"\x1b",
                    'd' => "[0-9]",
                    'D' => "[^0-9]",
                    'm' => r"\b{start}",
                    'M' => r"\b{end}",
                    'y' => r"\b",
                    'Y' => r"\B",
                    'Z' => r"\z",
                    _ => return Err(self.invalid("an escape sequence is invalid")),
                }
                .into());
            }
        };
        let length = self
            .rest
            .chars()
            .take(max_digits)
            .take_while(|digit| digit.is_digit(radix))
            .count();
        let (digits, rest) = self.rest.split_at(length);
        self.rest = rest;
        let code = u32::from_str_radix(digits, radix)
            .ok()
            .or((letter == '0').then_some(0));
        code.and_then(char::from_u32)
            .map(literal)
            .ok_or_else(|| self.invalid("an escape sequence is invalid"))
    }

    fn bracket(&mut self) -> Result<String> {
        let is_negated = self.takes("^");
        let mut items = String::new();
        while items.is_empty() || !self.takes("]") {
            items += &self.bracket_item()?;
            if !self.rest.starts_with("-]") && self.takes("-") {
                items.push('-');
                items += &self.bracket_item()?;
            }
        }
        Ok(match is_negated {
            true if self.options.stops_at_newline => format!(r"[^{items}\n]"),
            true => format!("[^{items}]"),
            false => format!("[{items}]"),
        })
    }

    fn bracket_item(&mut self) -> Result<String> {
        Ok(match self.letter()? {
            '\\' => self.escape()?,
            '[' if self.takes(":") => match &*self.until(":]")? {
                "alpha" => r"\p{Alphabetic}".into(),
                "alnum" => r"\p{Alphabetic}0-9".into(),
                "upper" => r"\p{Uppercase}".into(),
                "lower" => r"\p{Lowercase}".into(),
                name @ ("ascii" | "blank" | "cntrl" | "digit" | "graph" | "print" | "punct"
                | "space" | "word" | "xdigit") => format!("[:{name}:]"),
                _ => return Err(self.invalid("a character class is invalid")),
            },
            '[' if self.rest.starts_with(['.', '=']) => {
                return Err(Error::unsupported(
                    "a collating element in a regular expression",
                ));
            }
            letter => literal(letter),
        })
    }
}
