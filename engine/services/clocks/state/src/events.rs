//! Queries on the event table.

use crate::Event;
use holdfast_tables::{Change, Reader, Row, SqlError, params};
use serde::{Deserialize, Serialize};

/// The maximum number of events per page.
pub const MAX_PAGE: usize = 1000;

/// An event's position in its log. Causes sort before their effects.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct LogPosition {
    height: u64,
    host: String,
    number: u64,
}

impl LogPosition {
    /// Returns the position of an event.
    pub fn of(event: &Event) -> LogPosition {
        LogPosition {
            height: event.clock.iter().map(|(_, number)| number).sum(),
            host: event.host.clone(),
            number: event.clock.get(&event.host),
        }
    }
}

fn event(row: &Row<'_>) -> Result<Event, SqlError> {
    let clock: Vec<u8> = row.get(1)?;
    Ok(Event {
        host: row.get(0)?,
        clock: postcard::from_bytes(&clock).expect("written as a clock"),
        text: row.get(2)?,
    })
}

/// Adds a new event.
pub fn insert(
    change: &Change<'_>,
    log: &str,
    number: u64,
    event: &Event,
) -> Result<usize, SqlError> {
    change.execute(
        "INSERT INTO clock_events (log, host, number, height, clock, text) VALUES (?1, ?2, ?3, ?4, ?5, ?6)",
        params![
            log,
            event.host,
            number.cast_signed(),
            LogPosition::of(event).height.cast_signed(),
            postcard::to_vec(&event.clock).expect("a clock encodes"),
            event.text
        ],
    )
}

/// Reads one event.
pub fn find(
    reader: Reader<'_>,
    log: &str,
    host: &str,
    number: u64,
) -> Result<Option<Event>, SqlError> {
    reader.first(
        "SELECT host, clock, text FROM clock_events WHERE log = ?1 AND host = ?2 AND number = ?3",
        params![log, host, number.cast_signed()],
        event,
    )
}

/// Lists events in causal order.
pub fn list(
    reader: Reader<'_>,
    log: &str,
    after: Option<LogPosition>,
    limit: usize,
) -> Result<Vec<Event>, SqlError> {
    let after = after.unwrap_or(LogPosition {
        height: 0,
        host: String::new(),
        number: 0,
    });
    reader.all(
        "SELECT host, clock, text FROM clock_events
         WHERE log = ?1 AND (height, host, number) > (?2, ?3, ?4) ORDER BY height, host, number LIMIT ?5",
        params![
            log,
            after.height.cast_signed(),
            after.host,
            after.number.cast_signed(),
            limit as i64
        ],
        event,
    )
}
