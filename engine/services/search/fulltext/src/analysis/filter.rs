//! Token filters, which modify, drop and add tokens.

use super::error::AnalysisError;
use super::{
    Analyzer, Token, Tokens,
    rewrite::{self, Rewrite},
    sequence::{self, Sequence},
    synonyms::Synonyms,
    terms::{Original, lowercase},
    tokenizer::Grams,
};
use crate::{
    legacy::Edition,
    options::{Options, text_of},
};
use frostem::{Algorithm, Stemmer};
use std::{
    borrow::Cow,
    collections::BTreeSet,
    ops::{Range, RangeInclusive},
    sync::Arc,
};
use tantivy::tokenizer::{
    AsciiFoldingFilter, RawTokenizer, StopWordFilter, TokenFilter, TokenStream, Tokenizer,
};

const KNOWN: [&str; 13] = [
    "lowercase",
    "asciifolding",
    "stop",
    "stemmer",
    "snowball",
    "porter_stem",
    "elision",
    "synonym",
    "synonym_graph",
    "ngram",
    "edge_ngram",
    "length",
    "trim",
];
/// Frequent Czech pronouns, prepositions, conjunctions and auxiliary verbs.
const CZECH: &str = "a aby ale ani ano asi až bez bude budou by byl byla byli bylo být co či do i jak jako je jeho jej její jejich \
    jen jsem jsi jsme jsou jste k kde kdo kdy když ke která které který kteří má mezi mi mít na nad nám ne nebo není než o od on ona \
    oni po pod podle pokud pro proč protože před při s se si své ta tak také tato tedy ten tento to tohoto tom toto tu ty u už v ve \
    však z za ze že";
/// The languages that are commonly typed without accents, and whose stemmers keep them.
pub(super) const FOLDED: [&str; 7] = [
    "catalan",
    "czech",
    "french",
    "italian",
    "portuguese",
    "romanian",
    "spanish",
];
/// French words that are elided before an apostrophe.
const ELIDED: &str = "c d j l m n qu s t jusqu lorsqu puisqu quoiqu";

#[derive(Clone)]
pub(super) enum Filter {
    Lowercase,
    /// Lowercases with the Turkish dotted and dotless i.
    TurkishLowercase,
    Fold(Original),
    Stop {
        languages: Vec<StopWordFilter>,
        words: BTreeSet<String>,
        ignores_case: bool,
    },
    Stem(Stemmer),
    /// Removes `'s`.
    Possessive,
    /// Removes these words and their apostrophe.
    Elision {
        articles: Vec<String>,
        ignores_case: bool,
    },
    Synonyms(Arc<Synonyms>),
    Grams(Grams, Original),
    Length(RangeInclusive<usize>),
    Trim,
    /// Joins the terms at this many consecutive positions.
    Shingles(u32),
    Rewrite(Rewrite),
    Sequence(Sequence),
}

/// Returns the languages that have a stemmer.
pub(super) fn languages() -> Vec<&'static str> {
    Algorithm::all()
        .iter()
        .map(|algorithm| algorithm.name())
        .collect()
}

/// Returns the stop words of a language, if it has a list.
pub(super) fn stop_words(language: &str) -> Option<StopWordFilter> {
    let (first, rest) = language.split_at_checked(1)?;
    StopWordFilter::new(serde_json::from_value((first.to_uppercase() + rest).into()).ok()?)
}

