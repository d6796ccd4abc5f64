//! Raises the traffic of a running experiment. Its range of slots only grows, so every enrolled unit keeps its variant.

use crate::{
    FlagChange, FlagTables,
    apply::{ExperimentsError, conflict, now, of_flags},
    record::{Allocation, Record, unknown},
};
use holdfast_tables::{
    ApplyError, Change, Migration, Reader, Schema, SqlError, TableService, params,
};
use serde::{Deserialize, Serialize};

/// The data version that added ramps, segments and derived events.
pub const SINCE: u32 = 23;

/// The table of ramps, and the command that adds to it.
#[derive(Clone, Copy)]
pub struct Ramps {
    flags: &'static dyn FlagTables,
}

/// A raise of an experiment's traffic.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct Raise {
    /// The experiment ID.
    pub id: String,
    /// The new fraction of units that are enrolled.
    pub traffic: f64,
    /// The number of slots that it needs.
    pub slots: u32,
    /// The actor who raises the traffic.
    pub author: String,
    /// The plan with the new traffic.
    pub plan: String,
    /// The change to its flags.
    pub flags: Option<FlagChange>,
}

/// A raise that has taken effect.
#[derive(Clone, Debug)]
pub struct Raised {
    /// The new fraction of units that are enrolled.
    pub traffic: f64,
    /// The time of the change.
    pub started: i64,
    /// The actor who raised the traffic.
    pub author: String,
}

/// Returns the raises of an experiment, oldest first.
pub fn raises(tables: Reader<'_>, id: &str) -> Result<Vec<Raised>, SqlError> {
    let sql =
        "SELECT traffic, started_at, author FROM experiment_ramps WHERE id = ?1 ORDER BY traffic";
    tables.all(sql, params![id], |row| {
        Ok(Raised {
            traffic: row.get(0)?,
            started: row.get(1)?,
            author: row.get(2)?,
        })
    })
}

impl Ramps {
    /// Creates the table service.
    pub fn new(flags: &'static dyn FlagTables) -> Ramps {
        Ramps { flags }
    }
}

impl TableService for Ramps {
    type Command = Raise;
    type Outcome = ();
    type Rejection = ExperimentsError;

    const SINCE: u32 = SINCE;
    const SCHEMA: Schema = Schema {
        name: "experiment-ramps",
        migrations: &[Migration {
            number: 1,
            name: "ramps",
            sql: include_str!("schema/ramps-001.sql"),
        }],
    };

    fn apply(
        &self,
        change: &mut Change<'_>,
        raise: Raise,
    ) -> Result<(), ApplyError<ExperimentsError>> {
        let id = &raise.id;
        let record = Record::find(**change, id)?
            .ok_or_else(|| ApplyError::Rejected(ExperimentsError::NotFound(unknown(id))))?;
        let (Some(started), None) = (record.started, record.stopped) else {
            return Err(conflict(format!("experiment `{id}` is not running")));
        };
        let earlier = raises(**change, id)?;
        match earlier.last() {
            Some(last) if last.traffic == raise.traffic => return Ok(()),
            Some(last) if last.traffic > raise.traffic => return Err(conflict(lowering(id))),
            _ => {}
        }

        let allocation = Allocation {
            slots: raise.slots.max(record.allocation.slots),
            ..record.allocation.clone()
        };
        if let Some(other) = Record::running(**change)?
            .iter()
            .find(|other| other.id != *id && allocation.overlaps(&other.allocation))
        {
            return Err(conflict(format!(
                "experiment `{}` has the next slots of the layer",
                other.id
            )));
        }
        if let Some(flags) = &raise.flags {
            let terms = format!("{started} {} {}", allocation.first_slot, raise.plan);
            self.flags
                .replace(
                    change,
                    flags,
                    &terms,
                    &format!("phase {}", earlier.len() + 1),
                )
                .map_err(of_flags)?;
        }
        change.execute(
            "UPDATE experiments SET slots = ?2 WHERE id = ?1",
            params![id, allocation.slots],
        )?;
        // Exposures are truncated to whole seconds.
        let time = now(change) / 1_000_000 * 1_000_000;
        change.execute(
            "INSERT INTO experiment_ramps VALUES (?1, ?2, ?3, ?4)",
            params![id, raise.traffic, time, raise.author],
        )?;
        change.concerns(format!("experiment {id}"));
        Ok(())
    }
}

/// Returns the message for an attempt to lower the traffic.
pub fn lowering(id: &str) -> String {
    format!(
        "the traffic of `{id}` can only be raised, because enrolled units keep their variants: use `engine flags off` to pause, or `stop`"
    )
}
