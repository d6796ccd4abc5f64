//! Searches versions of indexes.
//!
//! A query is compiled into a [plan](plan) using the statistics of the whole version. The plan then creates a
//! [cursor](cursor) for each part.

mod boolean;
mod clause;
mod cursor;
mod explain;
mod highlight;
mod intervals;
mod matching;
mod metadata;
mod nearest;
mod nested;
mod page;
mod phrase;
mod plan;
mod selector;
mod sorted;
mod stop;
mod suggest;
mod term;
mod top;
mod values;

use crate::{
    Definition, Document, Error,
    index::Head,
    part::{Live, Part},
};
pub use clause::{Clause, Scored};
pub use explain::Explanation;
pub use highlight::{Fragments, Highlighter};
use holdfast_lucene::Query;
pub use intervals::{IntervalFilter, IntervalOrder, Intervals};
pub use matching::Matching;
use matching::written;
pub use nested::Position;
pub use page::{By, Hit, Hits, Missing, Page, Sort};
use serde_json::Value;
use std::sync::{Arc, OnceLock};
pub use stop::{check as check_cancelled, with_cancellation};
pub use suggest::{Completion, Similar};
use term::Statistics;
pub use values::Key;

/// An immutable snapshot of one version of one index. It keeps its files readable.
#[derive(Clone)]
pub struct View {
    /// The name of the index.
    pub name: String,
    /// Distinguishes the index from earlier ones with the same name.
    pub id: u64,
    /// The version.
    pub version: u64,
    /// The newest settings and fields of the index.
    pub definition: Arc<Definition>,
    aliases: Vec<String>,
    pub(crate) parts: Vec<(Arc<Part>, Arc<Live>)>,
    /// The field statistics, indexed by slot.
    statistics: Arc<[OnceLock<Box<Statistics>>]>,
    restriction: Restriction,
}

/// A condition that every search of a view applies.
#[derive(Clone)]
enum Restriction {
    None,
    /// The filter of an alias, in Elasticsearch's syntax, which this crate does not parse.
    Unparsed(Value),
    Filter(Clause),
}

/// The location of a document within a [`Search`]. Addresses within one index are in write order.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Address {
    view: u16,
    part: u16,
    doc: u32,
}

impl Address {
    /// Returns the number of the document's view.
    pub fn view(self) -> usize {
        self.view.into()
    }

    /// Returns the address of the same document in a search where its view has this number.
    #[must_use]
    pub fn in_view(self, view: usize) -> Address {
        Address {
            view: view as u16,
            ..self
        }
    }
}

impl View {
    /// Returns the aliases of the index.
    pub fn aliases(&self) -> &[String] {
        &self.aliases
    }

    pub(crate) fn new(
        head: &Head,
        version: u64,
        definition: Arc<Definition>,
        parts: Vec<(Arc<Part>, Arc<Live>)>,
    ) -> View {
        let statistics = definition
            .fields()
            .iter()
            .map(|_| OnceLock::new())
            .collect();
        View {
            name: head.name.clone(),
            id: head.id,
            version,
            definition,
            aliases: head.aliases.keys().cloned().collect(),
            parts,
            statistics,
            restriction: Restriction::None,
        }
    }

    /// Returns a view without documents, against which queries can be validated.
    pub fn empty(definition: Arc<Definition>) -> View {
        View::new(&Head::default(), 0, definition, Vec::new())
    }

    pub(crate) fn with_alias_filter(&self, filter: Value) -> View {
        View {
            restriction: Restriction::Unparsed(filter),
            ..self.clone()
        }
    }

    /// Returns a view that is restricted to the filter of the alias by which it was requested, if there is one. Until
    /// then, searches fail. `parse` receives the unrestricted view, and the filter in Elasticsearch's syntax.
    pub fn filtered(
        self: Arc<View>,
        parse: impl FnOnce(&Arc<View>, &Value) -> Result<Clause, Error>,
    ) -> Result<Arc<View>, Error> {
        let Restriction::Unparsed(filter) = &self.restriction else {
            return Ok(self);
        };
        let unfiltered = Arc::new(View {
            restriction: Restriction::None,
            ..View::clone(&self)
        });
        let restriction = Restriction::Filter(parse(&unfiltered, filter)?);
        Ok(Arc::new(View {
            restriction,
            ..View::clone(&self)
        }))
    }

    /// Returns whether the view was requested by an alias with a filter.
    pub fn has_filter(&self) -> bool {
        !matches!(self.restriction, Restriction::None)
    }

    /// Returns the number of documents that contain a term in a field.
    pub fn document_frequency(&self, field: &crate::Field, term: &str) -> Result<u64, Error> {
        self.count_with(field.slot, &self.term(field.slot, term)?)
    }

    /// Returns the number of documents, without nested objects.
    pub fn documents(&self) -> u64 {
        self.parts
            .iter()
            .map(|(_, live)| u64::from(live.roots))
            .sum()
    }

    /// Finds a document by id. Returns its part and its number in that part.
    fn find(&self, id: &str) -> Result<Option<(usize, u32)>, Error> {
        let mut parts = self.parts.iter().enumerate();
        parts
            .find_map(|(part_index, (part, live))| {
                part.find(id, live)
                    .map(|doc| Some((part_index, doc?)))
                    .transpose()
            })
            .transpose()
    }

    /// Returns the document with this id.
    pub fn get(&self, id: &str) -> Result<Option<Document>, Error> {
        self.find(id)?
            .map(|(part_index, doc)| self.parts[part_index].0.document(doc))
            .transpose()
    }
}

/// A search across several views. Each has its own statistics, and its own query because their fields may differ.
///
/// Its methods, and those of a [`View`], must be called within [`reading`](crate::reading).
#[derive(Clone, Copy)]
pub struct Search<'a>(pub &'a [Arc<View>]);

impl<'a> Search<'a> {
    fn part(self, address: Address) -> &'a Part {
        &self.0[address.view()].parts[usize::from(address.part)].0
    }

    /// Returns the document at an address.
    pub fn document(self, address: Address) -> Result<Document, Error> {
        self.part(address).document(address.doc)
    }

    /// Returns the routing that the document at an address was written with.
    pub fn routing(self, address: Address) -> Result<Option<String>, Error> {
        match self.0[address.view()].definition.routing_slot() {
            Some(_) => self.part(address).routing(address.doc),
            None => Ok(None),
        }
    }

    /// Returns the version of its index in which the document at an address was written.
    pub fn version(self, address: Address) -> u64 {
        self.part(address).version(address.doc)
    }

    /// Returns the key of [`By::Written`] for the document at an address.
    pub fn written(self, address: Address) -> Key {
        Key::Whole(written(self.part(address), address))
    }

    /// Counts the matches.
    pub fn count(self, queries: &[Query]) -> Result<u64, Error> {
        self.matching(&clauses(queries)).count()
    }

    /// Returns all matches, in order.
    pub fn matches(self, queries: &[Query]) -> Result<Vec<Address>, Error> {
        self.matching(&clauses(queries)).addresses()
    }

    /// Finds a page of hits. Pages of the same versions neither skip nor repeat a document.
    pub fn top(self, queries: &[Query], page: &Page<'_>) -> Result<Hits, Error> {
        self.matching(&clauses(queries)).top(page)
    }
}

fn clauses(queries: &[Query]) -> Vec<Clause> {
    queries.iter().cloned().map(Clause::Query).collect()
}
