//! Switches the service to the rules of data version 30.
//!
//! Replicas must apply a command identically, however often they replay it. A rule that
//! differs from version 29 therefore depends on [`ControlState::is_upgraded`](crate::interlock::ControlState::is_upgraded).

use crate::apply;
use holdfast_tables::{
    Change, Migration, Schema, TableService,
    rejection::{Applied, CommandError},
};

/// The table service whose only command enables the new rules. It also owns the table that they need, under a
/// name of its own that is stored in the database.
pub struct Upgrade;

impl TableService for Upgrade {
    type Command = ();
    type Outcome = ();
    type Rejection = CommandError;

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
