//! One field of an index.

use super::error::{MappingError, ValueError};
use super::vector::VectorOptions;
use crate::analysis::AnalysisError;
use crate::{
    Analyzer, Error, ErrorKind,
    analysis::Analyzers,
    date::{DateFormat, Rounding, Zone},
    options::{Options, excerpt, instead, text_of},
};
use holdfast_lucene::Number;
use serde_json::Value;
use std::sync::Arc;

/// The kind of a field's values.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Kind {
    /// Tokenized text.
    Text,
    /// An untokenized string.
    Keyword,
    /// A signed integer with this many bits.
    Whole(u8),
    /// A 64-bit floating-point number.
    Real,
    /// Milliseconds since 1970.
    Date,
    /// True or false.
    Boolean,
    /// Weighted strings for autocompletion.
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
    /// Returns whether values are stored as numbers rather than terms.
    pub fn is_numeric(self) -> bool {
        !matches!(self, Kind::Text | Kind::Keyword | Kind::Completion)
    }

    /// Returns the type name used in mappings.
    pub fn name(self) -> &'static str {
        KINDS
            .iter()
            .find(|(_, kind)| *kind == self)
            .map_or("long", |(name, _)| name)
    }
}

/// The way in which a field's values are mapped to those of its [`Kind`].
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Encoding {
    /// They are stored as they are.
    Plain,
    /// An IP address, as a keyword of 32 hexadecimal digits.
    Ip,
    /// An unsigned integer, shifted into the signed range.
    Unsigned,
    /// A date in nanoseconds.
    Nanos,
    /// A point, as two coordinates of 32 bits.
    Point,
    /// Bytes that are not searchable. Only their presence is indexed.
    Binary,
    /// A dense vector. Its column records only its presence.
    Vector,
    /// An interval, as a keyword with two bounds of 32 hexadecimal digits.
    Range,
    /// The position of a nested object. Only the documents on its level have a value.
    Nested,
}

/// The mapping types that data version 22 added.
pub(super) const ENCODED_TYPES: [(&str, Kind, Encoding); 12] = [
    ("ip", Kind::Keyword, Encoding::Ip),
    ("unsigned_long", Kind::Whole(64), Encoding::Unsigned),
    ("date_nanos", Kind::Date, Encoding::Nanos),
    ("geo_point", Kind::Whole(64), Encoding::Point),
    ("binary", Kind::Whole(8), Encoding::Binary),
    ("dense_vector", Kind::Whole(8), Encoding::Vector),
    ("integer_range", Kind::Keyword, Encoding::Range),
    ("long_range", Kind::Keyword, Encoding::Range),
    ("float_range", Kind::Keyword, Encoding::Range),
    ("double_range", Kind::Keyword, Encoding::Range),
    ("date_range", Kind::Keyword, Encoding::Range),
    ("ip_range", Kind::Keyword, Encoding::Range),
];

/// The indexing options that apply only to fields of [`Format::Extended`](super::Format::Extended).
#[derive(Clone, Copy, Default, PartialEq)]
pub(super) struct Extension {
    /// The scaling factor. Numbers are rounded to multiples of its inverse.
    pub scaling_factor: Option<f64>,
    /// Whether each term is indexed only once, without frequencies.
    pub omits_frequencies: bool,
    /// Whether the field has the subfields `_2gram` and `_3gram`.
    pub has_shingles: bool,
    /// Whether the field, as a subfield of a completion field, receives weighted inputs.
    pub takes_weighted: bool,
}

/// A field that can be searched.
#[derive(Clone)]
pub struct Field {
    /// The full field name.
    pub name: String,
    /// The path of the field's values in documents. For `title.keyword` it is `title`.
    pub path: String,
    /// The kind of its values.
    pub kind: Kind,
    /// The analyzer for documents.
    pub analyzer: Arc<Analyzer>,
    /// The analyzer for queries.
    pub search_analyzer: Arc<Analyzer>,
    /// The formats of its dates.
    pub format: DateFormat,
    /// The field's number in the index, which never changes.
    pub(crate) slot: usize,
    pub(crate) is_indexed: bool,
    /// False if the mapping disables both `index` and `doc_values`, or `index` for text. Only queries depend on it.
    pub(crate) is_searchable: bool,
    /// False if the mapping disables `index`. Matches then have a constant score.
    pub(crate) is_scored: bool,
    /// Keywords longer than this are not indexed.
    pub(super) ignore_above: usize,
    pub(super) ignores_malformed: bool,
    pub(super) coerces: bool,
    pub(super) null_value: Option<String>,
    /// The fields to which values are copied.
    pub(crate) copy_to: Vec<String>,
    /// The slots of the subfields (multi-fields).
    pub(super) subfields: Vec<usize>,
    /// Whether the field length affects scores.
    pub(crate) has_norms: bool,
    pub(super) extension: Extension,
    pub(super) encoding: Encoding,
    /// The mapping type, if the field has an encoding.
    pub(super) encoded_type: Option<&'static str>,
    /// The type of the bounds of a range field.
    pub(super) element: Option<Box<Field>>,
    pub(crate) vector: VectorOptions,
    /// The slot of the innermost nested object around the field.
    pub(crate) level: Option<usize>,
    /// The outer levels whose documents also get the field's values.
    pub(super) included_in: Vec<Option<usize>>,
    /// Whether the terms of a text field may be sorted and aggregated.
    pub(crate) has_fielddata: bool,
    /// The parameters `k1` and `b` of BM25.
    pub bm25: (f32, f32),
}

