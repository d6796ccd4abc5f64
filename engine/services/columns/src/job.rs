//! Work that computes or reads files. It runs beside the node's other tasks, and ends when nobody waits for it.

use crate::Columns;
use holdfast_api::Consistency;
use holdfast_columnar::{
    DiskFiles,
    sql::{Batch, Context, Cursor, ErrorKind, Files, Result, Scanned},
};
use holdfast_host::{Disk, Moment, contained};
use holdfast_segments::SegmentsError;
use std::{
    cell::{Cell, RefCell},
    sync::{
        Arc, Weak,
        atomic::{AtomicBool, Ordering},
    },
};

/// The reasons for which a statement ends early, beside its client going away.
#[derive(Clone, Default)]
pub(crate) struct Cancellation {
    pub is_cancelled: Arc<AtomicBool>,
    pub deadline: Option<Moment>,
}

pub(crate) struct Job<'a, 'd> {
    pub columns: &'a Columns,
    pub disk: &'a RefCell<&'d mut dyn Disk>,
    pub scanned: Cell<Scanned>,
    cancellation: Cancellation,
    waiter: Weak<()>,
    failure: RefCell<Option<SegmentsError>>,
}

impl Job<'_, '_> {
    fn is_late(&self) -> bool {
        self.cancellation
            .deadline
            .is_some_and(|deadline| self.columns.host().now() >= deadline)
    }

    /// Fails if the work is no longer wanted.
    pub fn check(&self) -> Result<()> {
        match self.waiter.strong_count() == 0
            || self.cancellation.is_cancelled.load(Ordering::Relaxed)
        {
            true => Err(ErrorKind::Cancelled.because("the statement was cancelled")),
            false if self.is_late() => Err(ErrorKind::Cancelled
                .because("the statement was cancelled because it exceeded statement_timeout")),
            false => Ok(()),
        }
    }

    /// Reads the files of tables.
    pub fn read<T>(&self, read: impl FnOnce(&mut dyn Files) -> Result<T>) -> Result<T> {
        let mut disk = self.disk.borrow_mut();
        let mut files = DiskFiles::new(*disk, &self.columns.options.directory);
        let read = read(&mut files);
        self.failure.replace(files.failure);
        read
    }

    /// Computes the next rows of a query.
    pub fn next(&self, cursor: &mut Cursor) -> Result<Option<Batch>> {
        let next = self.read(|files| {
            let mut context = Context {
                files,
                budget: &self.columns.budget,
                is_wanted: &|| self.check().is_ok(),
                scanned: self.scanned.get(),
            };
            let next = cursor.next(&mut context);
            self.scanned.set(context.scanned);
            next
        });
        next.map_err(|error| self.check().err().unwrap_or(error))
    }
}

impl Columns {
    /// Runs a job. A panic in it, such as one of a library at a malformed file, fails only this job.
    pub(crate) async fn job<T: Send + 'static>(
        &self,
        cancellation: Cancellation,
        work: impl FnOnce(&Job<'_, '_>) -> Result<T> + Send + 'static,
    ) -> Result<T> {
        // When the client has gone, this future is dropped. The job keeps its turn until it has noticed.
        let (waiting, columns, turn) = (
            Arc::new(()),
            self.clone(),
            self.jobs.clone().acquire_owned().await,
        );
        let waiter = Arc::downgrade(&waiting);
        let (done, failure) = self
            .host()
            .blocking(move |disk| {
                let disk = RefCell::new(disk);
                let job = Job {
                    columns: &columns,
                    disk: &disk,
                    scanned: Cell::default(),
                    cancellation,
                    waiter,
                    failure: RefCell::default(),
                };
                let done = contained(|| work(&job)).unwrap_or_else(|panic| {
                    Err(ErrorKind::Internal
                        .because(format!("internal error or malformed file: {panic}")))
                });
                drop(turn);
                (done, job.failure.take())
            })
            .await;
        if let Some(damage @ SegmentsError::Damaged { .. }) = failure {
            // The machine notes it, and has the file fetched from another member.
            let _ = self
                .with_store(Consistency::Stale, |_, _| Err::<(), _>(damage))
                .await;
        }
        done
    }
}
