use crate::text::{escaped, is_unreserved, push_escape};

/// A rule's path pattern, normalised and split at its wildcards.
#[derive(Clone)]
pub struct Pattern {
    /// The literal segments between wildcards. The first must match the start of the path.
    segments: Vec<Box<str>>,
    /// Whether the pattern ends in `$`, so that the last segment must match the end of the path.
    is_anchored: bool,
    octets: usize,
}

impl Pattern {
    /// Parses a rule's value. Returns `None` if it can never match: it is empty, or starts with neither `/` nor `*`.
    pub fn new(value: &[u8]) -> Option<Pattern> {
        let (value, is_anchored) = match value {
            [rest @ .., b'$'] => (rest, true),
            _ => (value, false),
        };
        if !matches!(value.first(), Some(b'/' | b'*')) {
            return None;
        }
        let normal = normalise(value, Wildcards::Preserved);
        // Collapse adjacent wildcards. The first and last segments are kept because they anchor the start and end of
        // the path.
        let count = normal.split('*').count();
        let segments = normal.split('*').enumerate();
        let segments = segments
            .filter(|(at, segment)| *at == 0 || at + 1 == count || !segment.is_empty())
            .map(|(_, segment)| segment.into())
            .collect();
        Some(Pattern {
            octets: normal.len() + usize::from(is_anchored),
            segments,
            is_anchored,
        })
    }

    /// Returns the pattern's specificity: its length in octets, including wildcards.
    pub fn octets(&self) -> usize {
        self.octets
    }

    /// Returns whether the pattern matches a prefix of a normalised path.
    ///
    /// Each segment is matched at its first occurrence after the previous one: if a later occurrence leads to a match,
    /// so does the first. No backtracking is needed.
    pub fn matches(&self, path: &str) -> bool {
        let Some(mut rest) = path.strip_prefix(&*self.segments[0]) else {
            return false;
        };
        let [_, middle @ .., last] = &*self.segments else {
            return !self.is_anchored || rest.is_empty();
        };
        for segment in middle {
            match rest.find(&**segment) {
                Some(at) => rest = &rest[at + segment.len()..],
                None => return false,
            }
        }
        if self.is_anchored {
            rest.ends_with(&**last)
        } else {
            rest.contains(&**last)
        }
    }
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum Wildcards {
    Preserved,
    Escaped,
}

/// Normalises a URL's path and query for matching against rules, dropping any fragment.
pub fn normalise_path(path_and_query: &str) -> String {
    let end = path_and_query.find('#').unwrap_or(path_and_query.len());
    normalise(&path_and_query.as_bytes()[..end], Wildcards::Escaped)
}

/// Normalises a rule or path (RFC 9309, section 2.2.2). Non-ASCII octets and characters that are invalid in URIs are
/// percent-encoded, unreserved characters are decoded, and escapes are upper-cased. Reserved characters in a path are
/// left as they are, because `/` and `%2F` differ there. In a query, both forms of `/`, `?`, `:` and `@` are allowed
/// (RFC 3986, section 3.4), so they are decoded. This matches the RFC's examples.
///
/// `*` and `$` in a path are escaped, so that a rule can match them as `%2A` and `%24` (section 2.2.3).
fn normalise(bytes: &[u8], wildcards: Wildcards) -> String {
    let mut out = String::with_capacity(bytes.len() + 8);
    let mut is_query = false;
    let mut at = 0;
    while let Some(&byte) = bytes.get(at) {
        if let Some(octet) = escaped(&bytes[at..]) {
            at += 3;
            if is_unreserved(octet) || is_query && matches!(octet, b'/' | b'?' | b':' | b'@') {
                out.push(char::from(octet));
            } else {
                push_escape(&mut out, octet);
            }
            continue;
        }
        at += 1;
        match byte {
            b'*' if wildcards == Wildcards::Preserved => out.push('*'),
            b'*' | b'$' => push_escape(&mut out, byte),
            b'?' => {
                is_query = true;
                out.push('?');
            }
            b'"' | b'<' | b'>' | b'\\' | b'^' | b'`' | b'{' | b'|' | b'}' => {
                push_escape(&mut out, byte);
            }
            0x21..=0x7e => out.push(char::from(byte)),
            _ => push_escape(&mut out, byte),
        }
    }
    out
}

#[cfg(test)]
mod tests {
    use super::*;

    #[track_caller]
    fn check(rule: &str, path: &str, expected: bool) {
        let pattern = Pattern::new(rule.as_bytes()).unwrap();
        assert_eq!(
            pattern.matches(&normalise_path(path)),
            expected,
            "{rule} {path}"
        );
    }

    #[test]
    fn wildcards_match_anything() {
        check("/*", "/", true);
        check("*", "/", true);
        check("/a*b", "/ab", true);
        check("/a*b", "/axxbxx", true);
        check("/a*b$", "/axxbxx", false);
        check("/a*b$", "/axbxxb", true);
        check("/a**b", "/ab", true);
        check("/**$", "/x", true);
        check("/a*", "/a", true);
        check("/ab*b$", "/ab", false);
        check("/$", "/", true);
        check("/$", "/x", false);
        check("/a$b", "/a$b", true);
        check("/a$b", "/a%24b", true);
        check("/a%2Ab", "/a*b", true);
        check("/a%2Ab", "/axb", false);
        check("*$", "/anything", true);
    }

    #[test]
    fn many_wildcards_do_not_cause_exponential_backtracking() {
        let rule = format!("/{}b", "*a".repeat(2_000));
        let path = format!("/{}", "a".repeat(8_000));
        check(&rule, &path, false);
    }

    #[test]
    fn patterns_without_a_leading_slash_or_wildcard_are_rejected() {
        for value in ["", "$", "a/b", "?q"] {
            assert!(Pattern::new(value.as_bytes()).is_none(), "{value}");
        }
    }
}
