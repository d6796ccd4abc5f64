//! Engages the billing interlock after a node's recovery.

use crate::{
    Invoices,
    apply::StripeAccount,
    command::{Command, Order},
    interlock::Interlock,
    stripe::account::{AccountCommand, Action},
};
use holdfast_host::{BoxFuture, Host};
use holdfast_replica::Consistency;
use holdfast_tables::{CallError, Reader, TablesHandle};

/// Pauses billing as a restore does, if there are any invoices. The node calls this after a recovery, before it starts
/// the worker.
pub fn pause_after_recovery<'a>(
    host: &'a Host,
    tables: &'a TablesHandle,
) -> BoxFuture<'a, Result<(), CallError>> {
    Box::pin(async move {
        let now = host.unix_time().as_nanos();
        let is_used =
            move |tables: Reader<'_>| Ok(Interlock::read(tables, now)?.billing_state.is_some());
        if tables.read(Consistency::Linearizable, is_used).await? {
            let action = Action::Recovered;
            let command = AccountCommand { now, action };
            tables.propose::<StripeAccount>(None, &command).await?;

            let order = Order::Recovered;
            tables
                .propose::<Invoices>(None, &Command { now, order })
                .await?;
        }
        Ok(())
    })
}
