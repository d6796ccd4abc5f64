//! Bucket properties and counters, which need data version 19.

use crate::{
    ClocksError,
    command::check_name,
    storage::{StorageMut, counter},
};
use holdfast_tables::{Change, Fault, Reader, Schema, Service, SqlError};
use serde::{Deserialize, Serialize};
use serde_json::{Map, Value};

#[derive(Serialize, Deserialize)]
pub enum ExtendedCommand {
    /// Sets properties of a bucket to JSON values, and resets those without a value.
    SetProperties {
        bucket: String,
        properties: Vec<(String, Option<String>)>,
    },
    Count {
        key: String,
        increment: i64,
    },
}

pub struct Extended;

impl Service for Extended {
    type Command = ExtendedCommand;
    /// The counter's new value.
    type Outcome = Option<i64>;
    type Refusal = ClocksError;

    const SINCE: u32 = holdfast_merge::SINCE;
    const SCHEMA: Schema = Schema {
        name: "clocks-extended",
        migrations: &[],
    };

    fn apply(
        &self,
        change: &mut Change<'_>,
        command: ExtendedCommand,
    ) -> Result<Option<i64>, Fault<ClocksError>> {
        match command {
            ExtendedCommand::SetProperties {
                bucket,
                properties: changed,
            } => {
                check_name("bucket", &bucket).map_err(Fault::Refused)?;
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
                let sum = add(counter(**change, &key)?, increment).map_err(Fault::Refused)?;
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

pub fn add(counter: Option<i64>, increment: i64) -> Result<i64, ClocksError> {
    counter
        .unwrap_or(0)
        .checked_add(increment)
        .ok_or_else(|| ClocksError::Invalid {
            field: "increment".to_owned(),
            reason: "the counter would exceed 64 bits".to_owned(),
        })
}