impl Filter {
    /// Parses a filter definition. `before` holds the preceding analysis steps.
    pub fn read(
        kind: &str,
        options: &Options<'_>,
        before: &Analyzer,
    ) -> Result<Filter, AnalysisError> {
        let original = || {
            let choices = [("true", Original::Preserved), ("false", Original::Dropped)];
            options
                .choice("preserve_original", &choices)
                .map(|choice| choice.unwrap_or(Original::Dropped))
        };
        let edition = before.edition;
        Ok(match kind {
            "lowercase"
                if options
                    .text("language")?
                    .is_some_and(|language| language == "turkish") =>
            {
                Filter::TurkishLowercase
            }
            "lowercase" => Filter::Lowercase,
            "asciifolding" => Filter::Fold(original()?),
            "stop" => Filter::stop(options, edition)?,
            "stemmer" | "snowball" => Filter::stemmer(
                options
                    .text("language")?
                    .or(options.text("name")?)
                    .as_deref()
                    .unwrap_or("english"),
                edition,
            )?,
            "porter_stem" => Filter::stemmer("porter", edition)?,
            "elision" => Filter::elision(options, edition)?,
            "synonym" | "synonym_graph" => {
                Filter::Synonyms(Arc::new(Synonyms::read(options, before)?))
            }
            "ngram" | "edge_ngram" => Filter::Grams(Grams::read(kind, options)?, original()?),
            "length" => Filter::Length(
                options.count("min")?.unwrap_or(0)..=options.count("max")?.unwrap_or(usize::MAX),
            ),
            "trim" => Filter::Trim,
            _ if !edition.has_all_options() => {
                return Err(AnalysisError::unknown("token filter", kind, &KNOWN));
            }
            _ if rewrite::KNOWN.contains(&kind) => Filter::Rewrite(Rewrite::read(kind, options)?),
            _ if sequence::KNOWN.contains(&kind) => {
                Filter::Sequence(Sequence::read(kind, options)?)
            }
            _ => match kind.strip_suffix("_stem") {
                Some(language) => Filter::stemmer(language, Edition::Current)?,
                None => {
                    let known = [&KNOWN[..], &rewrite::KNOWN, &sequence::KNOWN].concat();
                    return Err(AnalysisError::unknown("token filter", kind, &known));
                }
            },
        })
    }

    fn elision(options: &Options<'_>, edition: Edition) -> Result<Filter, AnalysisError> {
        // Despite its name, `articles_case` makes the filter ignore case.
        let has_flag = text_of(options.value("articles_case")).is_some_and(|flag| flag == "true");
        let mut articles = options.texts("articles")?;
        let ignores_case = has_flag || articles.is_empty() || edition < Edition::Current;
        if articles.is_empty() {
            articles.extend(ELIDED.split(' ').map(str::to_owned));
        }
        Ok(Filter::Elision {
            articles,
            ignores_case,
        })
    }

    fn stop(options: &Options<'_>, edition: Edition) -> Result<Filter, AnalysisError> {
        let ignores_case = options.flag("ignore_case")?.unwrap_or(false);
        let configured = match options.get("stopwords") {
            Some(_) => options.texts("stopwords")?,
            None => vec!["_english_".to_owned()],
        };
        let mut languages = Vec::new();
        let mut words = BTreeSet::new();
        for word in configured {
            match word
                .strip_prefix('_')
                .and_then(|word| word.strip_suffix('_'))
            {
                Some("none") => {}
                Some("czech") if edition.has_all_options() => {
                    words.extend(CZECH.split(' ').map(str::to_owned))
                }
                Some(name) => languages.push(
                    stop_words(name)
                        .ok_or_else(|| AnalysisError::UnknownStopWords { word: word.clone() })?,
                ),
                None => drop(words.insert(if ignores_case { lowercase(&word) } else { word })),
            }
        }
        Ok(Filter::Stop {
            languages,
            words,
            ignores_case,
        })
    }

    fn stemmer(name: &str, edition: Edition) -> Result<Filter, AnalysisError> {
        let name = name.to_lowercase();
        let is_current = edition >= Edition::Version22;
        let (name, folds) = match name
            .strip_prefix("folded_")
            .filter(|_| edition.has_all_options())
        {
            Some(language) => (language, true),
            None => (
                name.as_str(),
                is_current && (name.starts_with("light_") || name == "brazilian"),
            ),
        };
        let language = match name
            .trim_start_matches("light_")
            .trim_start_matches("minimal_")
        {
            _ if is_current && matches!(name, "minimal_english" | "plural_english") => {
                return Ok(Filter::Rewrite(Rewrite::Stem(rewrite::singular)));
            }
            _ if is_current && matches!(name, "light_english" | "kstem") => {
                return Ok(Filter::Rewrite(Rewrite::Stem(rewrite::uninflected)));
            }
            "possessive_english" => return Ok(Filter::Possessive),
            "porter2" => "english",
            "german2" => "german",
            "brazilian" => "portuguese",
            "dutch" if is_current => "dutch_porter",
            language => language,
        };
        let stemmer = Stemmer::try_from_name(language)
            .map_err(|_| AnalysisError::unknown("stemmer", name, &languages()))?;
        Ok(if folds && FOLDED.contains(&language) {
            Filter::Rewrite(Rewrite::StemAndFold(stemmer))
        } else {
            Filter::Stem(stemmer)
        })
    }

