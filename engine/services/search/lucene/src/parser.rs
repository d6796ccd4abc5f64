//! The entry to all syntaxes.

use crate::{Leaf, MAX_QUERY_BYTES, Occur, ParseError, Query, classic, error::Fault, simple};

/// The most corrections that a suggestion makes.
const MAX_CORRECTIONS: usize = 16;

/// A way to write queries.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Syntax {
    /// Lucene's classic syntax, in which AND and OR have no precedence.
    #[default]
    Classic,
    /// Lucene's simple syntax, which has no syntax errors.
    Simple,
    /// The classic syntax with precedence: words side by side bind first, then AND, then OR.
    Strict,
}

/// The meaning of words that stand side by side.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Operator {
    /// One of them must match.
    #[default]
    Or,
    /// All must match.
    And,
}

impl Operator {
    /// The role of such words.
    pub fn occur(self) -> Occur {
        match self {
            Operator::Or => Occur::Should,
            Operator::And => Occur::Must,
        }
    }
}

/// Makes the query for a leaf, in the named field or the default ones. `None`: analysis has left no term of it.
pub type Resolve<'a> = &'a dyn Fn(Option<&str>, &Leaf) -> Result<Option<Query>, String>;

/// Reads queries.
#[derive(Clone, Copy, Debug, Default)]
pub struct Parser {
    /// Their syntax.
    pub syntax: Syntax,
    /// The default operator.
    pub operator: Operator,
    /// Allows `*` and `?` as first character. All terms of the field are read then.
    pub leading_wildcards: bool,
}

/// A query that was read.
#[derive(Clone, Debug, PartialEq)]
pub struct Parsed {
    /// The query.
    pub query: Query,
    /// Explains parts that may not mean what their author thinks.
    pub notes: Vec<&'static str>,
}

/// Resolves leaves, and counts their clauses.
pub(crate) struct Leaves<'a> {
    resolve: Resolve<'a>,
    clauses: usize,
}

impl Leaves<'_> {
    pub fn query(
        &mut self,
        at: usize,
        field: Option<&str>,
        leaf: &Leaf,
    ) -> Result<Option<Query>, Fault> {
        let fault = |message| Fault::new(at, message);
        let query = (self.resolve)(field, leaf).map_err(fault)?;
        self.clauses += query.as_ref().map_or(0, Query::clauses);
        Query::check_clauses(self.clauses).map_err(fault)?;
        Ok(query)
    }
}

impl Parser {
    /// Reads a query.
    ///
    /// # Errors
    /// If it breaks the syntax or a bound, or if `resolve` refuses a leaf.
    pub fn parse(self, text: &str, resolve: Resolve<'_>) -> Result<Parsed, ParseError> {
        self.read(text, resolve).map_err(|fault| ParseError {
            position: text[..fault.at].chars().count() + 1,
            message: fault.message.clone(),
            suggestion: self.corrected(text, fault, resolve),
        })
    }

    fn read(self, text: &str, resolve: Resolve<'_>) -> Result<Parsed, Fault> {
        if text.len() > MAX_QUERY_BYTES {
            return Err(Fault::new(
                0,
                format!("the query exceeds the limit of {MAX_QUERY_BYTES} bytes"),
            ));
        }
        let leaves = Leaves {
            resolve,
            clauses: 0,
        };
        let (query, notes) = match self.syntax {
            Syntax::Simple => (simple::read(text, self.operator, leaves)?, Vec::new()),
            Syntax::Classic | Syntax::Strict => classic::read(text, self, leaves)?,
        };
        let query = query.unwrap_or(Query::of(Vec::new()));
        Ok(Parsed { query, notes })
    }

    /// Corrects one fault after another, until the text can be read.
    fn corrected(self, text: &str, mut fault: Fault, resolve: Resolve<'_>) -> Option<String> {
        let mut text = text.to_owned();
        for _ in 0..MAX_CORRECTIONS {
            let (bytes, replacement) = fault.correction?;
            text.replace_range(bytes, &replacement);
            text = text.trim_matches(' ').to_owned();
            match self.read(&text, resolve) {
                Ok(_) => return Some(text),
                Err(next) => fault = next,
            }
        }
        None
    }
}

/// Puts a backslash before each character that has a meaning in the classic syntax.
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
