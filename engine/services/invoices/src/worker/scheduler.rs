//! Proposes commands for due work while the node is the leader.

use super::Outside;
use crate::query;
use holdfast_host::{BoxFuture, Host, TaskHandle};
use holdfast_invoices_state::{
    apply::Invoices,
    command::{Command, Order},
};
use holdfast_replica::{
    Consistency,
    tasks::{Next, Schedule, Task, TaskResult},
};
use holdfast_tables::{CallError, TablesHandle};
use std::time::Duration;

/// The polling interval.
pub(super) const POLL_INTERVAL: Duration = Duration::from_secs(1);
/// The delay between two scheduler commands, so that client commands are not starved.
const BREATH: Duration = Duration::from_millis(10);

pub(super) fn spawn(host: &Host, tables: &TablesHandle, outside: &Outside) -> TaskHandle {
    let scheduler = Scheduler {
        host: host.clone(),
        tables: tables.clone(),
        has_ledger: outside.books.is_some(),
        last_run: None,
    };
    Schedule::on_leader("invoices-scheduler", POLL_INTERVAL)
        .delayed()
        .spawn(host, tables.replica(), scheduler)
}

struct Scheduler {
    host: Host,
    tables: TablesHandle,
    has_ledger: bool,
    /// The wall clock at the last successful run of this term.
    last_run: Option<u64>,
}

impl Task for Scheduler {
    fn run(&mut self) -> BoxFuture<'_, TaskResult> {
        Box::pin(async {
            if self.propose_due().await? {
                Ok(Next::After(BREATH))
            } else {
                Ok(Next::Idle)
            }
        })
    }

    fn end_term(&mut self) {
        self.last_run = None;
    }
}

impl Scheduler {
    /// Proposes one command if there is work. Returns whether it processed anything.
    async fn propose_due(&mut self) -> Result<bool, CallError> {
        let now = self.host.unix_time().as_nanos();
        let due = self
            .tables
            .read(Consistency::Stale, move |tables| query::due(tables, now))
            .await?;
        let order = if self.last_run.is_none_or(|last| now < last) && due.has_waiting {
            // Wake waiting tasks after a leader change or a backward clock jump: they were delayed under a different
            // configuration or clock.
            Some(Order::Wake)
        } else if due.is_due {
            Some(Order::Tick)
        } else if due.has_on_hold && self.has_ledger {
            Some(Order::Release)
        } else {
            None
        };
        let mut done = 0;
        if let Some(order) = order {
            let proposed = self
                .tables
                .propose::<Invoices>(None, &Command { now, order })
                .await?;
            done = proposed.outcome.map_or(0, |outcome| outcome.done);
        }
        self.last_run = Some(now);
        Ok(done > 0)
    }
}
