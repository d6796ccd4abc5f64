//! Parses `highlight`, and applies it to hits.

use super::{query, scope::Scope};
use holdfast_fulltext::{
    Clause, Definition, Error, ErrorKind, Fragments, Highlighter,
    options::{Options, fits},
};
use holdfast_lucene::Query;
use serde_json::{Map, Value};

/// The highlighting of the fields that match a pattern.
pub(super) struct Highlight {
    pattern: String,
    shape: Fragments,
    /// The terms to highlight in each view.
    terms: Vec<Query>,
}

fn read_shape(options: &Options<'_>, usual: &Fragments) -> Result<Fragments, Error> {
    let tag = |name, usual: &String| {
        options
            .texts(name)
            .map(|tags| tags.first().unwrap_or(usual).clone())
    };
    let shape = Fragments {
        count: options.count("number_of_fragments")?.unwrap_or(usual.count),
        length: options
            .count("fragment_size")?
            .filter(|length| *length > 0)
            .unwrap_or(usual.length),
        tags: [
            tag("pre_tags", &usual.tags[0])?,
            tag("post_tags", &usual.tags[1])?,
        ],
        escapes: options
            .choice("encoder", &[("default", false), ("html", true)])?
            .unwrap_or(usual.escapes),
        is_best_first: options
            .choice("order", &[("none", false), ("score", true)])?
            .unwrap_or(usual.is_best_first),
        ignores_fields: options
            .flag("require_field_match")?
            .map_or(usual.ignores_fields, |requires| !requires),
        fallback: options.count("no_match_size")?.unwrap_or(usual.fallback),
    };
    if shape.tags.iter().any(|tag| tag.len() > 256) {
        return Err(ErrorKind::Invalid.because("a highlight tag exceeds the limit of 256 bytes"));
    }
    // These two types mark the same words, whereas `fvh` marks a phrase as a whole. The highlighter analyses the whole text,
    // and splits at sentences and words regardless of language.
    options.choice("type", &[("unified", ()), ("plain", ())])?;
    options.choice("boundary_scanner", &[("sentence", ()), ("chars", ())])?;
    options.ignore(&[
        "fragmenter",
        "boundary_scanner_locale",
        "max_analyzed_offset",
    ]);
    options.finish()?;
    Ok(shape)
}

pub(super) fn read(scope: Scope<'_>, highlight: &Value) -> Result<Vec<Highlight>, Error> {
    let terms = |options: &Options<'_>| {
        let clauses = options
            .get("highlight_query")
            .map(|own| query::read_all_at(scope.search.0, scope.path, own, scope.now));
        clauses
            .transpose()
            .map(|clauses| clauses.map(|clauses| Vec::from_iter(clauses.iter().map(Clause::terms))))
    };
    let options = Options::of("highlight", highlight)?;
    let lists = options.list("fields");
    let common_terms = terms(&options)?;
    let common_shape = read_shape(&options, &Fragments::default())?;

    let mut highlights = Vec::new();
    for list in lists {
        for (pattern, own) in Options::of("fields", list)?.others() {
            let own = Options::of("highlight", own)?;
            let terms = terms(&own)?
                .or(common_terms.clone())
                .unwrap_or_else(|| scope.queries.iter().map(Clause::terms).collect());
            highlights.push(Highlight {
                pattern: pattern.to_owned(),
                shape: read_shape(&own, &common_shape)?,
                terms,
            });
        }
    }
    Ok(highlights)
}

/// The highlighters for one view.
pub(super) struct Highlighters<'a>(Vec<(&'a Highlight, Highlighter<'a>)>);

impl<'a> Highlighters<'a> {
    pub fn new(highlights: &'a [Highlight], view: usize) -> Result<Highlighters<'a>, Error> {
        let all = highlights
            .iter()
            .map(|highlight| Ok((highlight, Highlighter::new(&highlight.terms[view])?)));
        Ok(Highlighters(all.collect::<Result<_, Error>>()?))
    }

    /// Returns the fragments of a source, by field.
    pub fn fragments(&self, definition: &Definition, source: &str) -> Map<String, Value> {
        let fields = definition.fields().iter().filter_map(|field| {
            let (highlight, highlighter) = self
                .0
                .iter()
                .rfind(|(highlight, _)| fits(&highlight.pattern, &field.name))?;
            let fragments = highlighter.fragments(definition, field, source, &highlight.shape);
            (!fragments.is_empty()).then(|| (field.name.clone(), fragments.into()))
        });
        fields.collect()
    }
}
