//! Pages through a search result in the fast lane, interleaved with other operations.

use super::model::{Pages, Query};
use holdfast_fulltext::{
    Address, By, Clause, Error, Key, Mismatch, Missing, Page, QueryBuilder, Search, Sort, View,
};
use holdfast_lucene::Syntax;
use std::{slice::from_ref, sync::Arc};

pub(super) struct Reader {
    pub pages: Pages,
    /// The pin that retains its version, if any.
    pub pin: Option<u64>,
    /// The view used for the last page. It is lost when the process exits.
    pub view: Option<Arc<View>>,
    pub after: Vec<Key>,
}

fn clause(view: &Arc<View>, query: &Query) -> Result<Clause, Error> {
    let search = Search(from_ref(view));
    let parse = |text: &str| -> Result<Clause, Error> {
        let context = QueryBuilder {
            mismatch: Mismatch::FieldsForgiven,
            ..QueryBuilder::new(&view.definition, 0)
        };
        let parsed = context
            .parse(Syntax::Classic, text)
            .map_err(|error| error.to_string())?;
        Ok(Clause::Query(parsed.query))
    };
    let scored: Vec<(Address, f32)> = match query {
        Query::Parts(tag, size) => {
            let inner = parse(&format!("+parts.tag:{tag} +parts.size:[{size} TO *]"))?;
            let parts = search
                .matching(from_ref(&inner))
                .at(Some("parts"))
                .addresses()?;
            let notes = Vec::from_iter(parts.into_iter().map(|part| search.enclosing(part, None)));
            notes
                .chunk_by(|previous, next| previous == next)
                .map(|same| (same[0], same.len() as f32))
                .collect()
        }
        Query::Nearest(vector, k, filter) => {
            let filter = clause(view, filter)?;
            let field = view.definition.known("place")?;
            search.matching(from_ref(&filter)).nearest(
                field,
                &vector.map(|number| number as f32),
                *k,
                None,
            )?
        }
        _ => return parse(&query.to_string()),
    };
    Ok(Clause::scored("", scored, holdfast_lucene::Query::Nothing)?)
}

impl Reader {
    pub fn new(pages: Pages) -> Reader {
        Reader {
            pages,
            pin: None,
            view: None,
            after: Vec::new(),
        }
    }

    pub fn turn_page(&mut self, view: Arc<View>, size: usize) -> Result<(), Error> {
        let query = clause(&view, &self.pages.query)?;
        let sort = self.pages.order.split(',').map(|level| match level {
            "_score" => Sort {
                by: By::Score,
                is_descending: true,
            },
            "_doc" => Sort {
                by: By::Written,
                is_descending: false,
            },
            "tag" => Sort {
                by: By::Least("tag".into(), Missing::Last),
                is_descending: false,
            },
            _ => Sort {
                by: By::Greatest("size".into(), Missing::Last),
                is_descending: true,
            },
        });
        // Cover both ways of counting matches: separately from the top-k search, and within it.
        let counted = if size.is_multiple_of(3) {
            1 << 20
        } else {
            u64::MAX
        };
        let search = Search(from_ref(&view));
        let page = Page {
            size,
            sort: sort.collect(),
            after: self.after.clone(),
            counted,
            ..Page::default()
        };
        let matching = search.matching(from_ref(&query));
        let found = matching.top(&page)?;
        let tags = search
            .groups("tag", &matching.addresses()?)?
            .into_iter()
            .filter(|(tag, _)| *tag != Key::Missing);
        self.pages.tags = tags
            .map(|(tag, documents)| (tag.to_string(), documents.len() as u64))
            .collect();
        self.pages.total = found.total;
        self.pages.is_whole = found.hits.len() < size;
        for hit in found.hits {
            let document = search.document(hit.address)?;
            self.pages
                .hits
                .push((document.id, hit.score, document.source));
            self.after = hit.keys;
        }
        self.view = Some(view);
        Ok(())
    }
}
