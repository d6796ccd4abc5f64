//! Lucene's canonical form of a query.

use crate::{End, Number, Occur, Phrase, Query, Test};
use std::fmt;

impl Query {
    /// Prints the query as Lucene does, without the name of the default field.
    pub fn canonical(&self, default: &str) -> String {
        match self {
            Query::All => "*:*".to_owned(),
            Query::Nothing => "MatchNoDocsQuery(\"\")".to_owned(),
            Query::Field(field, test) => print_test(field, test, default),
            Query::Bool { clauses, minimum } => {
                let clause =
                    |(occur, query): &(Occur, Query)| format!("{occur}{}", query.nested(default));
                let clauses = joined(clauses.iter().map(clause), " ");
                match minimum {
                    0 => clauses,
                    _ => format!("({clauses})~{minimum}"),
                }
            }
            Query::Best(queries, others) => {
                let queries = joined(queries.iter().map(|query| query.nested(default)), " | ");
                if *others == 0.0 {
                    format!("({queries})")
                } else {
                    format!("({queries})~{}", as_java(*others))
                }
            }
            Query::Boost(query, factor) => {
                format!("({})^{}", query.canonical(default), as_java(*factor))
            }
            Query::Constant(query) => format!("ConstantScore({})", query.canonical(default)),
        }
    }

    fn nested(&self, default: &str) -> String {
        match self {
            Query::Bool { .. } => format!("({})", self.canonical(default)),
            _ => self.canonical(default),
        }
    }
}

fn print_test(field: &str, test: &Test, default: &str) -> String {
    let named = |text: &str| {
        if field == default {
            text.to_owned()
        } else {
            format!("{field}:{text}")
        }
    };
    match test {
        Test::Term(text) | Test::Wildcard(text, _) => named(text),
        Test::Synonyms(texts) => format!(
            "Synonym({})",
            joined(texts.iter().map(|text| named(text)), " ")
        ),
        Test::Phrase(phrase) => named(&print_phrase(phrase)),
        Test::Fuzzy(fuzzy) => named(&format!("{}~{}", fuzzy.text, fuzzy.edits)),
        Test::AnyOf(texts) => named(&format!("({})", texts.join(" "))),
        Test::Prefix(text) => named(&format!("{text}*")),
        Test::Regexp(text, _) => named(&format!("/{text}/")),
        Test::Range(lower, upper) => {
            let (from, open) = print_end(lower, ['[', '{']);
            let (to, close) = print_end(upper, [']', '}']);
            named(&format!("{open}{from} TO {to}{close}"))
        }
        Test::Numbers(ranges) => named(&joined(
            ranges.iter().map(|(from, to)| format!("[{from} TO {to}]")),
            " ",
        )),
        Test::Exists => format!("FieldExistsQuery [field={field}]"),
    }
}

fn print_end(end: &End, [included, excluded]: [char; 2]) -> (&str, char) {
    let text = match end.text.as_deref() {
        None => "*",
        Some("*") => "\\*",
        Some(text) => text,
    };
    (text, if end.is_included { included } else { excluded })
}

fn print_phrase(phrase: &Phrase) -> String {
    let mut words = Vec::new();
    for (position, terms) in &phrase.slots {
        words.resize(words.len().max(*position as usize), "?".to_owned());
        words.push(match &terms[..] {
            [term] => term.clone(),
            terms => format!("({})", terms.join(" ")),
        });
    }
    let words = words.join(" ");
    let star = if phrase.ends_open { "*" } else { "" };
    match phrase.slop {
        0 => format!("\"{words}{star}\""),
        slop => format!("\"{words}{star}\"~{slop}"),
    }
}

fn joined(texts: impl Iterator<Item = String>, between: &str) -> String {
    texts.collect::<Vec<_>>().join(between)
}

/// Prints a factor as Java prints a `float`.
fn as_java(factor: f32) -> String {
    if factor == 0.0 || (1e-3..1e7).contains(&factor) {
        return format!("{factor:?}");
    }
    let text = format!("{factor:E}");
    if text.contains('.') {
        text
    } else {
        text.replace('E', ".0E")
    }
}

impl fmt::Display for Occur {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Occur::Must => "+",
            Occur::Should => "",
            Occur::MustNot => "-",
            Occur::Filter => "#",
        })
    }
}

impl fmt::Display for Number {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Number::Whole(number) => write!(f, "{number}"),
            Number::Real(number) => write!(f, "{number:?}"),
        }
    }
}
