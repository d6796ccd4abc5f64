//! The entry point for all syntaxes.

use crate::{
    MAX_QUERY_BYTES, ParseError, Query, classic,
    error::SyntaxError,
    leaf::{Leaves, Resolve},
    query::Operator,
    simple,
};

/// The maximum number of corrections in one suggestion.
const MAX_CORRECTIONS: usize = 16;

/// A query syntax.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Syntax {
    /// Lucene's classic syntax, in which AND and OR have no precedence.
    #[default]
    Classic,
    /// Lucene's simple syntax, which has no syntax errors.
    Simple,
    /// The classic syntax with precedence: adjacent words bind first, then AND, then OR.
    Strict,
}

/// A query parser.
#[derive(Clone, Copy, Debug, Default)]
pub struct Parser {
    /// The query syntax.
    pub syntax: Syntax,
    /// The default operator.
    pub operator: Operator,
    /// Whether `*` and `?` are allowed as the first character, which requires scanning all terms of the field.
    pub leading_wildcards: bool,
}

/// A parsed query.
#[derive(Clone, Debug, PartialEq)]
pub struct Parsed {
    /// The query.
    pub query: Query,
    /// Notes on parts of the query that may not behave as expected.
    pub notes: Vec<&'static str>,
}

impl Parser {
    /// Parses a query.
    ///
    /// # Errors
    /// Fails on a syntax error, if a limit is exceeded, or if `resolve` rejects a leaf.
    pub fn parse(self, text: &str, resolve: Resolve<'_>) -> Result<Parsed, ParseError> {
        self.read(text, resolve).map_err(|error| ParseError {
            position: text[..error.at].chars().count() + 1,
            message: error.message.clone(),
            suggestion: self.corrected(text, error, resolve),
        })
    }

    fn read(self, text: &str, resolve: Resolve<'_>) -> Result<Parsed, SyntaxError> {
        if text.len() > MAX_QUERY_BYTES {
            return Err(SyntaxError::new(
                0,
                format!("the query exceeds the limit of {MAX_QUERY_BYTES} bytes"),
            ));
        }
        let leaves = Leaves::new(resolve);
        let (query, notes) = match self.syntax {
            Syntax::Simple => (simple::read(text, self.operator, leaves)?, Vec::new()),
            Syntax::Classic | Syntax::Strict => {
                let options = classic::Options {
                    is_strict: self.syntax == Syntax::Strict,
                    operator: self.operator,
                    leading_wildcards: self.leading_wildcards,
                };
                classic::read(text, options, leaves)?
            }
        };
        let query = query.unwrap_or(Query::of(Vec::new()));
        Ok(Parsed { query, notes })
    }

    /// Applies corrections one at a time until the text parses.
    fn corrected(self, text: &str, mut error: SyntaxError, resolve: Resolve<'_>) -> Option<String> {
        let mut text = text.to_owned();
        for _ in 0..MAX_CORRECTIONS {
            let (bytes, replacement) = error.correction?;
            text.replace_range(bytes, &replacement);
            text = text.trim_matches(' ').to_owned();
            match self.read(&text, resolve) {
                Ok(_) => return Some(text),
                Err(next) => error = next,
            }
        }
        None
    }
}

/// Escapes each character that is special in the classic syntax with a backslash.
pub fn escape(text: &str) -> String {
    let mut escaped = String::with_capacity(text.len());
    for letter in text.chars() {
        if "\\+-!():^[]\"{}~*?|&/".contains(letter) {
            escaped.push('\\');
        }
        escaped.push(letter);
    }
    escaped
}
