//! The table service that applies the commands, and its queries.

use crate::{
    ClocksError, Command, Event, Outcome, SERVICE_NAME, Stored, Values,
    command::{MAX_HOSTS, MAX_KEY_BYTES, MAX_SIBLINGS, MAX_TEXT_BYTES, check_name, invalid},
    events, rules,
    storage::values,
};
use holdfast_causality::Clock;
use holdfast_planted::planted;
use holdfast_tables::{
    ApplyError, Change, Migration, Reader, Schema, SqlError, TableService, params,
};

/// The state machine that applies commands to the key and event tables.
#[derive(Clone, Copy, Debug, Default)]
pub struct Clocks;

impl TableService for Clocks {
    type Command = Command;
    type Outcome = Outcome;
    type Rejection = ClocksError;

    const SCHEMA: Schema = Schema {
        name: SERVICE_NAME,
        migrations: &[Migration {
            number: 1,
            name: "clocks",
            sql: include_str!("schema/001-clocks.sql"),
        }],
    };

    fn apply(
        &self,
        change: &mut Change<'_>,
        command: Command,
    ) -> Result<Outcome, ApplyError<ClocksError>> {
        match command {
            Command::Put {
                key,
                context,
                value,
                is_new,
            } => {
                let number = self.per_key_number(**change, &key)?;
                put(change, &key, &context, value, is_new, number)
            }
            Command::Delete { key, context } => {
                let mut values = values(**change, &key)?;
                values.delete(&context);
                keep(change, &key, &context, values)
            }
            Command::Record { log, events } => record(change, &log, &events),
        }
    }
}

impl Clocks {
    /// Returns a key's next write number if the planted bug numbers writes per key.
    fn per_key_number(self, reader: Reader<'_>, key: &str) -> Result<Option<u64>, SqlError> {
        if !planted!("numbers-begin-anew") {
            return Ok(None);
        }
        Ok(Some(values(reader, key)?.context().get(&0) + 1))
    }
}

/// The maximum number of keys per page.
pub const MAX_KEYS: usize = 10_000;

/// Lists the keys after `after`, in byte order.
pub fn keys(reader: Reader<'_>, after: &str, limit: usize) -> Result<Vec<String>, SqlError> {
    let sql = "SELECT name FROM clock_keys WHERE name > ?1 ORDER BY name LIMIT ?2";
    reader.all(sql, params![after, limit as i64], |row| row.get(0))
}

/// Like [`keys`], with the keys of counters.
pub fn keys_and_counters(
    reader: Reader<'_>,
    after: &str,
    limit: usize,
) -> Result<Vec<String>, SqlError> {
    let sql = "SELECT name FROM clock_keys WHERE name > ?1
               UNION SELECT name FROM clock_counters WHERE name > ?1 ORDER BY name LIMIT ?2";
    reader.all(sql, params![after, limit as i64], |row| row.get(0))
}

fn put(
    change: &mut Change<'_>,
    key: &str,
    context: &Clock<u64>,
    mut value: Stored,
    is_new: bool,
    per_key_number: Option<u64>,
) -> Result<Outcome, ApplyError<ClocksError>> {
    check_name("key", key)
        .and(check_value(&value))
        .map_err(ApplyError::Rejected)?;
    let mut values = values(**change, key)?;
    if is_new && !values.values().is_empty() {
        return Err(ApplyError::Rejected(ClocksError::Exists));
    }
    value.written_at = change.time().as_nanos();
    change.execute(
        "INSERT INTO clock_writes (id, last) VALUES (1, ?1)
         ON CONFLICT (id) DO UPDATE SET last = max(last + 1, excluded.last)",
        [value.written_at.cast_signed()],
    )?;
    let number: i64 = change.one("SELECT last FROM clock_writes", [], |row| row.get(0))?;
    let number = per_key_number.unwrap_or(number.cast_unsigned());
    values.put((0, number), context, value);
    check_limits(&values).map_err(ApplyError::Rejected)?;
    keep(change, key, context, values)
}

/// Checks the content type of a value.
pub fn check_value(value: &Stored) -> Result<(), ClocksError> {
    let kind = value.content_type.as_bytes();
    if kind.len() > 255 || !kind.iter().all(|byte| (b' '..=b'~').contains(byte)) {
        return Err(invalid(
            "content_type",
            "must be a media type, such as text/plain",
        ));
    }
    Ok(())
}

/// Checks the number and the total size of a key's values.
pub fn check_limits(values: &Values) -> Result<(), ClocksError> {
    let bytes: usize = values
        .values()
        .iter()
        .map(|(_, stored)| stored.bytes.len())
        .sum();
    if values.values().len() > MAX_SIBLINGS || bytes > MAX_KEY_BYTES {
        return Err(ClocksError::TooManyValues);
    }
    Ok(())
}

/// Stores the result of a command that has replaced the values in `context`.
fn keep(
    change: &mut Change<'_>,
    key: &str,
    context: &Clock<u64>,
    mut values: Values,
) -> Result<Outcome, ApplyError<ClocksError>> {
    change.concerns(format!("key {key}"));
    rules::store_command(change, key, context, &mut values)?;
    Ok(Outcome::Key {
        values: values.values().len() as u64,
        context: values.context(),
    })
}

fn record(
    change: &mut Change<'_>,
    log: &str,
    events: &[Event],
) -> Result<Outcome, ApplyError<ClocksError>> {
    check_name("log", log).map_err(ApplyError::Rejected)?;
    change.concerns(format!("log {log}"));
    let mut new = 0;
    for event in events {
        check_event(event).map_err(ApplyError::Rejected)?;
        let number = event.clock.get(&event.host);
        match events::find(**change, log, &event.host, number)? {
            // A duplicate.
            Some(known) if known == *event => {}
            Some(_) => {
                let host = event.host.clone();
                return Err(ApplyError::Rejected(ClocksError::OtherEvent {
                    host,
                    number,
                }));
            }
            None => new += events::insert(change, log, number, event)? as u64,
        }
    }
    Ok(Outcome::Recorded(new))
}

fn check_event(event: &Event) -> Result<(), ClocksError> {
    let Event { host, clock, text } = event;
    check_name("host", host)?;
    if host.contains(char::is_whitespace) {
        return Err(invalid("host", "must not contain whitespace"));
    }
    if clock.get(host) == 0 {
        let reason = format!("must have an entry above 0 for `{host}`, the number of this event");
        return Err(invalid("clock", reason));
    }
    let sum = clock
        .iter()
        .try_fold(0_u64, |sum, (_, n)| sum.checked_add(n));
    if clock.iter().count() > MAX_HOSTS || sum.is_none_or(|sum| sum > i64::MAX as u64) {
        let reason = format!("must have at most {MAX_HOSTS} entries, with a sum below 2^63");
        return Err(invalid("clock", reason));
    }
    if text.len() > MAX_TEXT_BYTES || text.contains(['\n', '\r']) {
        let reason = format!("must be one line of at most {MAX_TEXT_BYTES} bytes");
        return Err(invalid("text", reason));
    }
    Ok(())
}
