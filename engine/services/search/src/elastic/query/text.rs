//! Parses full-text queries, whose text is analysed.

use super::{Reader, read_context};
use holdfast_fulltext::{
    Error, ErrorKind, FieldStrategy, Kind, Mismatch, QueryBuilder,
    options::{Options, excerpt},
};
use holdfast_lucene::{Fuzziness, Fuzzy, Leaf, Occur, Operator, Query, Syntax, Test};

const AUTO: Fuzziness = Fuzziness::ByLength(3, 6);
const CONSTANT_REWRITES: [(&str, ()); 3] = [
    ("constant_score", ()),
    ("constant_score_blended", ()),
    ("constant_score_boolean", ()),
];

/// Reads `fuzziness`.
pub(in crate::elastic) fn fuzziness(options: &Options<'_>) -> Result<Option<Fuzziness>, Error> {
    let read = |text: String| match text.to_uppercase().strip_prefix("AUTO") {
        Some("") => Some(AUTO),
        Some(lengths) => lengths
            .strip_prefix(':')?
            .split_once(',')
            .and_then(|(one_edit, two)| {
                Some(Fuzziness::ByLength(
                    one_edit.parse().ok()?,
                    two.parse().ok()?,
                ))
            }),
        None => text
            .parse()
            .ok()
            .filter(|edits| *edits <= 2)
            .map(Fuzziness::Edits),
    };
    options
        .text("fuzziness")?
        .map(|text| read(text).ok_or_else(|| options.wrong("fuzziness", "0, 1, 2 or AUTO").into()))
        .transpose()
}

/// Accepts only the constant-score rewrite methods.
pub(super) fn check_rewrite(options: &Options<'_>) -> Result<(), Error> {
    options.choice("rewrite", &CONSTANT_REWRITES)?;
    // This memory limit is ignored, because a fixed one applies here.
    options.ignore(&["max_determinized_states"]);
    Ok(())
}

/// The fuzzy matching options of a query.
pub(super) struct FuzzyOptions {
    fuzziness: Option<Fuzziness>,
    prefix: usize,
    closest: Option<usize>,
    /// Whether all similar terms get a constant score.
    is_constant: bool,
}

impl FuzzyOptions {
    pub fn read(
        options: &Options<'_>,
        [prefix, closest, swaps, rewrite]: [&'static str; 4],
    ) -> Result<FuzzyOptions, Error> {
        options.choice(swaps, &[("true", ())])?;
        Ok(FuzzyOptions {
            fuzziness: fuzziness(options)?,
            prefix: options.count(prefix)?.unwrap_or(0),
            closest: options.count(closest)?,
            is_constant: options.choice(rewrite, &CONSTANT_REWRITES)?.is_some(),
        })
    }

    /// Applies the rewrite method to the fuzzy terms of a query.
    pub fn rewrite(&self, mut query: Query) -> Query {
        query.change(&mut |part| {
            if self.is_constant
                && let Query::Field(_, Test::Fuzzy(fuzzy)) = part
            {
                fuzzy.closest = None;
                *part = Query::Constant(Box::new(std::mem::replace(part, Query::Nothing)));
            }
        });
        query
    }

    pub fn of(&self, term: String) -> Fuzzy {
        Fuzzy {
            prefix: self.prefix,
            closest: self.closest,
            ..self.fuzziness.unwrap_or(AUTO).of(term)
        }
    }
}

/// The rules of `minimum_should_match`. Each applies above a number of clauses, and gives a count or a percentage,
/// which may be negative.
pub(super) struct Minimum(Vec<(i64, i64, bool)>);

impl Minimum {
    pub fn read(options: &Options<'_>) -> Result<Minimum, Error> {
        let rule = |rule: &str| {
            let (above, amount) = rule.split_once('<').unwrap_or(("-1", rule));
            Some((
                above.parse().ok()?,
                amount.trim_end_matches('%').parse::<i32>().ok()?.into(),
                amount.ends_with('%'),
            ))
        };
        let rules: Option<_> = options
            .text("minimum_should_match")?
            .unwrap_or_default()
            .split_whitespace()
            .map(rule)
            .collect();
        rules.map(Minimum).ok_or_else(|| {
            options
                .wrong(
                    "minimum_should_match",
                    "a value such as 2, -1, 75% or 3<90%",
                )
                .into()
        })
    }

