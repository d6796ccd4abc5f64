//! Several indexes become one, a little at a time, so that no request waits for all of it.

use super::{
    pairs::Pair,
    run::{Builder, READ_AT_ONCE, Run},
};
use crate::Mutant;
use holdfast_host::Disk;
use holdfast_planted::planted;
use holdfast_segments::{Segments, SegmentsError};

/// The number of indexes that become one.
pub(super) const JOINED: usize = 8;

/// Indexes that are becoming one.
#[derive(Debug)]
pub(super) struct Merge {
    /// The place of the first record that they cover.
    pub base: u64,
    inputs: Vec<Input>,
    builder: Builder,
}

/// The pairs of an index that are still to come.
#[derive(Debug, Default)]
struct Input {
    /// Added to each place.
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
    /// Begins to join the indexes.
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

    /// Copies some pairs. `runs` are those that it began with. Returns true once all pairs are copied.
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

    /// Returns the index that takes their place.
    pub fn finish(
        self,
        disk: &mut dyn Disk,
        segments: &mut Segments,
    ) -> Result<Run, SegmentsError> {
        self.builder.finish(disk, segments)
    }

    /// Gives up.
    pub fn abandon(self, disk: &mut dyn Disk, segments: &mut Segments) {
        self.builder.abandon(disk, segments);
    }
}
