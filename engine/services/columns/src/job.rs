//! Jobs that compute or read files. A job runs concurrently with the node's other tasks, and is cancelled when its
//! caller stops waiting.

use crate::{Columns, activity::Activity, query_files::QueryFiles};
use holdfast_api::Consistency;
use holdfast_host::{Disk, Execution, Moment, contained};
use holdfast_segments::SegmentsError;
use holdfast_sql::{Batch, Context, Cursor, ErrorKind, Files, Result, Scanned};
use std::{
    cell::{Cell, RefCell},
    sync::{Arc, Weak},
};

/// The conditions that cancel a statement, other than a client disconnect, and the threads that it may use.
#[derive(Clone, Default)]
pub(crate) struct JobLimits {
    pub activity: Arc<Activity>,
    pub deadline: Option<Moment>,
    /// The number of threads besides the job's own.
    pub workers: usize,
    /// Whether the job qualifies for [`Execution::Inline`].
    pub is_inline: bool,
}

pub(crate) struct Job<'a, 'd> {
    pub columns: &'a Columns,
    pub disk: &'a RefCell<&'d mut dyn Disk>,
    pub scanned: Cell<Scanned>,
    limits: JobLimits,
    waiter: Weak<()>,
    failure: RefCell<Option<SegmentsError>>,
}

impl Job<'_, '_> {
    fn is_past_deadline(&self) -> bool {
        self.limits
            .deadline
            .is_some_and(|deadline| self.columns.host().now() >= deadline)
    }

    /// Returns an error if the job has been cancelled or has timed out.
    pub fn check(&self) -> Result<()> {
        match self.waiter.strong_count() == 0 || self.limits.activity.is_cancelled() {
            true => Err(ErrorKind::Cancelled.because("the statement was cancelled")),
            false if self.is_past_deadline() => Err(ErrorKind::Cancelled
                .because("the statement was cancelled because it exceeded statement_timeout")),
            false => Ok(()),
        }
    }

    /// Reads the files of tables.
    pub fn read<T>(&self, read: impl FnOnce(&mut dyn Files) -> Result<T>) -> Result<T> {
        let mut disk = self.disk.borrow_mut();
        let mut files = QueryFiles::new(self.columns, *disk, self.limits.workers);
        let read = read(&mut files);
        self.failure.replace(files.tables.failure);
        read
    }

    /// Computes the next rows of a query.
    pub fn next(&self, cursor: &mut Cursor) -> Result<Option<Batch>> {
        let next = self.read(|files| {
            let mut context = Context {
                files,
                budget: &self.columns.budget,
                should_continue: &|| self.check().is_ok(),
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
    /// Runs a job. A panic, such as one in a library reading a malformed file, fails only this job.
    pub(crate) async fn job<T: Send + 'static>(
        &self,
        limits: JobLimits,
        work: impl FnOnce(&Job<'_, '_>) -> Result<T> + Send + 'static,
    ) -> Result<T> {
        // This future is dropped when the client disconnects. The job holds its permit until it detects that.
        let waiting = Arc::new(());
        let columns = self.clone();
        let turn = self.jobs.clone().acquire_owned().await;
        let waiter = Arc::downgrade(&waiting);
        let execution = if limits.is_inline {
            Execution::Inline
        } else {
            Execution::Blocking
        };
        let (done, failure) = self
            .host()
            .execute(execution, move |disk| {
                let disk = RefCell::new(disk);
                let job = Job {
                    columns: &columns,
                    disk: &disk,
                    scanned: Cell::default(),
                    limits,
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
        self.report(failure).await;
        done
    }

    pub(crate) async fn report(&self, failure: Option<SegmentsError>) {
        if let Some(corruption @ SegmentsError::Corrupt { .. }) = failure {
            // The state machine records the corruption, so that the file is fetched from another member.
            let _ = self
                .with_store(Consistency::Stale, |_, _| Err::<(), _>(corruption))
                .await;
        }
    }
}
