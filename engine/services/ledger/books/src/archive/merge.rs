//! Merges indexes.

use super::{
    pairs::{Pair, rank},
    run::{BLOCKS_PER_READ, Builder, Run},
};
use holdfast_host::Disk;
use holdfast_planted::planted;
use holdfast_segments::{SegmentsError, Writer};
use std::{io, path::Path, sync::Arc};

/// The number of pairs that a merge copies between two checks for cancellation.
const PAIRS_PER_CHECK: usize = 1 << 16;
/// The number of indexes per merge.
pub(super) const MERGE_FAN_IN: usize = 8;

/// Returns how many of the oldest indexes are too large to merge, given the position of each one's first record. An index
/// stores positions as 32-bit offsets from that one.
pub(super) fn count_final(bases: &[u64]) -> usize {
    let max_records = u64::from(u32::MAX) / MERGE_FAN_IN as u64;
    let is_too_large = |pair: &[u64]| pair[1] - pair[0] > max_records;
    let last = bases.windows(2).rposition(is_too_large);
    last.map_or(0, |index| index + 1)
}

/// Returns the position of the first input of a merge to start, given the number of parts that each index covers.
/// `is_started` tells whether a merge in progress has its first input at a position.
///
/// Indexes wait while smaller, older ones are merged. The result belongs with them, and would otherwise start a second
/// merge of the same inputs.
pub(super) fn next_due(sizes: &[u32], is_started: impl Fn(usize) -> bool) -> Option<usize> {
    let mut first = 0;
    let mut smallest_started = u32::MAX;
    while let Some(inputs) = sizes.get(first..first + MERGE_FAN_IN) {
        let size = inputs[0];
        if is_started(first) {
            smallest_started = smallest_started.min(size);
            first += MERGE_FAN_IN;
        } else if size <= smallest_started && inputs.iter().all(|other| *other == size) {
            return Some(first);
        } else {
            first += 1;
        }
    }
    None
}

/// The remaining pairs of one input index.
struct Input<'a> {
    run: &'a Run,
    directory: &'a Path,
    /// The offset added to each position.
    shift: u32,
    /// The next block to read.
    block: usize,
    pairs: std::vec::IntoIter<Pair>,
    next: Option<Pair>,
}

impl Input<'_> {
    #[inline]
    fn advance(&mut self, disk: &mut dyn Disk) -> Result<(), SegmentsError> {
        self.next = self.pairs.next();
        if self.next.is_none() {
            self.pairs = self
                .run
                .pairs(disk, self.directory, self.block)?
                .into_iter();
            self.block += BLOCKS_PER_READ;
            self.next = self.pairs.next();
        }
        if let Some((_, position)) = &mut self.next {
            *position += self.shift;
        }
        Ok(())
    }
}

/// Writes the index that replaces `runs`, whose files are in `directory`.
pub(super) fn merge(
    disk: &mut dyn Disk,
    writer: &mut Writer,
    directory: &Path,
    runs: &[Arc<Run>],
    is_cancelled: impl Fn() -> bool,
) -> Result<Run, SegmentsError> {
    let base = runs[0].info.base;
    let mut inputs = Vec::with_capacity(runs.len());
    for run in runs {
        let mut input = Input {
            run,
            directory,
            shift: if planted!("places-not-moved") {
                0
            } else {
                u32::try_from(run.info.base - base).expect("larger indexes are not merged")
            },
            block: 0,
            pairs: std::vec::IntoIter::default(),
            next: None,
        };
        input.advance(disk)?;
        inputs.push(input);
    }

    let mut builder = Builder::joining(writer, runs);
    while !is_cancelled() {
        if copy_pairs(disk, &mut inputs, &mut builder)? {
            return builder.finish(disk);
        }
    }
    Err(io::Error::from(io::ErrorKind::Interrupted).into())
}

/// Copies up to [`PAIRS_PER_CHECK`] pairs in order. Returns true once all pairs are copied.
fn copy_pairs(
    disk: &mut dyn Disk,
    inputs: &mut [Input<'_>],
    builder: &mut Builder<'_>,
) -> Result<bool, SegmentsError> {
    // An input's number takes the unused low bits, so that finding the smallest pair needs no branch.
    let head = |number: usize, input: &Input<'_>| {
        input
            .next
            .map_or(u128::MAX, |pair| rank(pair) | number as u128)
    };
    let mut heads: [u128; MERGE_FAN_IN] = std::array::from_fn(|at| head(at, &inputs[at]));
    let smallest = |heads: &[u128; MERGE_FAN_IN]| heads.iter().copied().fold(u128::MAX, u128::min);
    // The current input, and the smallest head of the others. Starting at 0 makes the first step select an input.
    let mut number = 0;
    let mut others = 0;
    for _ in 0..PAIRS_PER_CHECK {
        // Equal keys are adjacent in an input, so it often stays the smallest.
        let current = head(number, &inputs[number]);
        if current >= others {
            heads[number] = current;
            number = smallest(&heads) as usize % MERGE_FAN_IN;
            heads[number] = u128::MAX;
            others = smallest(&heads);
        }
        let input = &mut inputs[number];
        let Some(pair) = input.next else {
            return Ok(true);
        };
        builder.add(disk, pair)?;
        input.advance(disk)?;
    }
    Ok(false)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn indexes_whose_merge_would_overflow_are_final() {
        let bases = |records: u64| Vec::from_iter((0..9).map(|index| index * records));
        assert_eq!(count_final(&bases(1 << 28)), 0);
        assert_eq!(count_final(&bases(1 << 31)), 8);
        assert_eq!(count_final(&[0, 1 << 31, (1 << 31) + 10]), 1);
        assert_eq!(count_final(&[]), 0);
    }

    /// The oldest merge is slow, as after one very large batch, and all others finish at once.
    #[test]
    fn no_index_is_an_input_of_two_merges() {
        for delay in 0..200 {
            // The size of each index, and whether a merge starts at it.
            let mut runs: Vec<(u32, bool)> = Vec::new();
            let mut finished = 0;
            for step in 0..512 {
                runs.push((1, false));
                loop {
                    let sizes: Vec<_> = runs.iter().map(|run| run.0).collect();
                    if let Some(first) = next_due(&sizes, |first| runs[first].1) {
                        let others = &runs[first..first + MERGE_FAN_IN];
                        assert!(others.iter().all(|run| !run.1), "{delay}: {runs:?}");
                        runs[first].1 = true;
                        continue;
                    }
                    // A merge that starts after the slow one is still running when that one ends.
                    let is_done = |at: usize, size: u32| match (at, size) {
                        (0, 1) => step >= delay,
                        (_, 1) => true,
                        _ => step > delay,
                    };
                    let done = (0..runs.len()).find(|at| runs[*at].1 && is_done(*at, runs[*at].0));
                    let Some(first) = done else { break };
                    let size = runs[first].0 * MERGE_FAN_IN as u32;
                    runs.splice(first..first + MERGE_FAN_IN, [(size, false)]);
                    finished += 1;
                }
            }
            assert_eq!((runs, finished), (vec![(512, false)], 73), "{delay}");
        }
    }
}
