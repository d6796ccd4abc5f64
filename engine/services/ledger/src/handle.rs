use crate::{account_cache::AccountCache, api::DatedTotals};
use bytes::Bytes;
use holdfast_api::DiskGroup;
use holdfast_host::{Execution, Host};
use holdfast_ledger::Ledger;
use holdfast_ledger_books::{Books, Change, Counts, Whole};
use holdfast_replica::{Consistency, DiskAccess, DiskMachineError, RequestError};
use std::{any::Any, sync::Arc};
use tokio::sync::Mutex;

/// A handle to a node's ledger. Clones refer to the same ledger.
#[derive(Clone)]
pub struct LedgerHandle {
    group: DiskGroup,
    pub(crate) accounts: AccountCache,
    pub(crate) dated: Arc<Mutex<DatedTotals>>,
}

impl LedgerHandle {
    /// Creates a handle to a ledger that is starting.
    pub fn new(group: DiskGroup) -> Self {
        LedgerHandle {
            group,
            accounts: AccountCache::default(),
            dated: Arc::default(),
        }
    }

    /// Returns the reason that the ledger is unavailable, if any.
    pub fn error(&self) -> Option<String> {
        self.group.error()
    }

    /// Replicates a change, and returns the response to pass to [`results`](holdfast_ledger_books::results).
    ///
    /// # Errors
    /// [`RequestError`]
    pub async fn propose(&self, host: &Host, change: Change<'_>) -> Result<Bytes, RequestError> {
        let books = self.group.replica(host).await?;
        Ok(books.propose(change.encode()).await?.1)
    }

    /// Runs a read on the ledger, with access to its full history.
    ///
    /// # Errors
    /// [`RequestError`], or a disk error.
    pub async fn read<T: Send + 'static>(
        &self,
        host: &Host,
        consistency: Consistency,
        read: impl FnOnce(&Ledger<Whole<'_>>) -> T + Send + 'static,
    ) -> Result<Result<T, DiskMachineError>, RequestError> {
        self.read_as(host, Execution::Blocking, consistency, read)
            .await
    }

    /// Counts the objects of this node's replica, if it is running.
    pub(crate) async fn counts(&self) -> Option<Counts> {
        let books = self.group.begun()?;
        let counts = books.call(Consistency::Stale, |access: DiskAccess<'_>| {
            let machine: &mut dyn Any = access.machine;
            machine.downcast_mut::<Books>().map(|books| books.counts())
        });
        counts.await.ok()?
    }

    pub(crate) async fn read_as<T: Send + 'static>(
        &self,
        host: &Host,
        execution: Execution,
        consistency: Consistency,
        read: impl FnOnce(&Ledger<Whole<'_>>) -> T + Send + 'static,
    ) -> Result<Result<T, DiskMachineError>, RequestError> {
        let books = self.group.replica(host).await?;
        let found = books.call_as(execution, consistency, move |access| {
            let machine: &mut dyn Any = access.machine;
            let books = machine.downcast_mut::<Books>();
            books
                .expect("the group keeps books")
                .read(access.disk, read)
        });
        found.await
    }
}
