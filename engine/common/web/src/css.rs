//! Extracts URLs from a style sheet, using the tokenizer of `cssparser`.
//!
//! Finds `url()`, quoted or not, `src()`, and the strings in `@import` and `image-set()`. Skips `@namespace` names and
//! same-document references (`url(#gradient)`), which are not links.

use crate::{Limits, Link, LinkKind, Problem, limits::Problems, link::Draft, text::Cursor};
use cssparser::{Parser, Token};
use std::borrow::Cow;
use url::Url;

/// A URL in a style sheet.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct CssUrl {
    /// The reference, with escapes decoded.
    pub url: String,
    /// Whether it is another style sheet, from `@import`.
    pub is_import: bool,
    /// The byte offset of its token.
    pub offset: usize,
}

/// Returns the URLs in a style sheet, a `<style>` element or a `style` attribute, in order.
///
/// An `@import` is reported at any position, because the author intended it as a link, although browsers ignore one
/// that follows other rules.
pub fn urls(css: &str) -> Urls<'_> {
    Urls {
        css,
        at: 0,
        depth: 0,
        image_set: None,
        rule: Rule::Other,
    }
}

/// The iterator returned by [`urls`].
#[derive(Clone, Debug)]
pub struct Urls<'a> {
    css: &'a str,
    at: usize,
    /// The number of open parentheses.
    depth: usize,
    /// The parenthesis depth inside the current `image-set()`.
    image_set: Option<usize>,
    rule: Rule,
}

/// The at-rule whose prelude is being parsed, if relevant.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Rule {
    Import,
    Namespace,
    Other,
}

/// The links and problems of a standalone style sheet.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct StyleSheet {
    /// The links, in order.
    pub links: Vec<Link>,
    /// Document-level problems.
    pub problems: Vec<Problem>,
}

/// Extracts the links of a style sheet fetched from `document`.
pub fn parse(css: &str, document: &Url, limits: &Limits) -> StyleSheet {
    let mut sheet = StyleSheet::default();
    let mut problems = Problems::default();
    let mut cursor = Cursor::new(css);
    for found in urls(css) {
        if sheet.links.len() >= limits.links {
            problems.add(
                Problem::TooManyLinks {
                    limit: limits.links,
                },
                limits,
            );
            break;
        }
        let mut draft = draft(&found, Cow::Borrowed("style"), "", limits);
        draft.link.ordinal = sheet.links.len() as u32;
        (draft.link.line, draft.link.column) = cursor.at(found.offset);
        sheet.links.push(draft.resolve(document, limits));
    }
    sheet.problems = problems.into_vec();
    sheet
}

pub(crate) fn draft(
    found: &CssUrl,
    element: Cow<'static, str>,
    attribute: &'static str,
    limits: &Limits,
) -> Draft {
    let kind = if found.is_import {
        LinkKind::CssImport
    } else {
        LinkKind::Css
    };
    Draft::new(kind, &found.url, element, attribute, limits)
}

impl Iterator for Urls<'_> {
    type Item = CssUrl;

    fn next(&mut self) -> Option<CssUrl> {
        loop {
            let offset = self.at;
            let token = self.token()?;
            let Some(url) = self.handle(token) else {
                continue;
            };

            let rule = self.rule;
            if rule == Rule::Import {
                self.rule = Rule::Other;
            }
            // `url(#x)` refers to an element of the same document, regardless of the base URL.
            if rule != Rule::Namespace && !url.starts_with('#') {
                return Some(CssUrl {
                    url,
                    is_import: rule == Rule::Import,
                    offset,
                });
            }
        }
    }
}

impl<'a> Urls<'a> {
    /// Consumes a token.
    fn token(&mut self) -> Option<Token<'a>> {
        // A parser would skip or recurse into the block that its last token opened. A new one reads on, so nesting needs
        // no limit, and an unbalanced bracket hides no URL.
        let mut parser = Parser::new(&self.css[self.at..]);
        let token = parser
            .next_including_whitespace_and_comments()
            .ok()?
            .clone();
        self.at += parser.position().byte_index();
        Some(token)
    }

    /// Tracks the context, and returns the URL that starts with this token, if any.
    fn handle(&mut self, token: Token<'a>) -> Option<String> {
        match token {
            Token::UnquotedUrl(url) => return Some(url.to_string()),
            Token::QuotedString(url) => {
                if self.rule == Rule::Import || self.image_set == Some(self.depth) {
                    return Some(url.to_string());
                }
            }
            Token::Function(name) => {
                self.depth += 1;
                let is = |function: &str| name.eq_ignore_ascii_case(function);
                if is("url") || is("src") {
                    return self.string_argument();
                }
                if is("image-set") || is("-webkit-image-set") {
                    self.image_set = Some(self.depth);
                }
            }
            Token::AtKeyword(name) => {
                self.rule = if name.eq_ignore_ascii_case("import") {
                    Rule::Import
                } else if name.eq_ignore_ascii_case("namespace") {
                    Rule::Namespace
                } else {
                    Rule::Other
                };
            }
            Token::ParenthesisBlock => self.depth += 1,
            Token::CloseParenthesis => {
                if self.image_set == Some(self.depth) {
                    self.image_set = None;
                }
                self.depth = self.depth.saturating_sub(1);
            }
            Token::Semicolon | Token::CurlyBracketBlock | Token::CloseCurlyBracket => {
                self.rule = Rule::Other;
                self.image_set = None;
                self.depth = 0;
            }
            _ => {}
        }
        None
    }

    /// Consumes the first argument of a function, if it is a string.
    fn string_argument(&mut self) -> Option<String> {
        let rest = self.css[self.at..].trim_ascii_start();
        if !rest.starts_with(['"', '\'']) {
            return None;
        }
        self.at = self.css.len() - rest.len();
        match self.token()? {
            Token::QuotedString(url) => Some(url.to_string()),
            _ => None,
        }
    }
}

