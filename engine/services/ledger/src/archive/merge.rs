//! Incremental merging of indexes, so that no request waits for a whole merge.

use super::{
    pairs::Pair,
    run::{Builder, READ_AT_ONCE, Run},
};
use crate::Mutant;
use holdfast_host::Disk;
use holdfast_planted::planted;
use holdfast_segments::{Segments, SegmentsError};

/// The number of indexes per merge.
pub(super) const JOINED: usize = 8;

/// A merge in progress.
#[derive(Debug)]
pub(super) struct Merge {
    /// The position of the first record that the inputs cover.
    pub base: u64,
    inputs: Vec<Input>,
    builder: Builder,
}

/// The remaining pairs of one input index.
#[derive(Debug, Default)]
struct Input {
    /// The offset added to each position.
    shift: u32,
    /// The next block to read.
    block: usize,
    pairs: std::vec::IntoIter<Pair>,
    next: Option<Pair>,
}

impl Input {
    fn advance(
        &mut self,
        disk: &mut dyn Disk,
        segments: &Segments,
        run: &Run,
    ) -> Result<(), SegmentsError> {
        self.next = self.pairs.next();
        if self.next.is_none() {
            self.pairs = run.pairs(disk, segments, self.block)?.into_iter();
            self.block += READ_AT_ONCE;
            self.next = self.pairs.next();
        }
        if let Some((_, place)) = &mut self.next {
            *place += self.shift;
        }
        Ok(())
    }
}

impl Merge {
    /// Starts merging `runs`.
    pub fn begin(
        disk: &mut dyn Disk,
        segments: &mut Segments,
        runs: &[Run],
        mutant: Option<Mutant>,
    ) -> Result<Merge, SegmentsError> {
        let base = runs[0].info.base;
        let mut inputs = Vec::with_capacity(runs.len());
        for run in runs {
            let mut input = Input {
                shift: if planted!(mutant, PlacesNotMoved) {
                    0
                } else {
                    (run.info.base - base) as u32
                },
                ..Input::default()
            };
            input.advance(disk, segments, run)?;
            inputs.push(input);
        }
        Ok(Merge {
            base,
            inputs,
            builder: Builder::joining(disk, segments, runs)?,
        })
    }

    /// Copies up to `pairs` pairs. `runs` must be the merge's original inputs. Returns true once all pairs are copied.
    pub fn go_on(
        &mut self,
        disk: &mut dyn Disk,
        segments: &Segments,
        runs: &[Run],
        pairs: usize,
    ) -> Result<bool, SegmentsError> {
        for _ in 0..pairs {
            let next = self.inputs.iter().enumerate();
            let next = next.filter_map(|(number, input)| Some((input.next?, number)));
            let Some((pair, number)) = next.min() else {
                return Ok(true);
            };
            self.builder.add(disk, pair)?;
            self.inputs[number].advance(disk, segments, &runs[number])?;
        }
        Ok(false)
    }

    /// Returns the merged index that replaces the inputs.
    pub fn finish(
        self,
        disk: &mut dyn Disk,
        segments: &mut Segments,
    ) -> Result<Run, SegmentsError> {
        self.builder.finish(disk, segments)
    }

    /// Aborts the merge.
    pub fn abandon(self, disk: &mut dyn Disk, segments: &mut Segments) {
        self.builder.abandon(disk, segments);
    }
}
