//! Merges adjacent parts, and drops documents that no readable version contains. Writes and searches continue
//! concurrently.

use super::{Index, PartEntry};
use crate::{
    Definition, Error, StoreOptions,
    part::{Bits, Packed, Part},
    reading,
};
use holdfast_host::Disk;
use holdfast_planted::planted;
use holdfast_segments::{Segment, Writer};
use std::{ops::Range, sync::Arc};

/// A part is rewritten on its own when one in this many of its documents can be dropped.
const WASTE: usize = 5;

/// A merge in progress. It can run on any thread.
pub struct Merge {
    pub(crate) index: u64,
    pub(crate) writer: Option<Writer>,
    definition: Arc<Definition>,
    /// The input parts, each with the documents to drop.
    inputs: Vec<(Arc<Part>, Bits)>,
    /// The index version when the merge began.
    began: u64,
    /// Marks the input parts as claimed by this merge.
    claim: Arc<()>,
}

/// A completed merge, for [`Store::finish_merge`](crate::Store::finish_merge).
pub struct Merged {
    pub(crate) merge: Merge,
    pub(crate) result: Result<Packed, Error>,
}

impl Merge {
    /// Builds and writes the new part.
    pub fn run(mut self, disk: &mut dyn Disk) -> Merged {
        let inputs = self.inputs.iter().map(|(part, dropped)| (&**part, dropped));
        let result = reading(disk, || Packed::merge(&self.definition, inputs)).and_then(|packed| {
            match &mut self.writer {
                Some(writer) => packed.write(disk, writer, self.index).map(|()| packed),
                None => Ok(packed),
            }
        });
        Merged {
            merge: self,
            result,
        }
    }

    fn has(&self, entry: &PartEntry) -> bool {
        std::ptr::eq(entry.merge.as_ptr(), Arc::as_ptr(&self.claim))
    }
}

/// Finds runs of `fan` adjacent parts of similar size, or fewer if they reach the maximum part size. Small parts
/// between larger ones are included.
pub fn merge_runs(sizes: &[usize], options: &StoreOptions) -> Vec<Range<usize>> {
    let mut runs = Vec::new();
    let mut begin = 0;
    while let Some(largest) = sizes[begin..].iter().max() {
        let level_end = sizes
            .iter()
            .rposition(|size| size * (options.fan / 2 + 1) >= *largest)
            .map_or(sizes.len(), |last| last + 1);
        while begin < level_end {
            let mut bytes = 0;
            let fitting = sizes[begin..level_end]
                .iter()
                .take(options.fan)
                .take_while(|size| {
                    bytes += **size;
                    bytes <= options.part_bytes
                });
            let run = begin..begin + fitting.count().max(1);
            if run.len() == options.fan || run.len() > 1 && run.end < level_end {
                runs.push(run.clone());
            }
            begin = run.end;
        }
    }
    runs
}

impl Index {
    /// Chooses the cheapest merge that is due. Returns its size in bytes and its parts.
    pub fn due_merge(&self, options: &StoreOptions) -> Option<(usize, Range<usize>)> {
        if self.quarantine.is_some() {
            return None;
        }
        let sizes: Vec<usize> = self
            .parts
            .iter()
            .map(|entry| entry.part.packed.bytes())
            .collect();
        let is_wasteful = |entry: &PartEntry| {
            entry.deletions_around(self.head.horizon).0.len() * WASTE >= entry.part.roots() as usize
        };
        let singles = (0..sizes.len())
            .filter(|position| is_wasteful(&self.parts[*position]))
            .map(|position| position..position + 1);
        let is_free = |run: &Range<usize>| {
            self.parts[run.clone()]
                .iter()
                .all(|entry| entry.merge.strong_count() == 0)
        };
        let due = merge_runs(&sizes, options)
            .into_iter()
            .chain(singles)
            .filter(is_free);
        due.map(|run| (sizes[run.clone()].iter().sum(), run))
            .min_by_key(|(bytes, _)| *bytes)
    }

    pub fn begin_merge(&mut self, run: Range<usize>, writer: Option<Writer>) -> Merge {
        let horizon = if planted!("history-merged-away") {
            self.head.version
        } else {
            self.head.horizon
        };
        let claim = Arc::new(());
        let inputs = self.parts[run].iter_mut().map(|entry| {
            let mut dropped = Bits::below(entry.part.documents());
            let blocks = entry
                .deletions_around(horizon)
                .0
                .iter()
                .flat_map(|(_, root)| entry.part.block(*root));
            blocks.for_each(|doc| dropped.insert(doc));
            entry.merge = Arc::downgrade(&claim);
            (entry.part.clone(), dropped)
        });
        Merge {
            inputs: inputs.collect(),
            index: self.head.id,
            writer,
            definition: self.definition.clone(),
            began: self.head.version,
            claim,
        }
    }

    /// Returns the input parts of a merge, if they belong to this index.
    pub fn inputs_of(&self, merge: &Merge) -> Option<Range<usize>> {
        self.parts
            .iter()
            .position(|entry| merge.has(entry))
            .map(|first| first..first + merge.inputs.len())
    }

    /// Replaces the inputs of a merge with its result, which inherits their deletions. Returns their files.
    pub fn end_merge(
        &mut self,
        merge: &Merge,
        result: Option<(Part, Option<Segment>)>,
    ) -> Vec<Segment> {
        let run = self.inputs_of(merge).expect("the caller has found them");
        let new = result.map(|(part, file)| {
            let is_lost = |version| version > merge.began && planted!("delete-lost-in-merge");
            let mut deletions = Vec::new();
            for (entry, (_, dropped)) in self.parts[run.clone()].iter().zip(&merge.inputs) {
                let remaining = entry
                    .deletions
                    .iter()
                    .filter(|(version, doc)| !dropped.has(*doc) && !is_lost(*version));
                deletions.extend(remaining.map(|(version, doc)| {
                    (*version, part.written_until(entry.part.version(*doc)) - 1)
                }));
            }
            deletions.sort_unstable();
            PartEntry::new(part, file, deletions)
        });
        self.forget_view();
        self.parts
            .splice(run, new)
            .filter_map(|entry| entry.file)
            .collect()
    }
}
