//! Runs clauses over the parts of views.

use super::{
    Address, Clause, Restriction, Search, View,
    boolean::Conjunction,
    cursor::{Boxed, END, of_set},
    plan::Plan,
};
use crate::{
    Error,
    part::{Bits, Live, Members, Part},
};

/// The number of version bits in the key of [`By::Written`](super::By::Written). Together with the view number, the key stays exact in
/// JavaScript.
const VERSION_BITS: u32 = 43;

/// The matches of one clause for each view of a [`Search`].
#[derive(Clone, Copy)]
pub struct Matching<'a> {
    pub(super) search: Search<'a>,
    clauses: &'a [Clause],
    /// The nested path of the matches, or `None` for whole documents.
    path: Option<&'a str>,
    pub(super) within: Option<&'a [Address]>,
}

/// Whether a search computes scores.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Scoring {
    On,
    Off,
}

/// The matches in one part.
pub(super) struct Matches<'a> {
    pub view: &'a View,
    pub part: &'a Part,
    pub live: &'a Live,
    /// The address of the part's first document.
    pub first: Address,
    pub cursor: Boxed<'a>,
}

/// Returns the key of [`By::Written`](super::By::Written).
pub(super) fn written(part: &Part, address: Address) -> i64 {
    i64::from(address.view) << VERSION_BITS | part.version(address.doc) as i64
}

impl Matches<'_> {
    /// Returns the first document that was written after the one with this key.
    pub fn written_after(&self, key: i64) -> u32 {
        self.part.written_until(
            key.saturating_sub(i64::from(self.first.view) << VERSION_BITS)
                .max(0) as u64,
        )
    }
}

impl<'a> Search<'a> {
    /// Searches each view with its clause.
    pub fn matching(self, clauses: &'a [Clause]) -> Matching<'a> {
        Matching {
            search: self,
            clauses,
            path: None,
            within: None,
        }
    }
}

impl<'a> Matching<'a> {
    /// Matches the nested objects at a path, or whole documents if it is `None`.
    #[must_use]
    pub fn at(self, path: Option<&'a str>) -> Matching<'a> {
        Matching { path, ..self }
    }

    /// Matches only among these documents, which must be sorted.
    #[must_use]
    pub fn within(self, documents: &'a [Address]) -> Matching<'a> {
        Matching {
            within: Some(documents),
            ..self
        }
    }

    /// Visits the matches in each part, including hidden ones.
    pub(super) fn for_each_part(
        self,
        scoring: Scoring,
        visit: &mut dyn FnMut(Matches<'_>) -> Result<(), Error>,
    ) -> Result<(), Error> {
        for ((number, view), clause) in (0..).zip(self.search.0).zip(self.clauses) {
            let plan = Plan::of_clause(view, clause, (scoring == Scoring::On).then_some(1.0))?;
            let filter = match &view.restriction {
                Restriction::Unparsed(_) => {
                    return Err(format!(
                        "the alias filter on [{}] has not been applied",
                        view.name
                    )
                    .into());
                }
                Restriction::Filter(filter) if self.path.is_none() => {
                    Some(Plan::of_clause(view, filter, None)?)
                }
                _ => None,
            };
            let level = match self.path.map(|path| view.definition.level(path)) {
                Some(None) => continue,
                level => level.flatten(),
            };

            for (part_index, (part, live)) in view.parts.iter().enumerate() {
                let first = Address {
                    view: number,
                    part: part_index as u16,
                    doc: 0,
                };
                let mut required = match part.members(level) {
                    Members::All => Vec::new(),
                    Members::Some(members) => vec![of_set(members, 0.0)],
                    Members::None => continue,
                };
                if let Some(within) = self.within {
                    let from = &within[within.partition_point(|address| *address < first)..];
                    let own = &from
                        [..from.partition_point(|address| Address { doc: 0, ..*address } == first)];
                    if own.is_empty() {
                        continue;
                    }
                    let mut set = Bits::below(part.documents());
                    own.iter().for_each(|address| set.insert(address.doc));
                    required.push(of_set(set, 0.0));
                }
                for plan in filter.iter().chain([&plan]) {
                    required.push(plan.cursor(part_index, part)?);
                }
                if let Some(required) = required.into_iter().collect() {
                    visit(Matches {
                        view,
                        part,
                        live,
                        first,
                        cursor: Conjunction::of(required, None, Vec::new()),
                    })?;
                }
            }
        }
        Ok(())
    }

    /// Visits the visible matches in each part, with the address of its first document.
    pub(super) fn for_each_set(self, mut visit: impl FnMut(Address, Bits)) -> Result<(), Error> {
        self.for_each_part(Scoring::Off, &mut |mut matches| {
            let mut found = Bits::below(matches.part.documents());
            matches.cursor.drain(&mut found);
            found.remove_all(&matches.live.hidden);
            visit(matches.first, found);
            Ok(())
        })
    }

    /// Counts the matches.
    pub fn count(self) -> Result<u64, Error> {
        let mut count = 0;
        self.for_each_set(|_, found| count += u64::from(found.count()))?;
        Ok(count)
    }

    /// Returns all matches, in order.
    pub fn addresses(self) -> Result<Vec<Address>, Error> {
        let mut all = Vec::new();
        self.for_each_set(|first, found| {
            all.reserve(found.count() as usize);
            all.extend(found.iter().map(|doc| Address { doc, ..first }));
        })?;
        Ok(all)
    }

    /// Returns all matches with their scores, in order.
    pub fn scored(self) -> Result<Vec<(Address, f32)>, Error> {
        let mut all = Vec::new();
        self.for_each_part(
            Scoring::On,
            &mut |Matches {
                      mut cursor,
                      live,
                      first,
                      ..
                  }| {
                let mut doc = cursor.doc();
                while doc != END {
                    if !live.hidden.has(doc) {
                        all.push((Address { doc, ..first }, cursor.score()));
                    }
                    doc = cursor.advance();
                }
                Ok(())
            },
        )?;
        Ok(all)
    }
}
