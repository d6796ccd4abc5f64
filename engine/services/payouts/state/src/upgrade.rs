//! Switches the service to the rules of data version 30, once every member can apply them.
//!
//! Replicas must apply a command identically, whichever version they run and however often they replay it. A rule that
//! differs from version 29 therefore depends on [`ControlState::is_upgraded`](crate::interlock::ControlState::is_upgraded).

use crate::{
    apply,
    command::{Applied, CommandError},
};
use holdfast_tables::{Change, Migration, Schema, Service};

/// The table service whose only command enables the new rules. It also owns the table that they need, because older
/// versions reject a database with a newer migration of `payouts`.
pub struct Upgrade;

impl Service for Upgrade {
    type Command = ();
    type Outcome = ();
    type Refusal = CommandError;

    const SCHEMA: Schema = Schema {
        name: "payouts-upgrade",
        migrations: &[Migration {
            number: 1,
            name: "dates",
            sql: include_str!("schema/001-upgrade.sql"),
        }],
    };
    const SINCE: u32 = 30;

    fn apply(&self, change: &mut Change<'_>, (): ()) -> Applied {
        Ok(apply::upgrade(change)?)
    }
}
