//! Pages through a search result in the fast lane, interleaved with other operations.

use super::model::Pages;
use holdfast_search::fulltext::{
    Asking, By, Error, Key, Mismatch, Missing, Page, Search, Sort, View, lucene::Syntax,
};
use std::{slice::from_ref, sync::Arc};

pub(super) struct Reader {
    pub pages: Pages,
    /// The pin that retains its version, if any.
    pub pin: Option<u64>,
    /// The view used for the last page. It is lost when the process exits.
    pub view: Option<Arc<View>>,
    pub after: Vec<Key>,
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
        let asking = Asking {
            mismatch: Mismatch::FieldsForgiven,
            ..Asking::new(&view.definition, 0)
        };
        let query = asking
            .parse(Syntax::Classic, &self.pages.query.to_string())
            .map_err(|error| error.to_string())?
            .query;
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
        let (search, page) = (
            Search(from_ref(&view)),
            Page {
                size,
                sort: sort.collect(),
                after: self.after.clone(),
                counted,
                ..Page::default()
            },
        );
        let found = search.top(from_ref(&query), &page)?;
        let tags = search
            .groups("tag", &search.matches(from_ref(&query))?)?
            .into_iter()
            .filter(|(tag, _)| *tag != Key::Missing);
        self.pages.tags = tags
            .map(|(tag, documents)| (tag.to_string(), documents.len() as u64))
            .collect();
        (self.pages.total, self.pages.is_whole) = (found.total, found.hits.len() < size);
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
