//! Random access to the sorted rows of a window function, of which only a few pages need to be in memory.

use crate::{
    Array, Batch, Result,
    run::{context::Context, memory::Reservation, spill::Run},
};
use std::ops::Range;

/// The purpose that an out-of-memory error names.
pub(super) const PURPOSE: &str = "a window function";

/// The column that is true where a partition starts, except in the first row.
pub(super) const PARTITION_START: usize = 0;
/// Likewise for a group of peers, which are the rows of a partition with equal sort keys.
pub(super) const PEERS_START: usize = 1;
/// The first of the function's arguments. If the frame has a `RANGE` offset, the sort key follows them.
pub(super) const ARGUMENTS: usize = 2;

/// The number of cached pages. A walk reads forward at each end of the frame, the peers and the partition.
const MAX_CACHED_PAGES: usize = 8;

pub(super) struct Pages {
    /// All pages, unless the only one is cached.
    run: Option<Run>,
    /// The end of each page's rows.
    ends: Vec<usize>,
    /// The pages with their rows, the most recently used first.
    cached: Vec<(Range<usize>, Batch)>,
    memory: Reservation,
}

impl Pages {
    /// Holds one page, whose memory the caller has reserved.
    pub fn in_memory(page: Batch) -> Pages {
        Pages {
            run: None,
            ends: vec![page.rows],
            cached: vec![(0..page.rows, page)],
            memory: Reservation::new(PURPOSE),
        }
    }

    pub fn on_disk(run: Run) -> Pages {
        Pages {
            run: Some(run),
            ends: Vec::new(),
            cached: Vec::new(),
            memory: Reservation::new(PURPOSE),
        }
    }

    pub fn write(&mut self, page: &Batch, context: &mut Context<'_>) -> Result<()> {
        self.ends.push(self.rows() + page.rows);
        let run = self.run.as_mut().expect("the pages are on disk");
        run.write(page, context)
    }

    fn rows(&self) -> usize {
        self.ends.last().copied().unwrap_or(0)
    }

    /// Returns the array that holds a column's value of `row`, and its index there.
    #[inline]
    pub fn get(
        &mut self,
        column: usize,
        row: usize,
        context: &mut Context<'_>,
    ) -> Result<(&Array, usize)> {
        if !self
            .cached
            .first()
            .is_some_and(|(rows, _)| rows.contains(&row))
        {
            self.load(row, context)?;
        }
        let (rows, page) = &self.cached[0];
        Ok((&page.columns[column], row - rows.start))
    }

    /// Moves the page of `row` to the front of the cache.
    fn load(&mut self, row: usize, context: &mut Context<'_>) -> Result<()> {
        if let Some(index) = self.cached.iter().position(|(rows, _)| rows.contains(&row)) {
            self.cached[..=index].rotate_right(1);
            return Ok(());
        }

        context.check()?;
        let number = self.ends.partition_point(|end| *end <= row);
        let run = self.run.as_ref().expect("the pages are on disk");
        let page = run.read_at(number, context)?;
        let end = self.ends[number];
        self.cached.truncate(MAX_CACHED_PAGES - 1);
        self.cached.insert(0, (end - page.rows..end, page));
        let bytes = self.cached.iter().map(|(_, page)| page.size()).sum();
        self.memory.resize(context.budget, bytes)
    }

    /// Returns the first row after `row` in which a column is true, or the end of all rows.
    pub fn next_start(
        &mut self,
        column: usize,
        row: usize,
        context: &mut Context<'_>,
    ) -> Result<usize> {
        let mut next = row + 1;
        while next < self.rows() {
            let (Array::Bool(starts), first) = self.get(column, next, context)? else {
                unreachable!("the column is boolean");
            };
            match (first..starts.len()).position(|index| starts.value(index)) {
                Some(distance) => return Ok(next + distance),
                None => next += starts.len() - first,
            }
        }
        Ok(next)
    }
}
