//! Parses the `intervals` query.

use super::{Reader, text::FuzzyOptions};
use holdfast_fulltext::{
    Clause, Error, Field, IntervalFilter, IntervalOrder, Intervals, options::Options,
};
use holdfast_lucene::{Analysis, Case, Test};
use serde_json::Value;

const FILTERS: [(&str, IntervalFilter); 8] = [
    ("before", IntervalFilter::Before),
    ("after", IntervalFilter::After),
    ("containing", IntervalFilter::Containing),
    ("not_containing", IntervalFilter::NotContaining),
    ("contained_by", IntervalFilter::ContainedBy),
    ("not_contained_by", IntervalFilter::NotContainedBy),
    ("overlapping", IntervalFilter::Overlapping),
    ("not_overlapping", IntervalFilter::NotOverlapping),
];

fn all_of(rules: Vec<Intervals>, options: &Options<'_>) -> Result<Intervals, Error> {
    let modes = [
        ("ordered", IntervalOrder::Ordered),
        ("unordered", IntervalOrder::Unordered),
        ("unordered_no_overlap", IntervalOrder::Disjoint),
    ];
    options.either("mode", "ordered")?;
    let default = if options.flag("ordered")? == Some(true) {
        IntervalOrder::Ordered
    } else {
        IntervalOrder::Unordered
    };
    let max_gaps = options
        .parsed::<i32>("max_gaps", "an integer")?
        .and_then(|gaps| gaps.try_into().ok());
    Ok(Intervals::All(
        rules,
        options.choice("mode", &modes)?.unwrap_or(default),
        max_gaps,
    ))
}

impl Reader<'_> {
    pub(super) fn intervals(&self, name: &str, options: &Options<'_>) -> Result<Clause, Error> {
        let rule = options.other("one rule")?;
        options.ignore(&[
            "match", "prefix", "wildcard", "regexp", "fuzzy", "any_of", "all_of",
        ]);
        let Some(field) = self.definition.field(name) else {
            return Ok(Clause::NOTHING);
        };
        let rule = self.rule(field, rule)?;
        let terms = rule.terms(field);
        let matches =
            self.search()
                .intervals(field, &rule, &self.addresses(&terms.clone().into())?)?;
        Ok(Clause::scored("intervals", matches, terms)?)
    }

    fn rule(&self, field: &Field, (kind, options): (&str, &Value)) -> Result<Intervals, Error> {
        let options = Options::of(kind, options)?;
        let named = options
            .text("analyzer")?
            .map(|name| self.definition.analyzer(&name.into()))
            .transpose()?;
        let analyzer = named.as_ref().unwrap_or(&field.search_analyzer);
        let normalized = |key| options.required(key).map(|text| analyzer.normalize(&text));
        let inner = |rule| self.rule(field, Options::of("intervals", rule)?.other("one rule")?);
        let listed = || {
            options
                .list("intervals")
                .iter()
                .map(inner)
                .collect::<Result<Vec<_>, _>>()
        };

        let mut rule = match kind {
            "match" => {
                let tokens = analyzer.tokens(&options.required("query")?);
                let tokens: Vec<_> = tokens.iter().collect();
                let groups =
                    tokens.chunk_by(|(_, previous), (_, next)| previous.position == next.position);
                let words = groups.map(|group| {
                    Intervals::Term(Test::AnyOf(
                        group.iter().map(|(term, _)| (*term).to_owned()).collect(),
                    ))
                });
                all_of(words.collect(), &options)?
            }
            "all_of" => all_of(listed()?, &options)?,
            "any_of" => Intervals::Any(listed()?),
            "prefix" => Intervals::Term(Test::Prefix(normalized("prefix")?)),
            "wildcard" => Intervals::Term(Test::Wildcard(normalized("pattern")?, Case::Exact)),
            "regexp" => {
                let case = if options.flag("case_insensitive")? == Some(true) {
                    Case::Ignored
                } else {
                    Case::Exact
                };
                Intervals::Term(Test::Regexp(options.required("pattern")?, case))
            }
            "fuzzy" => {
                let fuzzy_options = FuzzyOptions::read(
                    &options,
                    [
                        "prefix_length",
                        "max_expansions",
                        "transpositions",
                        "rewrite",
                    ],
                )?;
                Intervals::Term(Test::Fuzzy(fuzzy_options.of(normalized("term")?)))
            }
            _ => return Err(format!("[intervals] does not support the rule [{kind}]").into()),
        };
        if let Some(filter) = options.get("filter") {
            let (name, other) = Options::of("filter", filter)?.other("one filter")?;
            let (_, filter) = FILTERS
                .iter()
                .find(|(known, _)| *known == name)
                .ok_or_else(|| format!("[intervals] does not support the filter [{name}]"))?;
            rule = Intervals::Filtered(Box::new(rule), *filter, Box::new(inner(other)?));
        }
        options.finish()?;
        Ok(rule)
    }
}
