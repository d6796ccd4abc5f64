//! Lucene's query syntaxes and regular expressions.
//!
//! - A [`Parser`] parses text in a [`Syntax`] and returns a [`Query`], which prints in Lucene's format.
//! - The parser is independent of any index. It passes each [`Leaf`] to the caller, which resolves the fields and their
//!   [`Analysis`].
//! - A [`Pattern`] matches terms against a wildcard or a regular expression.
//!
//! Exceeding a limit returns an error that names the limit; nothing is silently truncated.

mod classic;
mod error;
mod leaf;
mod lexer;
mod parser;
mod pattern;
mod print;
mod query;
mod simple;

pub use error::ParseError;
pub use leaf::{Analysis, Fuzziness, Leaf, Resolve, TermSlot, Wording};
pub use parser::{Parsed, Parser, Syntax, escape};
pub use pattern::{Case, MAX_STATES, Pattern, PatternState};
pub use query::{
    End, Fuzzy, MAX_CLAUSES, MAX_DEPTH, MAX_QUERY_BYTES, Number, Occur, Operator, Phrase, Query,
    Test,
};