/// The default parameters of BM25.
const BM25: (f32, f32) = (1.2, 0.75);

impl Field {
    pub(super) fn read(
        name: &str,
        slot: usize,
        mapping: &Value,
        analyzers: &Analyzers,
    ) -> Result<Field, MappingError> {
        let options = Options::of(name, mapping)?;
        let has_all_options = analyzers.edition.has_all_options();
        let type_name = options.required("type")?;
        let encoded = ENCODED_TYPES.iter().filter(|_| has_all_options).copied();
        let mut types = KINDS
            .iter()
            .map(|(name, kind)| (*name, *kind, Encoding::Plain))
            .chain(encoded);
        let Some((type_name, kind, encoding)) =
            types.clone().find(|(known, ..)| *known == type_name)
        else {
            let known: Vec<&str> = types.by_ref().map(|(name, ..)| name).collect();
            return Err(MappingError::UnsupportedType {
                hint: instead(&type_name, &known),
                type_name,
                name: name.to_owned(),
            });
        };
        let format = options.text("format")?.map_or_else(
            || Ok(DateFormat::default()),
            |format| DateFormat::new(&format),
        )?;
        if format.is_later() && !has_all_options {
            return Err(options
                .wrong("format", "a format of the cluster's data version")
                .into());
        }
        let element = type_name.strip_suffix("_range").map(|element| {
            let mut mapping = mapping.clone();
            mapping["type"] = element.into();
            Field::read(name, slot, &mapping, analyzers).map(Box::new)
        });
        let [analyzer, search_analyzer] = analyzers_of(kind, &options, analyzers)?;
        let is_disabled = |key| text_of(options.value(key)).is_some_and(|flag| flag == "false");
        let field = Field {
            name: name.to_owned(),
            path: name.to_owned(),
            kind,
            analyzer,
            search_analyzer,
            format,
            slot,
            is_indexed: options.flag("index")? != Some(false) || kind != Kind::Text,
            is_searchable: options.flag("index")? != Some(false)
                || kind != Kind::Text && !is_disabled("doc_values"),
            is_scored: !is_disabled("index"),
            ignore_above: options.count("ignore_above")?.unwrap_or(usize::MAX),
            ignores_malformed: options.flag("ignore_malformed")?.unwrap_or(false),
            coerces: options.flag("coerce")?.unwrap_or(true),
            null_value: options.text("null_value")?,
            copy_to: options.texts("copy_to")?,
            subfields: Vec::new(),
            has_norms: !is_disabled("norms"),
            extension: Extension::default(),
            encoding,
            encoded_type: (encoding != Encoding::Plain).then_some(type_name),
            element: element.transpose()?,
            vector: if encoding == Encoding::Vector {
                VectorOptions::read(&options)?
            } else {
                VectorOptions::default()
            },
            level: None,
            included_in: Vec::new(),
            has_fielddata: text_of(options.value("fielddata")).is_some_and(|flag| flag == "true"),
            bm25: BM25,
        };
        if has_all_options && kind == Kind::Text {
            // Read by `extend`.
            options.ignore(&["similarity"]);
        }
        // Read by `extend` and by the definition.
        options.ignore(&["scaling_factor", "index_options", "fields"]);
        // These options select data structures. They are ignored, because every field is already stored, sortable and
        // can be highlighted.
        options.ignore(&[
            "store",
            "doc_values",
            "term_vector",
            "index_prefixes",
            "index_phrases",
            "eager_global_ordinals",
        ]);
        // Ignored: `meta` is informational, and completions are indexed in full.
        options.ignore(&["meta", "max_input_length"]);
        options.finish()?;
        Ok(field)
    }

