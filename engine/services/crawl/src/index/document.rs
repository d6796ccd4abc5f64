//! The documents of a site's index, and their mappings.

use super::language;
use holdfast_web::sitemap::url_hash;
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};

/// The maximum length of a document id.
const MAX_ID_BYTES: usize = 512;
/// The fields that a query searches by default, with their weights.
const DEFAULT_FIELDS: [&str; 7] = [
    "title^2",
    "headings^2",
    "description",
    "text",
    "url",
    "stemmed.*.title",
    "stemmed.*.text",
];
/// A score is multiplied by this power of the page's PageRank.
const RANK_EXPONENT: f64 = 0.05;
/// The number of passages of a page that are embedded, and the size of each in bytes.
const MAX_PASSAGES: usize = 8;
const PASSAGE_BYTES: usize = 800;

pub(crate) fn document_id(url: &str) -> String {
    match url.len() {
        ..=MAX_ID_BYTES => url.to_owned(),
        _ => format!("{:016x}", url_hash(url)),
    }
}

/// The fields that come from a page.
#[derive(Default, Serialize)]
pub(crate) struct Document<'a> {
    pub url: &'a str,
    pub host: Option<&'a str>,
    pub title: Option<&'a str>,
    pub description: Option<&'a str>,
    pub language: Option<&'a str>,
    pub text: &'a str,
    pub headings: Vec<&'a str>,
    pub fetched_at: String,
    /// The first start URL of the job. A later job with the same one removes the document if the page has vanished.
    pub start: &'a str,
    /// A hash of the title and the text, which duplicates share.
    pub digest: String,
}

impl Document<'_> {
    pub fn analyzer(&self) -> Option<&'static str> {
        language::analyzer(self.language?)
    }

    /// Returns the document with a copy of its title and text for the analyzer of its language.
    pub fn to_json(&self) -> String {
        let mut json = json!(self);
        // An update replaces an array, whereas an object would keep the copy in a previous language.
        let copy = self
            .analyzer()
            .map(|name| json!({name: {"title": self.title, "text": self.text}}));
        json["stemmed"] = Value::from_iter(copy);
        json.to_string()
    }
}

/// The fields of a document that reconciliation reads.
#[derive(Default, Deserialize)]
#[serde(default)]
pub(crate) struct Stored {
    title: Option<String>,
    text: String,
    pub digest: Option<String>,
    pub rank: Option<f64>,
    /// The digest of the text that `passages` was computed from.
    pub passages_of: Option<String>,
}

impl Stored {
    /// Splits the beginning of the text into passages, each after the title.
    pub fn passages(&self) -> Vec<String> {
        let (mut rest, mut passages) = (self.text.as_str(), Vec::new());
        while passages.is_empty() || (!rest.is_empty() && passages.len() < MAX_PASSAGES) {
            let mut end = rest.floor_char_boundary(PASSAGE_BYTES);
            if end < rest.len() {
                end = rest[..end].rfind(' ').map_or(end, |space| space + 1);
            }
            passages.push(format!(
                "{}\n{}",
                self.title.as_deref().unwrap_or_default(),
                &rest[..end]
            ));
            rest = &rest[end..];
        }
        passages
    }

    /// Returns the fields for the vectors of [`passages`](Self::passages).
    pub fn with_vectors(&self, vectors: &[Vec<f32>]) -> Value {
        let rounded = |number: &f32| (f64::from(*number) * 1e4).round() / 1e4;
        let passages = vectors
            .iter()
            .map(|vector| json!({"vector": Vec::from_iter(vector.iter().map(rounded))}));
        json!({"passages": Value::from_iter(passages), "passages_of": self.digest})
    }
}

/// Returns the definition of an index for pages with these analyzers, and for a model with its number of dimensions.
pub(crate) fn definition<'a>(
    analyzers: impl IntoIterator<Item = &'a str>,
    model: Option<(&str, usize)>,
) -> Value {
    // The subfield is the one that dynamic mapping adds.
    let text = |analyzer: &str| json!({"type": "text", "analyzer": analyzer, "fields": {"keyword": {"type": "keyword", "ignore_above": 256}}});
    let mut definition = json!({
        "settings": {
            "query": {"default_field": DEFAULT_FIELDS},
            "analysis": {
                // The standard tokenizer would keep `os.path.join` and `setup.html` whole.
                "char_filter": {"crawl_dots": {"type": "mapping", "mappings": [". => -"]}},
                "analyzer": {"crawl": {"type": "custom", "char_filter": ["crawl_dots"], "tokenizer": "standard", "filter": ["lowercase"]}},
            },
        },
        "mappings": {
            "_meta": {"holdfast": {
                "boost": {"field": "rank", "exponent": RANK_EXPONENT},
                "hidden": ["digest", "headings", "passages", "passages_of", "start", "stemmed"],
            }},
            "properties": {
                "url": text("crawl"), "title": text("crawl"), "description": text("crawl"), "text": text("crawl"),
                "headings": {"type": "text", "analyzer": "crawl"},
                "start": {"type": "keyword"},
                "digest": {"type": "keyword", "index": false},
                "rank": {"type": "double"},
            },
        },
    });
    let mappings = &mut definition["mappings"];
    for name in analyzers {
        let field = json!({"type": "text", "analyzer": name});
        mappings["properties"]["stemmed"]["properties"][name] =
            json!({"properties": {"title": field, "text": field}});
    }
    if let Some((model, dimensions)) = model {
        mappings["_meta"]["holdfast"]["embedding"] =
            json!({"field": "passages.vector", "model": model});
        mappings["properties"]["passages"] = json!({"type": "nested", "properties": {"vector": {"type": "dense_vector", "dims": dimensions}}});
        mappings["properties"]["passages_of"] = json!({"type": "keyword", "index": false});
    }
    definition
}

/// Returns the embedding model that an index's `_meta` names.
pub(crate) fn embedding_model(meta: &Value) -> Option<&str> {
    meta["holdfast"]["embedding"]["model"].as_str()
}
