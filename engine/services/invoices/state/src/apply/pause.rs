//! Maintains the [billing pause state](crate::interlock), and runs due work unless billing is paused.

use super::ApplyContext;
use crate::{
    interlock::{BILLING_STATE, BillingState, Pause},
    types::SELLER,
};
use holdfast_tables::{
    SqlError,
    rejection::{Applied, conflict},
};

impl ApplyContext<'_, '_> {
    /// Returns the current billing state, or an initial one for today.
    fn billing_state(&self) -> BillingState {
        self.interlock.billing_state.unwrap_or(BillingState {
            day: self.today,
            pause: None,
        })
    }

    pub(super) fn init_billing_state(&self) -> Result<(), SqlError> {
        match self.interlock.billing_state {
            Some(_) => Ok(()),
            None => self.write_record(BILLING_STATE, SELLER, &self.billing_state()),
        }
    }

    pub(super) fn check_not_paused(&self) -> Applied {
        self.interlock
            .pause_reason
            .as_ref()
            .map_or(Ok(()), |pause_reason| Err(conflict(pause_reason)))
    }

    pub(super) fn pause(&self, cause: Pause) -> Result<(), SqlError> {
        self.write_record(
            BILLING_STATE,
            SELLER,
            &BillingState {
                pause: Some(cause),
                ..self.billing_state()
            },
        )
    }

    pub(super) fn resume(&self) -> Result<(), SqlError> {
        self.write_record(
            BILLING_STATE,
            SELLER,
            &BillingState {
                day: self.seller.day(self.now),
                pause: None,
            },
        )?;
        self.wake_all().map(drop)
    }

    /// Runs a bounded batch of due work. Returns the number of items processed.
    pub(super) fn tick(&mut self) -> Result<usize, SqlError> {
        if self.today > self.billing_state().day {
            self.write_record(
                BILLING_STATE,
                SELLER,
                &BillingState {
                    day: self.today,
                    ..self.billing_state()
                },
            )?;
        }
        match self.interlock.pause_reason {
            Some(_) => self.wake_due(),
            None => Ok(self.wake_due()? + self.dun_due()? + self.bill_due()?),
        }
    }
}
