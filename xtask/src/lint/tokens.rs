//! Flattens Rust source into words and punctuation with line numbers, without comments and literals.

use crate::XtaskError;
use proc_macro2::{Delimiter, Spacing, Span, TokenStream, TokenTree};
use std::path::Path;

/// A word or punctuation token.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Token {
    /// An identifier, a keyword, `::`, or any other single character.
    pub text: String,
    /// The one-based line number.
    pub line: usize,
}

/// Tokenizes the source of `file`.
pub fn tokens(file: &Path, source: &str) -> Result<Vec<Token>, XtaskError> {
    let stream: TokenStream = source.parse().map_err(|error: proc_macro2::LexError| {
        let line = error.span().start().line;
        XtaskError::Usage(format!("{}:{line}: invalid Rust syntax", file.display()))
    })?;

    let mut tokens = Vec::new();
    flatten(stream, &mut tokens);
    // Otherwise the library keeps a copy of every file.
    proc_macro2::extra::invalidate_current_thread_spans();
    Ok(tokens)
}

fn flatten(stream: TokenStream, tokens: &mut Vec<Token>) {
    let token = |text: String, span: Span| Token {
        text,
        line: span.start().line,
    };

    let mut trees = stream.into_iter().peekable();
    while let Some(tree) = trees.next() {
        match tree {
            TokenTree::Ident(word) => tokens.push(token(word.to_string(), word.span())),
            TokenTree::Literal(_) => {}
            TokenTree::Punct(mark) => {
                let mut text = mark.to_string();
                let starts_separator = mark.as_char() == ':' && mark.spacing() == Spacing::Joint;
                if starts_separator && trees.next_if(is_colon).is_some() {
                    text.push(':');
                }
                if mark.as_char() == '#' && trees.next_if(is_doc_attribute).is_some() {
                    continue;
                }
                tokens.push(token(text, mark.span()));
            }
            TokenTree::Group(group) => {
                let (open, close) = match group.delimiter() {
                    Delimiter::Brace => ("{", "}"),
                    Delimiter::Bracket => ("[", "]"),
                    Delimiter::Parenthesis | Delimiter::None => ("(", ")"),
                };
                tokens.push(token(open.into(), group.span_open()));
                flatten(group.stream(), tokens);
                tokens.push(token(close.into(), group.span_close()));
            }
        }
    }
}

fn is_colon(tree: &TokenTree) -> bool {
    matches!(tree, TokenTree::Punct(mark) if mark.as_char() == ':')
}

/// Returns whether `tree` is `[doc = ...]`, which is how a doc comment is tokenized.
fn is_doc_attribute(tree: &TokenTree) -> bool {
    let TokenTree::Group(group) = tree else {
        return false;
    };
    let first = group.stream().into_iter().next();
    matches!(first, Some(TokenTree::Ident(word)) if word == "doc")
}

#[cfg(test)]
mod tests {
    use super::*;

    fn texts(source: &str) -> Vec<String> {
        let tokens = tokens(Path::new("lib.rs"), source).unwrap();
        tokens.into_iter().map(|token| token.text).collect()
    }

    #[test]
    fn tokenizer_skips_comments_and_literals() {
        let source =
            "a // b\n/* c /* d */ e */ /// o\nf::g \"h \\\" i\" r#\"j \" k\"# b'l' '\\'' br\"n\"";
        assert_eq!(texts(source), ["a", "f", "::", "g"]);
    }

    #[test]
    fn lifetimes_are_not_parsed_as_char_literals() {
        assert_eq!(texts("x: &'a str 'b'"), ["x", ":", "&", "'", "a", "str"]);
    }

    #[test]
    fn line_numbers_account_for_multiline_comments_and_strings() {
        let found = tokens(Path::new("lib.rs"), "/*\n\n*/ \"\n\" x").unwrap();
        assert_eq!(found[0].line, 4);
    }

    #[test]
    fn truncated_source_is_an_error() {
        for source in ["\"abc", "'\\", "r#\"x", "/* /*", "f("] {
            let error = tokens(Path::new("lib.rs"), source).unwrap_err();
            assert_eq!(error.to_string(), "lib.rs:1: invalid Rust syntax");
        }
    }
}
