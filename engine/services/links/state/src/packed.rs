//! Stores working links without a row each.
//!
//! Nearly all links work, and only a full report reads those. They are packed into a few rows per page, and take their
//! verdict from their target. Any other link has an indexed row in `links_links`, which filters and comparisons read. A
//! link to a pending target is packed, and gets a row if it turns out not to be alive.

use crate::link::StoredLink;
use holdfast_tables::{
    ApplyError, Change, Migration, Reader, Schema, SqlError, TableService, params,
};
use serde::{Deserialize, Serialize};

/// The data version from which links are packed.
const PACKED_SINCE: u32 = 31;
/// The maximum number of links per row. Giving one link a row of its own decodes them all.
const LINKS_PER_ROW: usize = 64;
/// The size at which a target starts another row of waiting links, because an append rewrites the row.
const WAITING_ROW_BYTES: i64 = 400;

/// The owner of the tables of packed links, which has no commands. Older versions would reject a database with a newer
/// migration of `links`.
#[derive(Clone, Copy, Debug)]
pub struct PackedLinks;

impl TableService for PackedLinks {
    type Command = ();
    type Outcome = ();
    type Rejection = ();

    const SINCE: u32 = PACKED_SINCE;
    const SCHEMA: Schema = Schema {
        name: "links-packed",
        migrations: &[Migration {
            number: 1,
            name: "packed",
            sql: include_str!("schema/001-packed.sql"),
        }],
    };

    fn apply(&self, _: &mut Change<'_>, (): ()) -> Result<(), ApplyError<()>> {
        Ok(())
    }
}

/// Returns whether links are packed. The log records the data version, so every replica switches at the same command. A
/// program that has only the service `links` never does.
pub(crate) fn is_enabled(reader: Reader<'_>) -> Result<bool, SqlError> {
    reader.one(
        "SELECT user_version >= ?1 AND EXISTS (SELECT 1 FROM migrations WHERE owner = ?2)
         FROM pragma_user_version",
        params![PACKED_SINCE, PackedLinks::SCHEMA.name],
        |row| row.get(0),
    )
}

/// Returns the highest id of a packed link, or 0.
pub(crate) fn last_id(reader: Reader<'_>) -> Result<i64, SqlError> {
    let sql = "SELECT coalesce(max(last), 0) FROM links_packed";
    reader.one(sql, [], |row| row.get(0))
}

/// Stores links of the page `source`, given in id order.
pub(crate) fn insert(
    change: &Change<'_>,
    job: i64,
    source: i64,
    links: &[StoredLink<'_>],
) -> Result<(), SqlError> {
    for chunk in links.chunks(LINKS_PER_ROW) {
        let last = chunk.last().expect("a chunk is not empty").id;
        change.execute(
            "INSERT INTO links_packed (last, job, source, links) VALUES (?1, ?2, ?3, ?4)",
            params![last, job, source, encode(&chunk)],
        )?;
    }
    Ok(())
}

/// A row of packed links.
pub(crate) struct PackedRow {
    /// The id of the last link.
    pub last: i64,
    /// The target that is the page.
    pub source: i64,
    bytes: Vec<u8>,
}

impl PackedRow {
    /// Returns the job's first row with an id of at least `from`.
    pub fn first(reader: Reader<'_>, job: i64, from: i64) -> Result<Option<PackedRow>, SqlError> {
        reader.first(
            "SELECT last, source, links FROM links_packed WHERE job = ?1 AND last >= ?2 ORDER BY last LIMIT 1",
            [job, from],
            |row| {
                Ok(PackedRow {
                    last: row.get(0)?,
                    source: row.get(1)?,
                    bytes: row.get(2)?,
                })
            },
        )
    }

    /// Returns the row that has the packed link `id`.
    pub fn containing(reader: Reader<'_>, job: i64, id: i64) -> Result<PackedRow, SqlError> {
        Ok(PackedRow::first(reader, job, id)?.expect("a waiting link is packed"))
    }

    pub fn links(&self) -> Vec<StoredLink<'_>> {
        postcard::from_bytes(&self.bytes).expect("packed links decode")
    }

    /// Returns the link `id`, which must be in this row.
    pub fn link(&self, id: i64) -> StoredLink<'_> {
        let link = self.links().into_iter().find(|link| link.id == id);
        link.expect("the row has the link")
    }
}

/// A packed link whose target has no verdict yet.
#[derive(Serialize, Deserialize)]
pub(crate) struct Waiting {
    pub id: i64,
    pub fragment: Option<String>,
}

impl Waiting {
    /// Appends the link to those that wait for `target`.
    pub fn insert(&self, change: &Change<'_>, job: i64, target: i64) -> Result<(), SqlError> {
        let bytes = encode(self);
        let appended = change.execute(
            "UPDATE links_waiting SET links = CAST(links || ?3 AS BLOB)
             WHERE job = ?1 AND target = ?2 AND length(links) < ?4
                AND first = (SELECT max(first) FROM links_waiting WHERE job = ?1 AND target = ?2)",
            params![job, target, bytes, WAITING_ROW_BYTES],
        )?;
        if appended == 0 {
            change.execute(
                "INSERT INTO links_waiting (job, target, first, links) VALUES (?1, ?2, ?3, ?4)",
                params![job, target, self.id, bytes],
            )?;
        }
        Ok(())
    }

    /// Returns the id of the first link that waits for `target`.
    pub fn first(reader: Reader<'_>, job: i64, target: i64) -> Result<Option<i64>, SqlError> {
        let sql = "SELECT min(first) FROM links_waiting WHERE job = ?1 AND target = ?2";
        reader.one(sql, [job, target], |row| row.get(0))
    }

    /// Removes and returns the links that wait for `target`, in id order.
    pub fn take(change: &Change<'_>, job: i64, target: i64) -> Result<Vec<Waiting>, SqlError> {
        let rows: Vec<Vec<u8>> = change.all(
            "SELECT links FROM links_waiting WHERE job = ?1 AND target = ?2 ORDER BY first",
            [job, target],
            |row| row.get(0),
        )?;
        let sql = "DELETE FROM links_waiting WHERE job = ?1 AND target = ?2";
        change.execute(sql, [job, target])?;

        let bytes = rows.concat();
        let mut rest = &bytes[..];
        let mut links = Vec::new();
        while !rest.is_empty() {
            let (link, after) = postcard::take_from_bytes(rest).expect("waiting links decode");
            links.push(link);
            rest = after;
        }
        Ok(links)
    }
}

fn encode(value: &impl Serialize) -> Vec<u8> {
    postcard::to_vec(value).expect("plain data encodes")
}
