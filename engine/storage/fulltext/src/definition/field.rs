//! One field of an index.

use crate::{
    Analyzer,
    analysis::Analyzers,
    date::{DateFormat, Rounding, Zone},
    options::{Options, excerpt, instead},
};
use holdfast_lucene::Number;
use serde_json::Value;
use std::sync::Arc;

/// The kind of a field's values.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Kind {
    /// Text that is cut into terms.
    Text,
    /// A string that is kept in one piece.
    Keyword,
    /// A signed integer of so many bits.
    Whole(u8),
    /// A 64-bit floating-point number.
    Real,
    /// Milliseconds since 1970.
    Date,
    /// True or false.
    Boolean,
    /// Weighted texts that complete what somebody types.
    Completion,
}

const KINDS: [(&str, Kind); 16] = [
    ("text", Kind::Text),
    ("search_as_you_type", Kind::Text),
    ("match_only_text", Kind::Text),
    ("keyword", Kind::Keyword),
    ("wildcard", Kind::Keyword),
    ("long", Kind::Whole(64)),
    ("integer", Kind::Whole(32)),
    ("short", Kind::Whole(16)),
    ("byte", Kind::Whole(8)),
    ("double", Kind::Real),
    ("float", Kind::Real),
    ("half_float", Kind::Real),
    ("scaled_float", Kind::Real),
    ("date", Kind::Date),
    ("boolean", Kind::Boolean),
    ("completion", Kind::Completion),
];

impl Kind {
    /// True if values are numbers, and not terms.
    pub fn is_numeric(self) -> bool {
        !matches!(self, Kind::Text | Kind::Keyword | Kind::Completion)
    }

    /// Its name in mappings.
    pub fn name(self) -> &'static str {
        KINDS
            .iter()
            .find(|(_, kind)| *kind == self)
            .map_or("long", |(name, _)| name)
    }
}

/// A field that can be searched.
#[derive(Clone)]
pub struct Field {
    /// Its full name.
    pub name: String,
    /// The path of its values in documents. That of `title.keyword` is `title`.
    pub path: String,
    /// The kind of its values.
    pub kind: Kind,
    /// The analyzer for documents.
    pub analyzer: Arc<Analyzer>,
    /// The analyzer for queries.
    pub search_analyzer: Arc<Analyzer>,
    /// The formats of its dates.
    pub format: DateFormat,
    /// Its number in the index, which never changes.
    pub(crate) slot: usize,
    pub(crate) is_indexed: bool,
    /// Longer keywords are left out.
    pub(super) ignore_above: usize,
    pub(super) ignores_malformed: bool,
    pub(super) coerces: bool,
    pub(super) null_value: Option<String>,
    /// Other fields that get its values.
    pub(crate) copy_to: Vec<String>,
    /// The slots of other ways to index its values.
    pub(super) subfields: Vec<usize>,
}

impl Field {
    pub(super) fn read(
        name: &str,
        slot: usize,
        mapping: &Value,
        analyzers: &Analyzers,
    ) -> Result<Field, String> {
        let options = Options::of(name, mapping)?;
        let kind = options.required("type")?;
        let Some(&(_, kind)) = KINDS.iter().find(|(known, _)| *known == kind) else {
            return Err(format!(
                "the type [{kind}] of the field [{name}] is not supported{}",
                instead(&kind, &KINDS.map(|(name, _)| name))
            ));
        };
        let [analyzer, search_analyzer] = analyzers_of(kind, &options, analyzers)?;
        let field = Field {
            name: name.to_owned(),
            path: name.to_owned(),
            kind,
            analyzer,
            search_analyzer,
            format: options.text("format")?.map_or_else(
                || Ok(DateFormat::default()),
                |format| DateFormat::new(&format),
            )?,
            slot,
            is_indexed: options.flag("index")? != Some(false) || kind != Kind::Text,
            ignore_above: options.count("ignore_above")?.unwrap_or(usize::MAX),
            ignores_malformed: options.flag("ignore_malformed")?.unwrap_or(false),
            coerces: options.flag("coerce")?.unwrap_or(true),
            null_value: options.text("null_value")?,
            copy_to: options.texts("copy_to")?,
            subfields: Vec::new(),
        };
        options.ignore(&[
            "fields",
            "store",
            "doc_values",
            "term_vector",
            "index_options",
            "index_prefixes",
            "index_phrases",
            "meta",
        ]);
        options.ignore(&[
            "norms",
            "fielddata",
            "eager_global_ordinals",
            "scaling_factor",
            "max_input_length",
        ]);
        options.finish().map(|()| field)
    }

    /// Reads a value of a numeric field as documents have it. An integer loses its fraction.
    pub fn number(&self, text: &str) -> Result<Number, String> {
        let is_not = |what: &str| format!("[{}] is not {what}", excerpt(text));
        let whole = match (self.kind, text) {
            (Kind::Date, _) => self.format.read(text, &Zone::UTC, Rounding::Down)?,
            (Kind::Boolean, "true") => 1,
            (Kind::Boolean, "false" | "") => 0,
            (Kind::Boolean, _) => return Err(is_not("true or false")),
            (Kind::Whole(bits), _) => {
                let whole: i128 = match text.parse() {
                    Ok(whole) => whole,
                    Err(_) if self.coerces => real(text)? as i128,
                    Err(_) => return Err(is_not("a whole number")),
                };
                let fits = matches!(whole >> (bits - 1), 0 | -1);
                fits.then_some(whole as i64)
                    .ok_or_else(|| is_not(&format!("within the range of {bits} bits")))?
            }
            _ => return real(text).map(Number::Real),
        };
        Ok(Number::Whole(whole))
    }

    /// Returns a keyword as it is indexed.
    pub fn keyword(&self, text: &str) -> String {
        self.analyzer
            .tokens(text)
            .iter()
            .next()
            .map(|(term, _)| term.to_owned())
            .unwrap_or_default()
    }
}

pub(super) fn real(text: &str) -> Result<f64, String> {
    let number = text
        .trim()
        .parse::<f64>()
        .ok()
        .filter(|number| number.is_finite());
    // The sum turns -0 into 0.
    number
        .map(|number| number + 0.0)
        .ok_or_else(|| format!("[{}] is not a number", excerpt(text)))
}

fn analyzers_of(
    kind: Kind,
    options: &Options<'_>,
    analyzers: &Analyzers,
) -> Result<[Arc<Analyzer>; 2], String> {
    let usual = match kind {
        Kind::Text if analyzers.defines("default_search") => ["default", "default_search"],
        Kind::Text => ["default"; 2],
        Kind::Completion => ["simple"; 2],
        _ => {
            let whole = options.text("normalizer")?.map_or_else(
                || Analyzers::default().named("keyword"),
                |name| analyzers.normalizer(&name),
            )?;
            return Ok([whole.clone(), whole]);
        }
    };
    let own = options.text("analyzer")?;
    let search = options.text("search_analyzer")?.or(own.clone());
    Ok([
        analyzers.named(own.as_deref().unwrap_or(usual[0]))?,
        analyzers.named(search.as_deref().unwrap_or(usual[1]))?,
    ])
}
