//! Sorts hits by fields. Within a part, values are compared as integers, and only those of the page are decoded.

use super::{
    Address, Hit, Key, Matching, Page, Search, View,
    cursor::END,
    matching::{Matches, written},
    page::{By, Sort},
};
use crate::{
    Error, Field, Kind,
    part::{Part, PartField, layout},
};
use holdfast_lucene::Number;
use std::{cmp::Ordering, collections::BinaryHeap};
use tantivy::columnar::TermOrdHit;

/// A sort key resolved within one part.
struct Level<'a> {
    sort: &'a Sort,
    field: Option<(&'a Field, &'a PartField)>,
}

impl<'a> Level<'a> {
    fn new(sort: &'a Sort, view: &'a View, part: &'a Part) -> Level<'a> {
        let field = sort.field().and_then(|name| view.definition.field(name));
        Level {
            sort,
            field: field.map(|field| (field, part.field(field.slot))),
        }
    }

    fn code(&self, doc: u32) -> Option<u64> {
        let codes = self.field?.1.column.as_ref()?.values_for_doc(doc);
        if matches!(self.sort.by, By::Least(..)) {
            codes.min()
        } else {
            codes.max()
        }
    }

    /// Returns the rank of a document. Codes are doubled, which leaves gaps for keywords that are not in the part.
    fn rank(&self, matches: &mut Matches<'_>, doc: u32) -> i128 {
        self.sort.rank(match self.sort.by {
            By::Score => Some(matches.cursor.score().to_bits().into()),
            By::Written => Some(
                written(
                    matches.part,
                    Address {
                        doc,
                        ..matches.first
                    },
                )
                .into(),
            ),
            _ => self.code(doc).map(|code| 2 * i128::from(code)),
        })
    }

    fn rank_of(&self, key: &Key) -> Result<i128, Error> {
        let value = match (&self.sort.by, key, self.field) {
            (_, Key::Missing, _) => return Ok(self.sort.rank(None)),
            (By::Score, ..) => key.score()?.to_bits().into(),
            (By::Written, Key::Whole(written), _) => (*written).into(),
            (By::Written, ..) => {
                return Err(format!(
                    "[{key}] is not a valid tiebreaker (the last sort value of a hit)"
                )
                .into());
            }
            (_, _, Some((field, _))) if field.kind.is_numeric() => {
                let number = match key {
                    Key::Whole(integer) if field.kind != Kind::Real => Number::Whole(*integer),
                    _ => field.number(&key.to_string())?,
                };
                2 * i128::from(layout::code(number))
            }
            (
                _,
                _,
                Some((
                    _,
                    PartField {
                        keywords: Some(keywords),
                        ..
                    },
                )),
            ) => match keywords.dictionary().term_ord_or_next(key.to_string())? {
                TermOrdHit::Exact(ordinal) => 2 * i128::from(ordinal),
                TermOrdHit::Next(ordinal) => 2 * i128::from(ordinal) - 1,
            },
            _ => 0,
        };
        Ok(self.sort.rank(Some(value)))
    }

    fn key(&self, matches: &Matches<'_>, address: Address, score: f32) -> Result<Key, Error> {
        Ok(
            match (&self.sort.by, self.field.zip(self.code(address.doc))) {
                (By::Score, _) => Key::Real(score.into()),
                (By::Written, _) => Key::Whole(written(matches.part, address)),
                (_, Some(((field, part_field), code))) => {
                    Key::decode(field, part_field, &[code])?.remove(0)
                }
                (_, None) => Key::Missing,
            },
        )
    }
}

fn ranks_of(levels: &[Level<'_>], keys: &[Key]) -> Result<Vec<i128>, Error> {
    levels
        .iter()
        .zip(keys)
        .map(|(level, key)| level.rank_of(key))
        .collect()
}

impl Matching<'_> {
    /// Counts the matches, and finds those that can be on a first page that is sorted by a numeric field. Returns `None` for
    /// other pages.
    pub(super) fn sort_candidates(
        self,
        page: &Page<'_>,
    ) -> Result<Option<(u64, Vec<Address>)>, Error> {
        let Some((sort, name)) = page
            .sort
            .first()
            .and_then(|sort| Some((sort, sort.field()?)))
        else {
            return Ok(None);
        };
        let is_numeric = self
            .search
            .valued(name)?
            .is_some_and(|field| field.kind.is_numeric());
        if !is_numeric || !page.after.is_empty() || page.least_score.is_some() || page.size == 0 {
            return Ok(None);
        }

        let mut parts = Vec::new();
        self.for_each_set(|first, found| {
            parts.push((
                first,
                found,
                Level::new(sort, &self.search.0[first.view()], self.search.part(first)),
            ))
        })?;
        let rank = |code: Option<u64>| sort.rank(code.map(i128::from));
        // Blocks of documents, each with the best rank that it may contain.
        let mut blocks = Vec::new();
        for part @ (first, _, level) in &parts {
            match level.field.and_then(|(_, part_field)| part_field.zones()) {
                Some(zones) => blocks.extend(zones.iter().map(|zone| {
                    (
                        rank(Some(zone.lowest)).min(rank(Some(zone.highest))),
                        zone.docs.clone(),
                        part,
                    )
                })),
                None => blocks.push((i128::MIN, 0..self.search.part(*first).documents(), part)),
            }
        }
        blocks.sort_by_key(|(best, ..)| *best);

        let mut best_ranks = BinaryHeap::new();
        let mut worst = i128::MAX;
        let mut candidates = Vec::new();
        for (best, docs, (first, found, level)) in blocks {
            if best > worst {
                break;
            }
            for doc in docs.filter(|doc| found.has(*doc)) {
                let rank = rank(level.code(doc));
                if rank <= worst {
                    candidates.push((rank, Address { doc, ..*first }));
                    best_ranks.push(rank);
                    if best_ranks.len() > page.size {
                        best_ranks.pop();
                        worst = *best_ranks.peek().expect("the page is not empty");
                    }
                }
            }
        }
        let mut candidates = Vec::from_iter(
            candidates
                .into_iter()
                .filter(|(rank, _)| *rank <= worst)
                .map(|(_, address)| address),
        );
        candidates.sort_unstable();
        Ok(Some((
            parts
                .iter()
                .map(|(_, found, _)| u64::from(found.count()))
                .sum(),
            candidates,
        )))
    }
}

/// The top hits so far, in sort order.
pub(super) struct Sorted<'a> {
    page: &'a Page<'a>,
    sorts: Vec<Sort>,
    pub hits: Vec<Hit>,
    pub total: u64,
}

