//! A minimal Rust tokenizer for the source scan. It yields words and punctuation with line numbers, and drops comments
//! and literals.

/// A word or punctuation token.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Token<'a> {
    /// An identifier, a keyword, `::`, or any other single character. Literals are dropped.
    pub text: &'a str,
    /// The one-based line number.
    pub line: usize,
}

/// Tokenizes a source file. Invalid code may produce wrong tokens, but never a panic.
pub fn tokens(source: &str) -> Vec<Token<'_>> {
    scan(source).found
}

/// Returns the string and character literals of a source file, with their quotes.
pub(super) fn literals(source: &str) -> Vec<Token<'_>> {
    scan(source).literals
}

fn scan(source: &str) -> Scanner<'_> {
    let mut scanner = Scanner {
        source,
        at: 0,
        line: 1,
        found: Vec::new(),
        literals: Vec::new(),
    };
    while scanner.step() {}
    scanner
}

struct Scanner<'a> {
    source: &'a str,
    at: usize,
    line: usize,
    found: Vec<Token<'a>>,
    literals: Vec<Token<'a>>,
}

impl<'a> Scanner<'a> {
    fn rest(&self) -> &'a str {
        &self.source[self.at..]
    }

    /// Consumes the next `length` bytes and advances the line count.
    fn take(&mut self, length: usize) -> &'a str {
        let taken = &self.rest()[..length];
        self.line += taken.matches('\n').count();
        self.at += length;
        taken
    }

    fn push(&mut self, length: usize) {
        let line = self.line;
        let text = self.take(length);
        self.found.push(Token { text, line });
    }

    fn step(&mut self) -> bool {
        let rest = self.rest();
        let Some(first) = rest.chars().next() else {
            return false;
        };
        if rest.starts_with("//") {
            self.take(rest.find('\n').unwrap_or(rest.len()));
        } else if rest.starts_with("/*") {
            self.take(block_comment(rest));
        } else if let Some(length) = literal(rest) {
            let line = self.line;
            let text = self.take(length);
            self.literals.push(Token { text, line });
        } else if is_word(first) {
            self.push(rest.find(|c| !is_word(c)).unwrap_or(rest.len()));
        } else if rest.starts_with("::") {
            self.push(2);
        } else if first.is_whitespace() {
            self.take(first.len_utf8());
        } else {
            self.push(first.len_utf8());
        }
        true
    }
}

fn is_word(c: char) -> bool {
    c == '_' || c.is_alphanumeric()
}

/// Returns the length of a block comment, including nested ones.
fn block_comment(text: &str) -> usize {
    let mut depth = 0;
    let mut at = 0;
    while at < text.len() {
        let rest = &text[at..];
        if rest.starts_with("/*") {
            depth += 1;
            at += 2;
        } else if rest.starts_with("*/") {
            depth -= 1;
            at += 2;
        } else {
            at += rest.chars().next().map_or(1, char::len_utf8);
        }
        if depth == 0 {
            break;
        }
    }
    at
}

/// Returns the length of the string or character literal at the start of `text`, including its prefix.
fn literal(text: &str) -> Option<usize> {
    let prefix = ["br", "cr", "r", "b", "c"].iter().find(|p| {
        let quoted = text.strip_prefix(**p).is_some_and(|rest| {
            let raw = p.ends_with('r');
            rest.starts_with('"')
                || (raw && rest.trim_start_matches('#').starts_with('"'))
                || (**p == "b" && rest.starts_with('\''))
        });
        text.starts_with(**p) && quoted
    });
    let prefix = prefix.copied().unwrap_or("");
    let body = &text[prefix.len()..];
    let length = match (prefix.ends_with('r'), body.chars().next()?) {
        (true, _) => {
            let hashes = body.len() - body.trim_start_matches('#').len();
            let end = format!("\"{}", "#".repeat(hashes));
            let inside = &body[hashes + 1..];
            inside
                .find(&end)
                .map_or(body.len(), |i| hashes + 1 + i + end.len())
        }
        (false, '"') => quoted(body, '"'),
        (false, '\'') => character(body)?,
        _ => return None,
    };
    Some(prefix.len() + length)
}

/// Returns the length of a literal delimited by `quote`, handling escapes.
fn quoted(text: &str, quote: char) -> usize {
    let mut escaped = false;
    for (i, c) in text.char_indices().skip(1) {
        match c {
            _ if escaped => escaped = false,
            '\\' => escaped = true,
            c if c == quote => return i + 1,
            _ => {}
        }
    }
    text.len()
}

/// Returns the length of a character literal, or `None` for a lifetime.
fn character(text: &str) -> Option<usize> {
    let mut chars = text.char_indices().skip(1);
    let (_, first) = chars.next()?;
    if first == '\\' {
        return Some(quoted(text, '\''));
    }
    let (end, second) = chars.next()?;
    (second == '\'').then_some(end + 1)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn texts(source: &str) -> Vec<&str> {
        tokens(source).iter().map(|t| t.text).collect()
    }

    #[test]
    fn tokenizer_skips_comments_and_literals() {
        let source =
            "a // b\n/* c /* d */ e */ f::g \"h \\\" i\" r#\"j \" k\"# b'l' '\\'' 'm' br\"n\"";
        assert_eq!(texts(source), ["a", "f", "::", "g"]);
    }

    #[test]
    fn lifetimes_are_not_parsed_as_char_literals() {
        assert_eq!(
            texts("&'a str 'b' r#type"),
            ["&", "'", "a", "str", "r", "#", "type"]
        );
    }

    #[test]
    fn line_numbers_account_for_multiline_comments_and_strings() {
        let found = tokens("/*\n\n*/ \"\n\" x");
        assert_eq!(found, [Token { text: "x", line: 4 }]);
    }

    #[test]
    fn truncated_source_does_not_panic() {
        for source in ["\"abc", "'", "'\\", "r#\"x", "/* /*", "b", "r", "r#"] {
            tokens(source);
        }
    }
}
