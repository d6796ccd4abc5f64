//! Bucket properties and counters, which need data version 19.

use crate::{
    ClocksError,
    command::check_name,
    storage::{StorageMut, counter},
};
use holdfast_tables::{ApplyError, Change, Reader, Schema, SqlError, TableService};
use serde::{Deserialize, Serialize};
use serde_json::{Map, Value};

/// A command for bucket properties or counters.
#[derive(Serialize, Deserialize)]
pub enum ExtendedCommand {
    /// Sets properties of a bucket to JSON values, and resets those without a value.
    SetProperties {
        /// The bucket's name.
        bucket: String,
        /// The names and values.
        properties: Vec<(String, Option<String>)>,
    },
    /// Adds to a counter.
    Count {
        /// The counter's key.
        key: String,
        /// The amount, which may be negative.
        increment: i64,
    },
}

/// The table service for [`ExtendedCommand`].
pub struct Extended;

impl TableService for Extended {
    type Command = ExtendedCommand;
    /// The counter's new value.
    type Outcome = Option<i64>;
    type Rejection = ClocksError;

    const SINCE: u32 = holdfast_tables::merge::SINCE;
    const SCHEMA: Schema = Schema {
        name: "clocks-extended",
        migrations: &[],
    };

    fn apply(
        &self,
        change: &mut Change<'_>,
        command: ExtendedCommand,
    ) -> Result<Option<i64>, ApplyError<ClocksError>> {
        match command {
            ExtendedCommand::SetProperties {
                bucket,
                properties: changed,
            } => {
                check_name("bucket", &bucket).map_err(ApplyError::Rejected)?;
                let mut all = properties(**change, &bucket)?;
                for (name, value) in changed {
                    match value.and_then(|value| serde_json::from_str(&value).ok()) {
                        Some(value) => all.insert(name, value),
                        None => all.remove(&name),
                    };
                }
                change.execute("DELETE FROM clock_buckets WHERE name = ?1", [&bucket])?;
                if !all.is_empty() {
                    let sql = "INSERT INTO clock_buckets (name, properties) VALUES (?1, ?2)";
                    change.execute(sql, [&bucket, &Value::from(all).to_string()])?;
                }
                change.concerns(format!("bucket {bucket}"));
                Ok(None)
            }
            ExtendedCommand::Count { key, increment } => {
                let sum = add(counter(**change, &key)?, increment).map_err(ApplyError::Rejected)?;
                change.set_counter(&key, Some(sum))?;
                change.concerns(format!("counter {key}"));
                Ok(Some(sum))
            }
        }
    }
}

/// Returns the properties of a bucket that differ from the defaults.
pub fn properties(reader: Reader<'_>, bucket: &str) -> Result<Map<String, Value>, SqlError> {
    let sql = "SELECT properties FROM clock_buckets WHERE name = ?1";
    let json = reader.first(sql, [bucket], |row| row.get::<_, String>(0))?;
    Ok(json.map_or_else(Map::new, |json| {
        serde_json::from_str(&json).expect("it was written here")
    }))
}

/// Adds to a counter, which starts at 0. Fails on overflow.
pub fn add(counter: Option<i64>, increment: i64) -> Result<i64, ClocksError> {
    counter
        .unwrap_or(0)
        .checked_add(increment)
        .ok_or_else(|| ClocksError::Invalid {
            field: "increment".to_owned(),
            reason: "the counter would exceed 64 bits".to_owned(),
        })
}
