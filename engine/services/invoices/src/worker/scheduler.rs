//! Proposes what has come due, while the node leads.

use crate::{
    Invoices, Mutant,
    command::{Command, Order},
    query,
};
use holdfast_host::Host;
use holdfast_replica::Consistency;
use holdfast_tables::{CallError, TablesHandle};
use std::time::Duration;

/// The time between two looks.
pub(super) const LOOK: Duration = Duration::from_secs(1);
/// The pause between two commands, in which those of clients have their turn.
const BREATH: Duration = Duration::from_millis(10);

pub(super) struct Scheduler {
    pub host: Host,
    pub tables: TablesHandle,
    pub has_ledger: bool,
    pub mutant: Option<Mutant>,
}

impl Scheduler {
    pub async fn run(self) {
        let mut standing = self.tables.standing();
        while standing.wait_for(|standing| standing.leads).await.is_ok() {
            let (mut last, mut pause) = (u64::MAX, LOOK);
            while standing.borrow().leads {
                self.host.sleep(pause).await;
                let has_worked = self.look(&mut last).await.unwrap_or(false);
                pause = if has_worked { BREATH } else { LOOK };
            }
        }
    }

    /// Proposes one command if there is work. Returns true if it has done any. `last` is the time of the last look.
    async fn look(&self, last: &mut u64) -> Result<bool, CallError> {
        let (now, mutant) = (self.host.unix_time().as_nanos(), self.mutant);
        let due = self
            .tables
            .read(Consistency::Stale, move |tables| {
                query::due(tables, now, mutant)
            })
            .await?;
        let order = match due {
            // Tasks wait for another leader's configuration and clock, or for a clock that was set back.
            _ if now < *last && due.has_waiting => Some(Order::Wake),
            _ if due.is_due => Some(Order::Tick),
            _ if due.has_held && self.has_ledger => Some(Order::Release),
            _ => None,
        };
        let mut done = 0;
        if let Some(order) = order {
            let proposed = self
                .tables
                .propose::<Invoices>(None, &Command { now, order })
                .await?;
            done = proposed.outcome.map_or(0, |outcome| outcome.done);
        }
        *last = now;
        Ok(done > 0)
    }
}