/// Returns whether a style attribute can contain a URL. This is a fast check, and most cannot.
pub(crate) fn may_have_urls(css: &str) -> bool {
    // In a style attribute, URLs occur only inside functions.
    css.contains('(')
}

#[cfg(test)]
mod tests {
    use super::*;

    #[track_caller]
    fn check(css: &str, expected: &[&str]) {
        let found: Vec<String> = urls(css)
            .map(|url| format!("{}{}", if url.is_import { "@" } else { "" }, url.url))
            .collect();
        assert_eq!(found, expected, "{css:?}");
    }

    #[test]
    fn urls_are_found_quoted_or_not() {
        check("a{background:url(a.png)}", &["a.png"]);
        check(
            "a{background:URL( 'a b.png' ) , url(\t\"c\")}",
            &["a b.png", "c"],
        );
        check("a{b:url()}", &[""]);
        check("a{b:url(x", &["x"]);
        check("a{b:url('x", &["x"]);
        check("a{b:u\\72l(x) \\75 rl(y)}", &["x", "y"]);
        check("a{b:curl(x) url (y) #url(z) 1url(w) -url(v)}", &[]);
        check(
            "@font-face{src:local(x),url(f.woff2)format('woff2')}",
            &["f.woff2"],
        );
        check("a{filter:url(#f);mask:url(m.svg#f)}", &["m.svg#f"]);
        check("a{b:src('x') src(var(--y))}", &["x"]);
    }

    #[test]
    fn escapes_are_decoded() {
        check("a{b:url(a\\)b)}", &["a)b"]);
        check(
            "a{b:url(\\26 amp) url(\\000041B) url(\\0) url(\\110000)}",
            &["&amp", "AB", "\u{fffd}", "\u{fffd}"],
        );
        check("a{b:url('a\\\nb\\'c')}", &["ab'c"]);
        check("a{b:url(\\\u{e9}\u{e9})}", &["\u{e9}\u{e9}"]);
        check("a{b:url('x\\", &["x"]);
        check("a{b:url(x\\", &["x\u{fffd}"]);
    }

    #[test]
    fn comments_strings_namespaces_and_malformed_urls_are_skipped() {
        check("/* url(a) */ b{c:url(d)} /* url(e)", &["d"]);
        check("a{content:\"url(b)\"} c::after{content:'\\'url(d)'}", &[]);
        check("a{b:url(a b) url(c\"d) url(e(f) ;g:url(h)}", &["h"]);
        check("a{b:url('c\n);d:url(e)}", &["e"]);
        check(
            "@namespace svg url(http://www.w3.org/2000/svg);a{b:url(c)}",
            &["c"],
        );
        check("@namespace 'http://www.w3.org/2000/svg';", &[]);
        check("@charset 'utf-8';", &[]);
        check("a{b:url(a\\\nb) url(c)}", &["c"]);
        check("\\", &[]);
        check("\\\n", &[]);
    }

    #[test]
    fn imports_and_image_sets_take_strings() {
        check(
            "@import 'a.css' screen;@IMPORT url(b.css);@import \"c\"",
            &["@a.css", "@b.css", "@c"],
        );
        check("@im\\70ort 'x' supports(y: url(z))", &["@x", "z"]);
        check("@media print{a{content:'b'}}", &[]);
        check(
            "a{b:image-set('a' 1x, 'b' type('image/png') 2x, url(c) 3x), 'd'}",
            &["a", "b", "c"],
        );
        check("a{b:-webkit-image-set(\"a\" 1x);content:'b'}", &["a"]);
        check("a{b:image-set('a' 1x;content:'b'}", &["a"]);
    }

    #[test]
    fn stylesheet_links_have_resolved_urls_positions_and_a_limit() {
        let document = Url::parse("https://h/css/a.css").unwrap();
        let css = "/*\n*/ @import '../b.css';\n  a{b:url(data:,x)}";
        let sheet = parse(css, &document, &Limits::default());
        let [import, data] = &*sheet.links else {
            panic!("{sheet:?}")
        };
        assert_eq!(
            import.target.as_ref().unwrap().url().unwrap().as_str(),
            "https://h/b.css"
        );
        assert_eq!(
            (import.kind, import.line, import.column),
            (LinkKind::CssImport, 2, 12)
        );
        assert_eq!(
            (data.kind, data.line, data.column, data.ordinal),
            (LinkKind::Css, 3, 7, 1)
        );
        let limits = Limits {
            links: 1,
            ..Limits::default()
        };
        let sheet = parse(css, &document, &limits);
        assert_eq!(sheet.problems, [Problem::TooManyLinks { limit: 1 }]);
        assert_eq!(sheet.links.len(), 1);
    }
}