impl<'a> Sorted<'a> {
    pub fn new(search: Search<'_>, page: &'a Page<'a>) -> Result<Sorted<'a>, Error> {
        page.sort
            .iter()
            .filter_map(Sort::field)
            .try_for_each(|name| search.valued(name).map(drop))?;
        let sorts = page
            .sort
            .iter()
            .cloned()
            .chain([Sort {
                by: By::Written,
                is_descending: false,
            }])
            .collect();
        Ok(Sorted {
            page,
            sorts,
            hits: Vec::new(),
            total: 0,
        })
    }

    pub fn collect(&mut self, mut matches: Matches<'_>) -> Result<(), Error> {
        let page = self.page;
        let view = matches.view;
        let part = matches.part;
        let level = |sort| Level::new(sort, view, part);
        let levels: Vec<Level<'_>> = self.sorts.iter().map(level).collect();
        let after = ranks_of(&levels, &page.after)?;
        // A new hit must sort before this one.
        let mut last = self
            .hits
            .last()
            .filter(|_| self.hits.len() == page.size)
            .map(|hit| ranks_of(&levels, &hit.keys))
            .transpose()?;
        let is_as_written = self.sorts.first() == self.sorts.last();
        let first = match page.after.first() {
            Some(Key::Whole(key)) if is_as_written => matches.written_after(*key),
            _ => 0,
        };
        let mut heap = BinaryHeap::new();
        let mut ranks = Vec::new();
        let mut doc = matches.cursor.doc();
        while doc != END && !(is_as_written && last.is_some() && self.total > page.counted) {
            if !matches.live.hidden.has(doc)
                && page
                    .least_score
                    .is_none_or(|min_score| matches.cursor.score() >= min_score)
            {
                self.total += 1;
                ranks.clear();
                ranks.extend(levels.iter().map(|level| level.rank(&mut matches, doc)));
                if (after.is_empty() || ranks[..after.len()] > after[..])
                    && last.as_ref().is_none_or(|last| ranks < *last)
                {
                    heap.push((
                        std::mem::take(&mut ranks),
                        doc,
                        matches.cursor.score().to_bits(),
                    ));
                }
                if let Some((worst, ..)) = (heap.len() > page.size).then(|| heap.pop()).flatten() {
                    ranks = last.replace(worst).unwrap_or_default();
                }
            }
            doc = matches.cursor.seek(if self.total > page.counted {
                first.max(doc + 1)
            } else {
                doc + 1
            });
        }
        for (_, doc, score) in heap {
            let address = Address {
                doc,
                ..matches.first
            };
            let score = f32::from_bits(score);
            let keys = levels
                .iter()
                .map(|level| level.key(&matches, address, score))
                .collect::<Result<_, _>>()?;
            self.hits.push(Hit {
                address,
                score,
                keys,
            });
        }
        self.cut();
        Ok(())
    }

    /// Keeps only the top hits across all parts so far.
    fn cut(&mut self) {
        self.hits.sort_by(|left, other| {
            let levels = self.sorts.iter().zip(left.keys.iter().zip(&other.keys));
            levels.fold(Ordering::Equal, |order, (sort, (left, other))| {
                order.then_with(|| sort.compare(left, other))
            })
        });
        self.hits.truncate(self.page.size);
    }
}
