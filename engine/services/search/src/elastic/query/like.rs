//! The `more_like_this` query, which searches for the most distinctive terms of texts and documents.

use super::{Reader, text::Minimum};
use holdfast_fulltext::{
    Encoding, Error, Field, ID, Kind,
    options::{Options, fits, text_of},
};
use holdfast_lucene::{Occur, Query, Test};
use serde_json::{Value, json};
use std::collections::BTreeMap;

/// The texts and documents that a query refers to.
#[derive(Default)]
struct Examples {
    /// The frequency of each term, by the index of its field.
    terms: BTreeMap<(usize, String), usize>,
    ids: Vec<String>,
}

impl Reader<'_> {
    pub(super) fn more_like_this(&self, options: &Options<'_>) -> Result<Query, Error> {
        let fields = self.compared_fields(options)?;
        options
            .get("like")
            .ok_or_else(|| options.wrong("like", "texts or documents"))?;
        let like = self.examples(&fields, options, "like")?;
        let unlike = self.examples(&fields, options, "unlike")?;
        let count = |name, default| options.count(name).map(|count| count.unwrap_or(default));
        let unlimited =
            |name| count(name, 0).map(|limit| if limit == 0 { usize::MAX } else { limit });
        let lengths = count("min_word_length", 0)?..=unlimited("max_word_length")?;
        let frequencies =
            count("min_doc_freq", 5)?.max(1) as u64..=unlimited("max_doc_freq")? as u64;
        let min_frequency = count("min_term_freq", 2)?;
        let stop_words = options.texts("stop_words")?;

        let mut rated = Vec::new();
        for ((number, term), frequency) in like.terms {
            let is_unlike =
                (0..fields.len()).any(|other| unlike.terms.contains_key(&(other, term.clone())));
            if frequency < min_frequency
                || !lengths.contains(&term.chars().count())
                || stop_words.contains(&term)
                || is_unlike
            {
                continue;
            }
            let documents = self.view.document_frequency(fields[number], &term)?;
            if frequencies.contains(&documents) {
                let idf = ((self.view.documents() + 1) as f64 / (documents + 1) as f64).ln() + 1.0;
                rated.push((
                    frequency as f64 * idf,
                    fields[number].test(Test::Term(term)),
                ));
            }
        }
        rated.sort_by(|(left, _), (other, _)| other.total_cmp(left));
        rated.truncate(count("max_query_terms", 25)?);

        let lowest = rated.last().map_or(1.0, |(rating, _)| *rating);
        let boost = options.number("boost_terms")?.filter(|boost| *boost != 0.0);
        let terms = rated.into_iter().map(|(rating, term)| {
            (
                Occur::Should,
                term.boosted(boost.map_or(1.0, |boost| (boost * rating / lowest) as f32)),
            )
        });
        let default = json!({"minimum_should_match": "30%"});
        let minimum = match options.get("minimum_should_match") {
            Some(_) => Minimum::read(options)?,
            None => Minimum::read(&Options::of("more_like_this", &default)?)?,
        };
        let mut clauses = vec![(Occur::Must, minimum.apply(Query::of(terms.collect())))];
        if options.flag("include")? != Some(true) {
            clauses.push((Occur::MustNot, self.any_of(ID, &like.ids)?));
        }
        Ok(Query::of(clauses))
    }

    fn compared_fields(&self, options: &Options<'_>) -> Result<Vec<&Field>, Error> {
        let has_terms = |field: &Field| {
            matches!(field.kind, Kind::Text | Kind::Keyword) && field.encoding() == Encoding::Plain
        };
        let fails = options.flag("fail_on_unsupported_field")? != Some(false);
        let names = [
            options.texts("fields")?,
            self.definition.default_fields(),
            vec!["*".to_owned()],
        ];
        let mut fields = Vec::new();
        for name in names
            .iter()
            .find(|names| !names.is_empty())
            .into_iter()
            .flatten()
        {
            match self.definition.field(name) {
                Some(field) if has_terms(field) => fields.push(field),
                Some(field) if fails => {
                    return Err(field
                        .rejects("[more_like_this] requires a text or keyword field")
                        .into());
                }
                _ => fields.extend(self.definition.fields()[1..].iter().filter(|field| {
                    has_terms(field) && !field.is_metadata() && fits(name, &field.name)
                })),
            }
        }
        Ok(fields)
    }

    fn examples(
        &self,
        fields: &[&Field],
        options: &Options<'_>,
        key: &'static str,
    ) -> Result<Examples, Error> {
        let analyzer = options
            .text("analyzer")?
            .map(|name| self.definition.analyzer(&name.into()))
            .transpose()?;
        let mut examples = Examples::default();
        for example in options.list(key) {
            if let Some(text) = text_of(example) {
                let Some(first) = fields.first() else {
                    continue;
                };
                for (term, _) in analyzer
                    .as_ref()
                    .unwrap_or(&first.search_analyzer)
                    .tokens(&text)
                    .iter()
                {
                    // The term is searched in the field where it is most common.
                    let counts = fields
                        .iter()
                        .map(|field| self.view.document_frequency(field, term))
                        .collect::<Result<Vec<_>, _>>()?;
                    let best = (0..fields.len())
                        .rev()
                        .max_by_key(|number| counts[*number])
                        .unwrap_or(0);
                    *examples.terms.entry((best, term.to_owned())).or_default() += 1;
                }
                continue;
            }

            let (id, source) = self.example(example)?;
            examples.ids.extend(id);
            for (number, field) in fields.iter().enumerate() {
                for text in self
                    .definition
                    .texts(field, &source)
                    .iter()
                    .filter(|text| !field.ignores(text))
                {
                    for (term, _) in field.analyzer.tokens(text).iter() {
                        *examples.terms.entry((number, term.to_owned())).or_default() += 1;
                    }
                }
            }
        }
        Ok(examples)
    }

    /// Returns the id and the source of a document in `like` or `unlike`. One from a named index has been looked up.
    fn example(&self, example: &Value) -> Result<(Option<String>, String), Error> {
        let options = Options::of("like", example)?;
        let id = options.text("_id")?;
        let source = match (options.get("doc"), &id) {
            (Some(document), _) => document.to_string(),
            (None, Some(id)) => self
                .view
                .get(id)?
                .map_or("{}".to_owned(), |document| document.source),
            (None, None) => {
                return Err("a document in [more_like_this] requires [_id] or [doc]"
                    .to_owned()
                    .into());
            }
        };
        // There is one shard, and mapping types no longer exist.
        options.ignore(&["_index", "routing", "_type"]);
        options.finish()?;
        Ok((id, source))
    }
}