    /// Returns how many of a number of optional clauses must match. It may exceed that number, even if that is 0. Nothing
    /// matches in that case.
    pub fn of(&self, optional: usize) -> usize {
        let optional = optional as i64;
        let required = match self.0.iter().rfind(|(above, ..)| optional > *above) {
            None if self.0.is_empty() => 0,
            None => optional,
            Some(&(_, amount, is_share)) => {
                let count = if is_share {
                    optional * amount / 100
                } else {
                    amount
                };
                if amount < 0 { optional + count } else { count }
            }
        };
        required.max(0) as usize
    }

    pub fn apply(&self, mut query: Query) -> Query {
        match &mut query {
            _ if self.0.is_empty() => {}
            Query::Bool {
                clauses,
                minimum: minimum @ 0,
            } => {
                *minimum = self.of(clauses
                    .iter()
                    .filter(|(occur, _)| *occur == Occur::Should)
                    .count())
            }
            Query::Best(queries, _) => {
                *queries = queries
                    .drain(..)
                    .map(|query| self.apply_within(query))
                    .collect()
            }
            Query::Boost(inner, _) => {
                **inner = self.apply_within(std::mem::replace(inner, Query::Nothing))
            }
            _ => {}
        }
        query
    }

    /// Applies the minimum inside a boost or a multi-field query, where a group of required words has none, as in
    /// OpenSearch.
    fn apply_within(&self, query: Query) -> Query {
        match &query {
            Query::Bool { clauses, .. }
                if clauses.iter().all(|(occur, _)| *occur != Occur::Should) =>
            {
                query
            }
            _ => self.apply(query),
        }
    }
}

/// The match type of a full-text query.
#[derive(Clone, Copy, PartialEq, Eq)]
enum MatchType {
    BestFields,
    SumOfFields,
    CrossFields,
    Phrase,
    PhrasePrefix,
    BoolPrefix,
}

const WAYS: [(&str, MatchType); 6] = [
    ("best_fields", MatchType::BestFields),
    ("most_fields", MatchType::SumOfFields),
    ("cross_fields", MatchType::CrossFields),
    ("phrase", MatchType::Phrase),
    ("phrase_prefix", MatchType::PhrasePrefix),
    ("bool_prefix", MatchType::BoolPrefix),
];

/// Makes the last word of a term or a phrase a prefix.
fn open_end(query: &mut Query) {
    let Query::Field(field, test) = query else {
        return;
    };
    match test {
        Test::Term(term) => *test = Test::Prefix(std::mem::take(term)),
        Test::Phrase(phrase) => phrase.ends_open = true,
        Test::Synonyms(terms) => {
            let prefixes = terms
                .drain(..)
                .map(|term| Query::Field(field.clone(), Test::Prefix(term)));
            *query = Query::Best(prefixes.collect(), 0.0);
        }
        _ => {}
    }
}

/// Applies `analyze_wildcard`: a prefix in a text field is tokenized like other words.
fn analyze_prefix(
    resolver: &QueryBuilder<'_>,
    syntax: Syntax,
    query: &mut Query,
) -> Result<(), Error> {
    let Query::Field(name, Test::Prefix(prefix)) = query else {
        return Ok(());
    };
    let Some(field) = resolver
        .definition
        .field(name)
        .filter(|field| field.kind == Kind::Text)
    else {
        return Ok(());
    };

    let mut context = resolver.context.clone();
    if syntax == Syntax::Simple {
        context.operator = Operator::Or;
    }
    match (field.query(&Leaf::Words(prefix.clone()), &context)?, syntax) {
        // The simple syntax makes every term a prefix, and keeps a prefix that yields no terms.
        (None, Syntax::Simple) => {}
        (None, _) => *query = Query::Nothing,
        (Some(words), Syntax::Simple) => {
            *query = words;
            query.change(&mut open_end);
        }
        (Some(words), _) => {
            *query = words;
            open_last(query);
        }
    }
    Ok(())
}

/// Escapes the operators of the simple syntax that `flags` does not enable. Returns `None` for an unknown flag.
fn with_operators(text: &str, flags: &str) -> Option<String> {
    const ALL: &str = "+|-*\"()\\~ \t\n\r";
    let operators = [
        ("ALL", ALL),
        ("-1", ALL),
        ("NONE", ""),
        ("AND", "+"),
        ("OR", "|"),
        ("NOT", "-"),
        ("PREFIX", "*"),
        ("PHRASE", "\""),
        ("PRECEDENCE", "()"),
        ("ESCAPE", "\\"),
        ("WHITESPACE", " \t\n\r"),
        ("FUZZY", "~"),
        ("NEAR", "≈"),
        ("SLOP", "≈"),
    ];
    let of_flag = |flag: &str| {
        operators
            .iter()
            .find(|(name, _)| name.eq_ignore_ascii_case(flag.trim()))
            .map(|(_, letters)| *letters)
    };
    let enabled: String = flags.split('|').map(of_flag).collect::<Option<_>>()?;
    if enabled.contains(ALL) {
        return Some(text.to_owned());
    }

    let mut escaped = String::new();
    let mut letters = text.chars();
    while let Some(letter) = letters.next() {
        // After a phrase, `~` is a slop.
        let operator = if letter == '~' && escaped.ends_with('"') {
            '≈'
        } else {
            letter
        };
        let is_enabled = enabled.contains(operator);
        escaped.extend((ALL.contains(letter) && !is_enabled).then_some('\\'));
        escaped.push(letter);
        if letter == '\\' && is_enabled {
            escaped.extend(letters.next());
        }
    }
    Some(escaped)
}

/// Makes the last of several words a prefix.
fn open_last(words: &mut Query) {
    match words {
        Query::Bool { clauses, .. } => {
            if let Some((_, last)) = clauses.last_mut() {
                last.change(&mut open_end);
            }
        }
        word => word.change(&mut open_end),
    }
}

impl Reader<'_> {
    /// Builds the leaf resolver. `operator` is the name of the option that sets the default operator.
    fn resolver(
        &self,
        options: &Options<'_>,
        fields: Vec<String>,
        match_type: MatchType,
        operator: &'static str,
    ) -> Result<QueryBuilder<'_>, Error> {
        let mut context = read_context(options, self.now)?;
        context.operator = options
            .choice(operator, &[("or", Operator::Or), ("and", Operator::And)])?
            .unwrap_or_default();
        context.analyzer = options
            .text("analyzer")?
            .map(|name| self.definition.analyzer(&name.into()))
            .transpose()?;
        options.choice("auto_generate_synonyms_phrase_query", &[("true", ())])?;
        Ok(QueryBuilder {
            definition: self.definition,
            context,
            fields: [fields, self.definition.default_fields()]
                .into_iter()
                .find(|fields| !fields.is_empty())
                .unwrap_or(vec!["*".to_owned()]),
            spread: if match_type == MatchType::CrossFields {
                FieldStrategy::ByWord
            } else {
                FieldStrategy::ByField
            },
            others: options.number("tie_breaker")?.unwrap_or(
                matches!(match_type, MatchType::SumOfFields | MatchType::BoolPrefix).into(),
            ) as f32,
            mismatch: if options.flag("lenient")? == Some(true) {
                Mismatch::Forgiven
            } else {
                Mismatch::FieldsForgiven
            },
        })
    }

    /// Parses `match`, its variants, and `multi_match`.
    pub(super) fn matching(
        &self,
        kind: &str,
        field: &str,
        options: &Options<'_>,
    ) -> Result<Query, Error> {
        let (fields, match_type) = match kind {
            "multi_match" => (options.texts("fields")?, options.choice("type", &WAYS)?),
            _ => (
                vec![field.to_owned()],
                WAYS.iter()
                    .find(|(name, _)| kind.strip_prefix("match_") == Some(name))
                    .map(|(_, match_type)| *match_type),
            ),
        };
        let match_type = match_type.unwrap_or(MatchType::BestFields);
        let text = options.required("query")?;
        let slop = options.count("slop")?.unwrap_or(0);
        let is_phrase = matches!(match_type, MatchType::Phrase | MatchType::PhrasePrefix);
        let minimum = Minimum::read(options)?;
        let fuzzy_options = FuzzyOptions::read(
            options,
            [
                "prefix_length",
                "max_expansions",
                "fuzzy_transpositions",
                "fuzzy_rewrite",
            ],
        )?;
        if match_type == MatchType::BoolPrefix && slop > 0 {
            return Err(ErrorKind::Invalid.because("[slop] not allowed for type [bool_prefix]"));
        }
        if is_phrase && fuzzy_options.fuzziness.is_some() {
            return Err(ErrorKind::Invalid.because("[fuzziness] is not allowed for phrases"));
        }
        let adjust = |mut query: Query| {
            match match_type {
                MatchType::BoolPrefix => open_last(&mut query),
                MatchType::PhrasePrefix => query.change(&mut open_end),
                _ => {}
            }
            query.change(&mut |query| {
                if let (Query::Field(_, test), Some(_)) = (query, fuzzy_options.fuzziness)
                    && let Test::Term(term) = test
                {
                    *test = Test::Fuzzy(fuzzy_options.of(std::mem::take(term)));
                }
            });
            if is_phrase {
                query
            } else {
                minimum.apply(fuzzy_options.rewrite(query))
            }
        };
        let leaf = if is_phrase {
            Leaf::Phrase(text, slop as u32)
        } else {
            Leaf::Words(text)
        };
        let without_terms = options.choice(
            "zero_terms_query",
            &[("none", &Query::Nothing), ("all", &Query::All)],
        )?;
        Ok(self
            .resolver(options, fields, match_type, "operator")?
            .leaf(&leaf, &adjust)?
            .or(without_terms.cloned())
            .unwrap_or(Query::Nothing))
    }

    /// Reads `query_string` and `simple_query_string`.
    pub(super) fn query_string(&self, kind: &str, options: &Options<'_>) -> Result<Query, Error> {
        let (syntax, match_type) = match kind {
            "query_string" => (
                Syntax::Classic,
                options
                    .choice("type", &WAYS[..3])?
                    .unwrap_or(MatchType::BestFields),
            ),
            _ => (Syntax::Simple, MatchType::SumOfFields),
        };
        let fields = [options.texts("fields")?, options.texts("default_field")?].concat();
        let resolver = self.resolver(options, fields, match_type, "default_operator")?;
        let text = options.required("query")?;
        let fuzzy_options = FuzzyOptions::read(
            options,
            [
                "fuzzy_prefix_length",
                "fuzzy_max_expansions",
                "fuzzy_transpositions",
                "fuzzy_rewrite",
            ],
        )?;
        let minimum = Minimum::read(options)?;
        let slop = options.count("phrase_slop")?.unwrap_or(0) as u32;
        let text = match options.text("flags")?.filter(|_| syntax == Syntax::Simple) {
            Some(flags) => with_operators(&text, &flags)
                .ok_or_else(|| options.wrong("flags", "names such as OR|AND|PREFIX"))?,
            None => text,
        };
        options.choice("allow_leading_wildcard", &[("true", ())])?;
        options.choice("enable_position_increments", &[("true", ())])?;
        check_rewrite(options)?;
        let analyzes_wildcards = options.flag("analyze_wildcard")? == Some(true);
        if text.trim().is_empty() {
            return Ok(Query::Nothing);
        }
        let to_error = |error| {
            ErrorKind::Syntax.because(format!(
                "Failed to parse query [{}] {error}",
                excerpt(&text)
            ))
        };
        let mut query = resolver.parse(syntax, &text).map_err(to_error)?.query;
        let mut analyzed = Ok(());
        query.change(&mut |query| match query {
            Query::Field(_, Test::Prefix(_)) if analyzes_wildcards && analyzed.is_ok() => {
                analyzed = analyze_prefix(&resolver, syntax, query)
            }
            Query::Field(_, Test::Phrase(phrase)) if phrase.slop == 0 => phrase.slop = slop,
            Query::Field(_, Test::Fuzzy(fuzzy)) => {
                let allowed = fuzzy_options.of(std::mem::take(&mut fuzzy.text));
                *fuzzy = Fuzzy {
                    edits: fuzzy_options
                        .fuzziness
                        .map_or(fuzzy.edits, |_| fuzzy.edits.min(allowed.edits)),
                    ..allowed
                };
            }
            _ => {}
        });
        analyzed?;
        Ok(minimum.apply(fuzzy_options.rewrite(query)))
    }
}