    /// Applies the options of the mapping and of the index that earlier versions ignored.
    pub(super) fn extend(&mut self, mapping: &Value, settings: &Value) -> Result<(), MappingError> {
        let options = Options::of(&self.name, mapping)?;
        let scaling_factor = options.number("scaling_factor")?;
        if scaling_factor.is_some_and(|factor| factor <= 0.0) {
            return Err(options.wrong("scaling_factor", "above 0").into());
        }
        self.extension = Extension {
            scaling_factor: scaling_factor.filter(|_| mapping["type"] == "scaled_float"),
            omits_frequencies: self.kind == Kind::Text && mapping["index_options"] == "docs",
            has_shingles: mapping["type"] == "search_as_you_type",
            takes_weighted: true,
        };

        if let Some(name) = options
            .text("similarity")?
            .filter(|name| self.kind == Kind::Text && name != "BM25")
        {
            self.bm25 = read_bm25(&name, &settings["similarity"][&name])?;
        }

        let is_number = matches!(self.kind, Kind::Whole(_) | Kind::Real);
        let inherited = |key: &'static str| {
            text_of(&settings["mapping"][key]).filter(|_| options.get(key).is_none())
        };
        if is_number || self.kind == Kind::Date || self.encoding == Encoding::Ip {
            self.ignores_malformed |=
                inherited("ignore_malformed").is_some_and(|value| value == "true");
        }
        if is_number && self.is_comparable() {
            self.coerces &= inherited("coerce").is_none_or(|value| value != "false");
        }
        Ok(())
    }

    /// Applies `index.similarity.default`, unless the mapping names a similarity.
    pub(super) fn inherit_similarity(
        &mut self,
        mapping: &Value,
        settings: &Value,
    ) -> Result<(), MappingError> {
        let default = &settings["similarity"]["default"];
        if self.kind == Kind::Text && mapping["similarity"].is_null() && !default.is_null() {
            self.bm25 = read_bm25("default", default)?;
        }
        Ok(())
    }

    /// Fails if the mapping excludes the field from searches.
    pub fn check_searchable(&self) -> Result<(), Error> {
        if self.is_searchable {
            return Ok(());
        }
        Err(ErrorKind::Invalid.because(format!("field [{}] is not indexed", self.name)))
    }

    /// Rounds a number as the field stores it.
    pub(super) fn scaled(&self, number: f64) -> f64 {
        self.extension.scaling_factor.map_or(number, |factor| {
            (number * factor + 0.5).floor() as i64 as f64 / factor
        })
    }

    /// Parses a document's value for a numeric field. Integer fields truncate fractions.
    pub fn number(&self, text: &str) -> Result<Number, String> {
        let is_not = |expected: &str| format!("[{}] is not {expected}", excerpt(text));
        let integer = match (self.kind, text) {
            _ if self.encoding != Encoding::Plain => return Ok(self.encoded_number(text)?),
            (Kind::Date, _) => self.format.read(text, &Zone::UTC, Rounding::Down)?,
            (Kind::Boolean, "true") => 1,
            (Kind::Boolean, "false" | "") => 0,
            (Kind::Boolean, _) => return Err(is_not("true or false")),
            (Kind::Whole(bits), _) => {
                let integer: i128 = match text.parse() {
                    Ok(integer) => integer,
                    Err(_) if self.coerces => real(text)? as i128,
                    Err(_) => return Err(is_not("an integer")),
                };
                let fits = matches!(integer >> (bits - 1), 0 | -1);
                fits.then_some(integer as i64)
                    .ok_or_else(|| is_not(&format!("in range for a {bits}-bit integer")))?
            }
            _ => return Ok(Number::Real(self.scaled(real(text)?))),
        };
        Ok(Number::Whole(integer))
    }

    pub(crate) fn omits_positions(&self) -> bool {
        self.extension.omits_frequencies
    }

    /// Returns whether a keyword is too long to be indexed.
    pub fn ignores(&self, text: &str) -> bool {
        self.kind != Kind::Text
            && text.len() > self.ignore_above
            && text.chars().nth(self.ignore_above).is_some()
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

/// Parses a similarity from the settings of an index.
pub(super) fn read_bm25(name: &str, similarity: &Value) -> Result<(f32, f32), MappingError> {
    if similarity.is_null() {
        return Err(MappingError::UnknownSimilarity {
            name: name.to_owned(),
        });
    }
    let options = Options::of(name, similarity)?;
    options.choice("type", &[("BM25", ())])?;
    let k1 = options.number("k1")?.map_or(BM25.0, |k1| k1 as f32);
    let b = options.number("b")?.map_or(BM25.1, |b| b as f32);
    if !(0.001..=1000.0).contains(&k1) || !(0.0..=1.0).contains(&b) {
        return Err(MappingError::InvalidSimilarity {
            name: name.to_owned(),
        });
    }
    options.finish()?;
    Ok((k1, b))
}

pub(super) fn real(text: &str) -> Result<f64, ValueError> {
    let number = text
        .trim()
        .parse::<f64>()
        .ok()
        .filter(|number| number.is_finite());
    // Adding 0 normalizes -0 to 0.
    number
        .map(|number| number + 0.0)
        .ok_or_else(|| ValueError::NotNumber {
            text: excerpt(text),
        })
}

fn analyzers_of(
    kind: Kind,
    options: &Options<'_>,
    analyzers: &Analyzers,
) -> Result<[Arc<Analyzer>; 2], AnalysisError> {
    let usual = match kind {
        Kind::Text if analyzers.defines("default_search") => ["default", "default_search"],
        Kind::Text => ["default"; 2],
        Kind::Completion => ["simple"; 2],
        _ => {
            let normalizer = options.text("normalizer")?.map_or_else(
                || Analyzers::default().named("keyword"),
                |name| analyzers.normalizer(&name),
            )?;
            return Ok([normalizer.clone(), normalizer]);
        }
    };
    let own = options.text("analyzer")?;
    let search = options.text("search_analyzer")?.or(own.clone());
    Ok([
        analyzers.named(own.as_deref().unwrap_or(usual[0]))?,
        analyzers.named(search.as_deref().unwrap_or(usual[1]))?,
    ])
}