    /// Returns whether the filter only maps individual characters.
    pub fn normalizes(&self) -> bool {
        matches!(
            self,
            Filter::Lowercase
                | Filter::TurkishLowercase
                | Filter::Fold(_)
                | Filter::Rewrite(Rewrite::Normalize(_))
        )
    }

    pub fn apply(&self, tokens: &mut Tokens) {
        match self {
            Filter::Lowercase => {
                tokens.terms.make_ascii_lowercase();
                if !tokens.terms.is_ascii() {
                    tokens.map(|term| {
                        if term.is_ascii() {
                            term.into()
                        } else {
                            lowercase(term).into()
                        }
                    });
                }
            }
            Filter::TurkishLowercase => {
                tokens.map(|term| lowercase(&term.replace('I', "ı")).into())
            }
            Filter::Fold(original) => {
                let mut directory = AsciiFoldingFilter.transform(RawTokenizer::default());
                tokens.expand(*original, |term, add| {
                    directory
                        .token_stream(term)
                        .process(&mut |folded| add(&folded.text))
                });
            }
            Filter::Stop {
                languages,
                words,
                ignores_case,
            } => {
                let mut lists: Vec<_> = languages
                    .iter()
                    .map(|list| list.clone().transform(RawTokenizer::default()))
                    .collect();
                tokens.retain(|term| {
                    let term: Cow<'_, str> = if *ignores_case {
                        lowercase(term).into()
                    } else {
                        term.into()
                    };
                    !words.contains(&*term)
                        && lists
                            .iter_mut()
                            .all(|list| list.token_stream(&term).advance())
                });
            }
            Filter::Rewrite(rewrite) => rewrite.apply(tokens),
            Filter::Sequence(sequence) => sequence.apply(tokens),
            Filter::Stem(stemmer) => tokens.stem(|term| stemmer.stem(term)),
            Filter::Possessive => {
                tokens.map(|term| {
                    term.strip_suffix(['s', 'S'])
                        .and_then(|rest| rest.strip_suffix(['\'', '’']))
                        .unwrap_or(term)
                        .into()
                });
            }
            Filter::Elision {
                articles,
                ignores_case,
            } => tokens.map(|term| match term.split_once(['\'', '’']) {
                Some((first, rest))
                    if articles.iter().any(|article| {
                        article == first || *ignores_case && article.eq_ignore_ascii_case(first)
                    }) =>
                {
                    rest.into()
                }
                _ => term.into(),
            }),
            Filter::Synonyms(synonyms) => synonyms.apply(tokens),
            Filter::Grams(grams, original) => tokens.expand(*original, |term, add| {
                grams.of(term).for_each(|gram| add(&term[gram]))
            }),
            Filter::Length(lengths) => {
                tokens.retain(|term| lengths.contains(&term.chars().count()))
            }
            Filter::Trim => tokens.map(|term| term.trim().into()),
            Filter::Shingles(size) => tokens.shingle(*size),
        }
    }
}

impl Tokens {
    fn shingle(&mut self, size: u32) {
        let mut words = self.take();
        words.list.sort_by_key(|token| token.position);
        for (term, token) in words.iter() {
            let first = Token {
                written: token.written,
                position: token.position,
                ..Token::default()
            };
            self.push_shingles(
                &words,
                term,
                first,
                token.position + 1..token.position + size,
            );
        }
    }

    /// Pushes each continuation of `begun` by the words at the positions `rest`. A removed word becomes `_`, as in Lucene.
    fn push_shingles(&mut self, words: &Tokens, begun: &str, token: Token, mut rest: Range<u32>) {
        let Some(position) = rest.next() else {
            return self.push(begun, token);
        };
        let later = &words.list[words.list.partition_point(|word| word.position < position)..];
        if later.first().is_some_and(|word| word.position > position) {
            return self.push_shingles(words, &format!("{begun} _"), token, rest);
        }

        for word in later.iter().take_while(|word| word.position == position) {
            if self.has_overflowed {
                return;
            }
            let written = (token.written.0, token.written.1.max(word.written.1));
            let longer = format!("{begun} {}", words.term(word));
            self.push_shingles(words, &longer, Token { written, ..token }, rest.clone());
        }
    }
}
