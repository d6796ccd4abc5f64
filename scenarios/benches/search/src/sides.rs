//! Holdfast's index and plain tantivy, behind the same two methods.

use crate::measure::Result;
use holdfast_fulltext::{
    Absent, Action, Command, Page, QueryBuilder, Search, Store, StoreOptions, View, Write,
};
use holdfast_host::Disk;
use holdfast_lucene::Syntax;
use std::sync::Arc;
use tantivy::{
    Index, Searcher, TantivyDocument, Term,
    collector::{Count, TopDocs},
    query::QueryParser,
    schema::{STORED, STRING, Schema, TEXT},
};

const INDEX: &str = "words";

#[derive(Clone, Copy, PartialEq, Eq)]
pub enum SearchMode {
    /// The top ten hits.
    Best,
    /// The top ten hits and the total number of matches.
    Counted,
}

pub struct Ours {
    store: Store,
    views: Vec<Arc<View>>,
}

impl Ours {
    pub fn new(disk: &mut dyn Disk, directory: &str) -> Result<Ours> {
        let mut store = Store::open(disk, StoreOptions::new(directory.into(), 1))?;
        store.apply(
            disk,
            1,
            0,
            &Command::Create(
                INDEX.into(),
                r#"{"mappings":{"properties":{"text":{"type":"text"}}}}"#.into(),
            ),
        )?;
        Ok(Ours {
            store,
            views: Vec::new(),
        })
    }

    /// Writes the documents and returns the resulting document count.
    pub fn write(&mut self, disk: &mut dyn Disk, documents: &[(usize, String)]) -> Result<u64> {
        let write = |(id, json): &(usize, String)| Write {
            index: INDEX.into(),
            id: Some(id.to_string()),
            action: Action::Put(json.clone()),
            if_version: None,
        };
        for batch in documents.chunks(1000) {
            self.store.apply(
                disk,
                self.store.applied() + 1,
                0,
                &Command::Write(batch.iter().map(write).collect()),
            )?;
        }
        self.store.save(disk)?;
        while let Some(merged) = self.store.begin_merge(disk)?.map(|merge| merge.run(disk)) {
            self.store.finish_merge(disk, merged)?;
        }
        self.views = self.store.views(disk, INDEX, Absent::Rejected)?;
        Ok(self.store.describe(INDEX, Absent::Rejected)?[0].documents)
    }

    /// Returns the number of hits or of matches.
    pub fn search(&self, text: &str, mode: SearchMode) -> Result<u64> {
        let query = QueryBuilder::new(&self.views[0].definition, 0)
            .parse(Syntax::Classic, text)?
            .query;
        let counted = if mode == SearchMode::Counted {
            u64::MAX
        } else {
            0
        };
        let found = Search(&self.views).top(
            &[query],
            &Page {
                size: 10,
                counted,
                ..Page::default()
            },
        )?;
        Ok(found.total.max(found.hits.len() as u64))
    }
}

pub struct Bare {
    searcher: Searcher,
    parser: QueryParser,
}

impl Bare {
    pub fn new() -> Result<Bare> {
        let mut schema = Schema::builder();
        schema.add_text_field("id", STRING | STORED);
        let text = schema.add_text_field("text", TEXT | STORED);
        let index = Index::create_in_ram(schema.build());
        Ok(Bare {
            parser: QueryParser::for_index(&index, vec![text]),
            searcher: index.reader()?.searcher(),
        })
    }

    pub fn write(&mut self, documents: &[(usize, String)]) -> Result<u64> {
        let index = self.searcher.index();
        let schema = self.searcher.schema();
        let mut writer = index.writer_with_num_threads(1, 500 << 20)?;
        let field = schema.get_field("id")?;
        for (id, json) in documents {
            if self.searcher.num_docs() > 0 {
                writer.delete_term(Term::from_field_text(field, &id.to_string()));
            }
            let mut document = TantivyDocument::parse_json(schema, json)?;
            document.add_text(field, id.to_string());
            writer.add_document(document)?;
        }
        writer.commit()?;
        self.searcher = index.reader()?.searcher();
        Ok(self.searcher.num_docs())
    }

    pub fn search(&self, text: &str, mode: SearchMode) -> Result<u64> {
        let query = self.parser.parse_query(text)?;
        let best = TopDocs::with_limit(10).order_by_score();
        Ok(match mode {
            SearchMode::Best => self.searcher.search(&query, &best)?.len(),
            SearchMode::Counted => self.searcher.search(&query, &(best, Count))?.1,
        } as u64)
    }
}
