//! Finds bare URLs (GitHub Flavored Markdown, section 6.9).
//!
//! They are matched in the source, because a URL takes precedence over the emphasis and escapes within it.

use super::characters::is_punctuation;
use std::ops::Range;

const SCHEMES: [&str; 3] = ["https://", "http://", "ftp://"];
/// The prefix of a bare URL without a scheme.
pub const WWW: &str = "www.";
/// The maximum length of a domain name, in bytes.
const MAX_DOMAIN_BYTES: usize = 255;

/// Scans the pieces of text of one block, in order.
#[derive(Default)]
pub struct Scanner {
    /// The number of unclosed `[`. No URL is recognised after one.
    brackets: usize,
    /// The end of the last URL.
    end: usize,
}

impl Scanner {
    /// Returns whether the markup at `offset` is part of a URL that began before it.
    pub fn covers(&self, offset: usize) -> bool {
        offset < self.end
    }

    /// Returns the URLs that begin within `text`. `source` is the document up to the end of the block.
    pub fn scan(&mut self, source: &str, text: Range<usize>) -> Vec<Range<usize>> {
        let mut urls = Vec::new();
        for offset in text {
            if self.covers(offset) {
                continue;
            }
            match source.as_bytes().get(offset) {
                Some(b'[') if !is_escaped(source, offset) => self.brackets += 1,
                Some(b']') if !is_escaped(source, offset) => {
                    self.brackets = self.brackets.saturating_sub(1);
                }
                Some(b'h' | b'H' | b'f' | b'F' | b'w') if self.brackets == 0 => {
                    if let Some(url) = url_at(source, offset) {
                        self.end = offset + url.len();
                        urls.push(offset..self.end);
                    }
                }
                _ => {}
            }
        }
        urls
    }
}

fn is_escaped(source: &str, offset: usize) -> bool {
    let before = source[..offset].bytes().rev();
    before.take_while(|byte| *byte == b'\\').count() % 2 == 1
}

fn is_space(character: char) -> bool {
    matches!(character, ' ' | '\t' | '\n' | '\r')
}

/// Returns the URL that begins at `offset`, if there is one.
fn url_at(source: &str, offset: usize) -> Option<&str> {
    let (before, rest) = source.split_at(offset);
    let domain = if rest.starts_with(WWW) {
        // The marker of a block quote or a table cell precedes the start of the text.
        let line = before.trim_end_matches(['>', '|']);
        let is_first = before.ends_with('|') || line.is_empty() || line.ends_with('\n');
        let follows_delimiter =
            before.ends_with(is_space) || before.ends_with(['*', '_', '~', '(']);
        (is_first || follows_delimiter).then_some(rest)?
    } else {
        let scheme = SCHEMES.iter().find(|scheme| {
            rest.get(..scheme.len())
                .is_some_and(|start| start.eq_ignore_ascii_case(scheme))
        })?;
        let follows_letter = before.ends_with(|last: char| last.is_ascii_alphabetic());
        (!follows_letter).then_some(&rest[scheme.len()..])?
    };
    if !is_domain(domain) {
        return None;
    }

    let end = rest.find(|character| is_space(character) || character == '<');
    Some(without_trailing_punctuation(
        &rest[..end.unwrap_or(rest.len())],
    ))
}

/// Returns whether a text begins with a domain name that has no underscore in its last two labels.
fn is_domain(text: &str) -> bool {
    if !text.starts_with(|first: char| !first.is_whitespace() && !is_punctuation(first)) {
        return false;
    }

    // cmark-gfm does not examine the last character of a block, which may close an emphasis.
    let text = text.trim_end_matches(is_space).as_bytes();
    let name = &text[..MAX_DOMAIN_BYTES.min(text.len() - 1)];
    let is_in_name = |byte: &&u8| byte.is_ascii_alphanumeric() || b"-_.".contains(byte);
    let name = &name[..name.iter().take_while(is_in_name).count()];
    let mut labels = name.rsplit(|byte| *byte == b'.').take(2);
    !labels.any(|label| label.contains(&b'_'))
}

/// Strips trailing punctuation, unmatched closing parentheses, and entity references.
fn without_trailing_punctuation(mut url: &str) -> &str {
    let mut unmatched = url
        .matches(')')
        .count()
        .saturating_sub(url.matches('(').count());
    loop {
        if let Some(rest) = url.strip_suffix(['?', '!', '.', ',', ':', '*', '_', '~', '\'', '"']) {
            url = rest;
        } else if let Some(rest) = url.strip_suffix(';') {
            let before_name = rest.trim_end_matches(|last: char| last.is_ascii_alphabetic());
            let before_entity = before_name.strip_suffix('&');
            url = before_entity
                .filter(|_| before_name.len() < rest.len())
                .unwrap_or(rest);
        } else if let Some(rest) = url.strip_suffix(')').filter(|_| unmatched > 0) {
            unmatched -= 1;
            url = rest;
        } else {
            return url;
        }
    }
}
