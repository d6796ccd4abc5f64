//! The resources of a query: the files of tables, temporary files, and other threads.

use crate::{Columns, spool::Spool};
use holdfast_api::budget::Budgets;
use holdfast_columnar::DiskFiles;
use holdfast_host::{Disk, contained};
use holdfast_sql::{ErrorKind, FileName, Files, Result, Scratch, Task};
use std::ops::Range;

/// The free space is checked each time a temporary file has grown by this much.
const CHECK_BYTES: u64 = 1 << 20;

pub(crate) struct QueryFiles<'a> {
    pub tables: DiskFiles<'a>,
    columns: &'a Columns,
    workers: usize,
}

impl<'a> QueryFiles<'a> {
    pub fn new(columns: &'a Columns, disk: &'a mut dyn Disk, workers: usize) -> QueryFiles<'a> {
        QueryFiles {
            tables: DiskFiles::new(disk, &columns.options.directory),
            columns,
            workers,
        }
    }
}

impl Files for QueryFiles<'_> {
    fn read(&mut self, file: FileName, range: Range<u64>) -> Result<Vec<u8>> {
        self.tables.read(file, range)
    }

    fn create_scratch(&mut self) -> Option<Scratch> {
        Some(Box::new(Spool::unlimited(self.columns)))
    }

    fn write_scratch(&mut self, file: &mut Scratch, bytes: &[u8]) -> Result<()> {
        let (spool, disk): (&mut Spool, _) = (
            file.downcast_mut().expect("it was created here"),
            &mut *self.tables.disk,
        );
        let length = bytes.len() as u64;
        if spool.len() % CHECK_BYTES + length >= CHECK_BYTES {
            let needed =
                Budgets::of(self.columns.host()).disk.reserve_bytes() + length + CHECK_BYTES;
            if disk
                .free_bytes(&self.columns.options.directory)
                .is_some_and(|free| free < needed)
            {
                return Err(ErrorKind::Memory.because("the query needs more than columns.query_bytes, and the disk has no room for its temporary files"));
            }
        }
        spool.add(disk, bytes)
    }

    fn read_scratch(&mut self, file: &Scratch, range: Range<u64>) -> Result<Vec<u8>> {
        let spool: &Spool = file.downcast_ref().expect("it was created here");
        spool.read(
            self.tables.disk,
            range.start,
            (range.end - range.start) as usize,
        )
    }

    fn workers(&self) -> usize {
        self.workers
    }

    fn spawn(&mut self, task: Task) {
        let columns = self.columns.clone();
        self.columns.host().spawn("columns-worker", async move {
            let permit = columns.workers.clone().acquire_owned().await;
            let shared = columns.clone();
            let failure = columns.host().blocking(move |disk| {
                let mut files = QueryFiles::new(&shared, disk, 0);
                // The query notices that the task has ended without a result, and fails.
                let _ = contained(|| task(&mut files));
                drop(permit);
                files.tables.failure
            });
            columns.report(failure.await).await;
        });
    }
}
