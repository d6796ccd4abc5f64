//! `engine search parse`

use clap::{Args, ValueEnum};
use holdfast_cli::{Connection, Failure, print_json};
use holdfast_fulltext::Definition;
use holdfast_lucene::{Operator, ParseError, Parsed, Parser, Query};
use serde_json::{Value, json};
use std::io::{self, Write};

/// The field for terms that do not name one. It is not printed.
const DEFAULT_FIELD: &str = "field";

/// Parse a query and print it in Lucene's canonical form; does not need a node
#[derive(Debug, Args)]
pub struct Parse {
    /// Query to parse
    #[arg(allow_hyphen_values = true)]
    query: String,
    /// Query syntax
    #[arg(long, value_enum, default_value = "classic")]
    syntax: Syntax,
    /// Analyzer: std (Unicode words), simple (letters), ws (whitespace), wsl (whitespace, lowercased), or a language
    /// such as english
    #[arg(long, default_value = "std")]
    analyzer: String,
    /// Default operator between terms
    #[arg(long, value_parser = ["OR", "AND"], ignore_case = true, default_value = "OR")]
    operator: String,
    /// Allow * and ? as the first character of a term
    #[arg(long)]
    leading_wildcards: bool,
}

#[derive(Clone, Copy, Debug, ValueEnum)]
enum Syntax {
    /// Lucene's classic syntax
    Classic,
    /// Lucene's simple syntax, which has no syntax errors
    Simple,
    /// The classic syntax, but AND has higher precedence than OR
    Strict,
    /// Do not parse; print the text with special characters escaped
    Escape,
}

impl Parse {
    pub fn run(self, connection: &Connection) -> Result<(), Failure> {
        let (text, notes) = match self.syntax {
            Syntax::Classic => self.read(holdfast_lucene::Syntax::Classic)?,
            Syntax::Simple => self.read(holdfast_lucene::Syntax::Simple)?,
            Syntax::Strict => self.read(holdfast_lucene::Syntax::Strict)?,
            Syntax::Escape => (holdfast_lucene::escape(&self.query), Vec::new()),
        };
        if connection.json {
            return Ok(print_json(&json!({"query": text, "notes": notes}))?);
        }
        writeln!(io::stdout(), "{text}")?;
        notes.iter().for_each(|note| eprintln!("note: {note}"));
        Ok(())
    }

    fn read(
        &self,
        syntax: holdfast_lucene::Syntax,
    ) -> Result<(String, Vec<&'static str>), Failure> {
        let analyzer = match self.analyzer.as_str() {
            "std" => "standard".into(),
            "ws" => "whitespace".into(),
            "wsl" => json!({"tokenizer": "whitespace", "filter": "lowercase"}),
            name => name.into(),
        };
        let analyzer = Definition::new(&Value::Null, &Value::Null)
            .and_then(|index| index.analyzer(&analyzer))
            .map_err(Failure::Invalid)?;
        let operator = if self.operator.eq_ignore_ascii_case("AND") {
            Operator::And
        } else {
            Operator::Or
        };
        let parser = Parser {
            syntax,
            operator,
            leading_wildcards: self.leading_wildcards,
        };
        let parsed = parser.parse(&self.query, &|field, leaf| {
            leaf.on(field.unwrap_or(DEFAULT_FIELD), &*analyzer, operator)
        });
        let Parsed { query, notes } =
            parsed.map_err(|error| Failure::Incomplete(self.pointing_at(&error)))?;
        Ok(
            if syntax == holdfast_lucene::Syntax::Simple && query == Query::of(Vec::new()) {
                (
                    "MatchNoDocsQuery(\"empty string passed to query parser\")".to_owned(),
                    notes,
                )
            } else {
                (query.canonical(DEFAULT_FIELD), notes)
            },
        )
    }

    /// Shows the part of the query around an error.
    fn pointing_at(&self, error: &ParseError) -> String {
        let skipped = error.position.saturating_sub(60);
        let shown: String = self
            .query
            .replace(char::is_control, " ")
            .chars()
            .skip(skipped)
            .take(100)
            .collect();
        format!(
            "{error}\n  {shown}\n  {:>1$}",
            "^",
            error.position - skipped
        )
    }
}
