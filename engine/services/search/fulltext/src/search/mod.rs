//! Searches versions of indexes.
//!
//! A query is compiled into a [plan](plan) using the statistics of the whole version. The plan then creates a
//! [cursor](cursor) for each part.

mod boolean;
mod cursor;
mod explain;
mod highlight;
mod metadata;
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
    Definition, Document, Error, Mutant,
    index::Head,
    part::{Bits, Live, Part},
};
pub use explain::Explanation;
pub use highlight::{Fragments, Highlighter};
use holdfast_lucene::Query;
use plan::Plan;
pub use sorted::{By, Missing, Sort};
use std::sync::{Arc, OnceLock};
pub use stop::while_wanted;
pub use suggest::{Completion, Similar};
use term::Statistics;
pub use top::{Hit, Hits, Page};
pub use values::Key;

/// An immutable snapshot of one version of one index. It keeps its files readable.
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
    statistics: Vec<OnceLock<Box<Statistics>>>,
    mutant: Option<Mutant>,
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
        mutant: Option<Mutant>,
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
            mutant,
        }
    }

    /// Finds a document by id. Returns its part and its number in that part.
    fn find(&self, id: &str) -> Result<Option<(usize, u32)>, Error> {
        let mut parts = self.parts.iter().enumerate();
        parts
            .find_map(|(place, (part, live))| {
                part.find(id, live)
                    .map(|doc| Some((place, doc?)))
                    .transpose()
            })
            .transpose()
    }

    /// Returns the document with this id.
    pub fn get(&self, id: &str) -> Result<Option<Document>, Error> {
        self.find(id)?
            .map(|(place, doc)| self.parts[place].0.document(doc))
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

    /// Visits the matches in each part, with the address of its first document.
    fn each_set(
        self,
        queries: &[Query],
        mut visit: impl FnMut(Address, &Bits),
    ) -> Result<(), Error> {
        for ((number, view), query) in (0..).zip(self.0).zip(queries) {
            let plan = Plan::new(view, query, None)?;
            for (place, (part, live)) in view.parts.iter().enumerate() {
                let Some(mut cursor) = plan.cursor(place, part)? else {
                    continue;
                };
                let mut found = Bits::below(part.documents());
                cursor.drain(&mut found);
                found.remove_all(&live.hidden);
                visit(
                    Address {
                        view: number,
                        part: place as u16,
                        doc: 0,
                    },
                    &found,
                );
            }
        }
        Ok(())
    }

    /// Counts the matches.
    pub fn count(self, queries: &[Query]) -> Result<u64, Error> {
        let mut count = 0;
        self.each_set(queries, |_, found| count += u64::from(found.count()))
            .map(|()| count)
    }

    /// Returns all matches, in order.
    pub fn matches(self, queries: &[Query]) -> Result<Vec<Address>, Error> {
        let mut all = Vec::new();
        self.each_set(queries, |first, found| {
            all.extend(found.iter().map(|doc| Address { doc, ..first }))
        })
        .map(|()| all)
    }
}
