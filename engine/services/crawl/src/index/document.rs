//! The documents of a site's index. Internal fields are in the object `crawl`, apart from those of other documents.

use holdfast_web::sitemap::url_hash;
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};

/// The maximum length of a document id.
const MAX_ID_BYTES: usize = 512;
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
    #[serde(skip)]
    pub headings: Vec<&'a str>,
    #[serde(skip)]
    pub analyzer: Option<&'static str>,
    pub fetched_at: String,
    /// The first start URL of the job. A later job with the same one removes the document if the page has vanished.
    #[serde(skip)]
    pub start: &'a str,
    /// A hash of the title and the text, which duplicates share.
    #[serde(skip)]
    pub digest: String,
}

impl Document<'_> {
    /// Encodes the document. Its internal fields include a copy of the title and the text for its analyzer.
    pub fn to_json(&self, has_internal_fields: bool) -> String {
        let mut json = json!(self);
        if has_internal_fields {
            // An update replaces an array, whereas an object would keep the copy in a previous language.
            let stemmed = self
                .analyzer
                .map(|name| json!({name: {"title": self.title, "text": self.text}}));
            json["crawl"] = json!({
                "headings": self.headings, "start": self.start, "digest": self.digest, "stemmed": stemmed.as_slice(),
            });
        }
        json.to_string()
    }
}

/// The fields of a document that reconciliation reads.
#[derive(Default, Deserialize)]
#[serde(default)]
pub(crate) struct Stored {
    title: Option<String>,
    text: String,
    pub crawl: Internal,
}

#[derive(Default, Deserialize)]
#[serde(default)]
pub(crate) struct Internal {
    pub digest: Option<String>,
    pub rank: Option<f64>,
    /// The digest of the text that `passages` was computed from.
    pub passages_of: Option<String>,
}

impl Stored {
    /// Splits the beginning of the text into passages, each after the title.
    pub fn passages(&self) -> Vec<String> {
        let mut rest = self.text.as_str();
        let mut passages = Vec::new();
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

    /// Returns the internal fields for the vectors of [`passages`](Self::passages).
    pub fn with_vectors(&self, vectors: &[Vec<f32>]) -> Value {
        let rounded = |number: &f32| (f64::from(*number) * 1e4).round() / 1e4;
        let passages = vectors
            .iter()
            .map(|vector| json!({"vector": Vec::from_iter(vector.iter().map(rounded))}));
        json!({"passages": Value::from_iter(passages), "passages_of": self.crawl.digest})
    }
}
