//! The settings and mappings of a site's index.

use super::SiteIndex;
use holdfast_api::{Problem, ProblemKind};
use serde_json::{Value, json};

/// The fields that a query searches by default, with their weights. A word is rarer among titles than among texts, so a
/// match in a title scores high without further weight.
const DEFAULT_FIELDS: [&str; 7] = [
    "text",
    "title^0.5",
    "crawl.headings^0.5",
    "description^0.5",
    "url^0.5",
    "crawl.stemmed.*.text",
    "crawl.stemmed.*.title^0.5",
];
/// BM25's length normalization for texts. A long page usually has more topics, not more words on each.
const LENGTH_NORMALIZATION: f64 = 0.25;
/// A score is multiplied by this power of the page's PageRank.
const RANK_EXPONENT: f64 = 0.05;

/// The parts of a definition that depend on the pages and the job.
#[derive(Default)]
pub(crate) struct Definition<'a> {
    /// The analyzers for the languages of the pages.
    pub analyzers: Vec<&'a str>,
    /// The embedding model, and its number of dimensions.
    pub model: Option<(&'a str, usize)>,
}

impl Definition<'_> {
    /// Creates an index or completes its definition. Returns the embedding model that it then has.
    pub async fn apply(
        &self,
        index: &dyn SiteIndex,
        name: &str,
    ) -> Result<Option<String>, Problem> {
        let meta = match index.ensure(name, self.to_json(true)).await {
            // An index from before data version 22 cannot have its own similarity.
            Err(problem) if problem.kind == ProblemKind::BadRequest => {
                index.ensure(name, self.to_json(false)).await?
            }
            result => result?,
        };
        Ok(meta["holdfast"]["embedding"]["model"]
            .as_str()
            .map(str::to_owned))
    }

    fn to_json(&self, has_similarity: bool) -> Value {
        let short = |analyzer: &str| json!({"type": "text", "analyzer": analyzer});
        let long = |analyzer: &str| {
            if has_similarity {
                json!({"type": "text", "analyzer": analyzer, "similarity": "crawl"})
            } else {
                short(analyzer)
            }
        };
        let mut settings = json!({
            "query": {"default_field": DEFAULT_FIELDS},
            "analysis": {
                // The standard tokenizer would keep `os.path.join` and `setup.html` whole.
                "char_filter": {"crawl_dots": {"type": "mapping", "mappings": [". => -"]}},
                "analyzer": {"crawl": {"char_filter": ["crawl_dots"], "tokenizer": "standard", "filter": ["lowercase"]}},
            },
        });
        if has_similarity {
            settings["similarity"] = json!({"crawl": {"type": "BM25", "b": LENGTH_NORMALIZATION}});
        }

        let mut fields = json!({"url": short("crawl"), "title": short("crawl"), "description": short("crawl"), "text": long("crawl")});
        // The same subfields as with dynamic mapping.
        for name in ["url", "title", "description", "text"] {
            fields[name]["fields"] = json!({"keyword": {"type": "keyword", "ignore_above": 256}});
        }

        let mut internal = json!({
            "headings": short("crawl"),
            "start": {"type": "keyword"},
            "digest": {"type": "keyword", "index": false},
            "rank": {"type": "double"},
        });
        for name in &self.analyzers {
            internal["stemmed"]["properties"][name] =
                json!({"properties": {"title": short(name), "text": long(name)}});
        }
        let mut ranking = json!({"boost": {"field": "crawl.rank", "exponent": RANK_EXPONENT}, "hidden": ["crawl"]});
        if let Some((model, dimensions)) = self.model {
            ranking["embedding"] = json!({"field": "crawl.passages.vector", "model": model});
            internal["passages"] = json!({"type": "nested", "properties": {"vector": {"type": "dense_vector", "dims": dimensions}}});
            internal["passages_of"] = json!({"type": "keyword", "index": false});
        }
        fields["crawl"] = json!({"properties": internal});
        let meta = json!({"holdfast": ranking, "holdfast_fuzzy": true});
        json!({"settings": settings, "mappings": {"_meta": meta, "properties": fields}})
    }
}
