//! Autocompletion and spelling correction for queries.

use super::{Facet, READ_ERRORS, access, listed};
use crate::scopes::READS;
use holdfast_api::{HandlerResult, RequestContext, operations, table::Operation};
use holdfast_fulltext::{Error, Field, Kind, View};
use holdfast_lucene::{MAX_CLAUSES, Occur, Phrase, Query, Test};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use std::collections::BTreeSet;

/// The maximum number of completions.
const MAX_WORDS: usize = 100;

/// A request for autocomplete suggestions.
#[derive(Clone, Debug, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct CompleteRequest {
    /// The index name.
    pub index: String,
    /// The text typed so far.
    pub q: String,
    /// The fields to suggest words from, such as title,text. All text fields by default.
    pub fields: Option<String>,
    /// The number of completions; 10 by default.
    pub size: Option<usize>,
}

/// Autocomplete suggestions.
#[derive(Clone, Debug, Serialize, Deserialize, JsonSchema)]
#[schemars(rename = "Completions")]
pub struct CompleteReply {
    /// The text with its last word completed, most frequent word first.
    pub completions: Vec<Facet>,
}

operations! {
    /// Completes a word.
    Complete: CompleteRequest => CompleteReply, at "/v1/search/indexes/{index}/complete", by complete,
        Operation::read::<Self>(
            "searchComplete",
            READS,
            "Autocomplete the last word of the input",
            "The completions.",
        )
        .with_errors(READ_ERRORS)
        .verb("complete", &[("q", "")]),
        show: show_complete;
}

async fn complete(
    context: RequestContext<'_>,
    request: CompleteRequest,
) -> HandlerResult<CompleteReply> {
    let access = access(&context)?;
    let view = access.view(&request.index, None).await?;
    Ok(CompleteReply {
        completions: access.search(move || request.execute(&view)).await?,
    }
    .into())
}

fn show_complete(reply: &CompleteReply) -> String {
    reply
        .completions
        .iter()
        .map(|facet| format!("{}\n", facet.value))
        .collect()
}

impl CompleteRequest {
    fn execute(&self, view: &View) -> Result<Vec<Facet>, Error> {
        let mut fields = listed(self.fields.as_deref())
            .map(|name| view.definition.known(name))
            .collect::<Result<Vec<_>, _>>()?;
        if fields.is_empty() {
            fields.extend(
                view.definition
                    .fields()
                    .iter()
                    .filter(|field| field.kind == Kind::Text),
            );
        }
        let size = self.size.unwrap_or(10);
        if size > MAX_WORDS
            || fields
                .iter()
                .any(|field| !matches!(field.kind, Kind::Text | Kind::Keyword))
        {
            return Err(format!(
                "`size` must be at most {MAX_WORDS}, and `fields` must be text or keyword fields"
            )
            .into());
        }
        let (before, last) = self
            .q
            .split_at(self.q.trim_end_matches(char::is_alphanumeric).len());
        let words = if last.is_empty() {
            Vec::new()
        } else {
            view.complete_word(&fields, last, size)?
        };
        Ok(words
            .into_iter()
            .map(|(word, documents)| Facet {
                value: format!("{before}{word}"),
                documents,
            })
            .collect())
    }
}

/// Returns the query text with corrections for words that occur in no searched field, or `None` if there are no
/// corrections.
pub(super) fn corrected(view: &View, query: &Query, text: &str) -> Result<Option<String>, Error> {
    let mut names = BTreeSet::new();
    let mut terms = BTreeSet::new();
    query.for_each_positive_test(&mut |name, test| {
        match test {
            Test::Term(term) => terms.extend([term.as_str()]),
            Test::Phrase(phrase) => terms.extend(
                phrase
                    .slots
                    .iter()
                    .flat_map(|(_, terms)| terms)
                    .map(String::as_str),
            ),
            _ => return,
        }
        names.insert(name);
    });
    let fields: Vec<&Field> = names
        .iter()
        .filter_map(|name| view.definition.field(name))
        .filter(|field| field.kind == Kind::Text)
        .collect();
    // Operators, patterns and field names are not query terms.
    let is_term = |word: &str| {
        fields.iter().any(|field| {
            field
                .search_analyzer
                .tokens(word)
                .iter()
                .any(|(term, _)| terms.contains(term))
        })
    };
    let mut better = text.to_owned();
    for (bytes, word) in view
        .corrections(&fields, &text.replace(':', " "), &is_term)?
        .into_iter()
        .rev()
    {
        better.replace_range(bytes, &word);
    }
    Ok((better != text).then_some(better))
}

/// Returns notes that explain why a query may match unexpected documents, or none.
pub(super) fn notes(query: &Query, total: u64) -> BTreeSet<&'static str> {
    let mut notes = BTreeSet::new();
    let is_number = |text: &str| text.starts_with(|first: char| first.is_ascii_digit());
    query.for_each_positive_test(&mut |_, test| notes.extend(match test {
Test::Range(lower, upper) if lower.text.iter().chain(&upper.text).any(|end| is_number(end)) => {
Some("this range is on a text field, which is compared lexicographically: 9 sorts after 10")
}
Test::Prefix(_) | Test::Wildcard(..) | Test::Regexp(..) if total == 0 => {
Some("a pattern with * or ? must match a whole term. If the index has a language, terms are stemmed: `rivers` is indexed as `river`")
}
Test::Term(term) if total == 0 && is_number(term) => Some("numeric and date fields are searched only by name, as in year:1999 or year:>1999"),
_ => None,
}));
    notes
}

/// Ranks documents higher that have the Chinese or Japanese characters of a query next to each other, as they were typed.
/// Most analyzers index such text by single characters, which would also match within other words.
pub(super) fn preferring_cjk_words(query: &Query, text: &str) -> Query {
    let mut last_by_field = std::collections::BTreeMap::new();
    let mut pairs = Vec::new();
    query.for_each_positive_test(&mut |field, test| {
        if let Test::Term(term) = test
            && term.parse().is_ok_and(holdfast_fulltext::is_cjk)
            && let Some(last) = last_by_field.insert(field, term)
            && text.contains(&format!("{last}{term}"))
        {
            let slots = vec![(0, vec![last.clone()]), (1, vec![term.clone()])];
            let phrase = Test::Phrase(Phrase {
                slots,
                slop: 0,
                ends_open: false,
            });
            pairs.push((Occur::Should, Query::Field(field.to_owned(), phrase)));
        }
    });
    if pairs.is_empty() || query.clauses() + 2 * pairs.len() > MAX_CLAUSES {
        return query.clone();
    }
    pairs.push((Occur::Must, query.clone()));
    Query::of(pairs)
}
