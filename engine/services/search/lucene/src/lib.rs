//! Lucene's query syntaxes and regular expressions.
//!
//! - A [`Parser`] reads a text in a [`Syntax`] and returns a [`Query`], which prints as Lucene prints it.
//! - The parser knows no index. It hands each [`Leaf`] to its caller, who knows the fields and their [`Analysis`].
//! - A [`Pattern`] matches terms against a wildcard or a regular expression.
//!
//! Every bound is an error that names it: nothing is cut silently.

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
pub use leaf::{Analysis, Fuzziness, Leaf, Place, Wording};
pub use parser::{Operator, Parsed, Parser, Resolve, Syntax, escape};
pub use pattern::{Case, MAX_STATES, Pattern, PatternState};
pub use query::{
    End, Fuzzy, MAX_CLAUSES, MAX_DEPTH, MAX_QUERY_BYTES, Number, Occur, Phrase, Query, Test,
};
