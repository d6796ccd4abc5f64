//! Removes the rows of deleted jobs, which are no longer visible, in batches so that no command takes long.

use crate::packed;
use holdfast_tables::{Change, Reader, SqlError, params};

/// The maximum work per command, measured in link rows; see [`Deletion::weight`].
const SWEEP_ROWS: usize = 1_000;

/// A statement that removes rows of a job.
struct Deletion {
    /// The SQL, whose parameters are the job and the row limit.
    sql: &'static str,
    /// The cost of a row relative to a link row. Targets store anchor names, which take many database pages for large
    /// documents.
    weight: usize,
}

const DELETIONS: [Deletion; 5] = [
    Deletion {
        sql: "DELETE FROM links_links WHERE id IN
            (SELECT id FROM links_links WHERE job = ?1 ORDER BY id LIMIT ?2)",
        weight: 1,
    },
    Deletion {
        sql: "DELETE FROM links_targets WHERE id IN
            (SELECT id FROM links_targets WHERE job = ?1 ORDER BY key LIMIT ?2)",
        weight: 4,
    },
    Deletion {
        sql: "DELETE FROM links_hosts WHERE job = ?1 AND host IN
            (SELECT host FROM links_hosts WHERE job = ?1 ORDER BY host LIMIT ?2)",
        weight: 1,
    },
    Deletion {
        sql: "DELETE FROM links_calendars WHERE job = ?1 AND prefix IN
            (SELECT prefix FROM links_calendars WHERE job = ?1 ORDER BY prefix LIMIT ?2)",
        weight: 1,
    },
    Deletion {
        sql: "DELETE FROM links_verdicts WHERE job = ?1 AND verdict IN
            (SELECT verdict FROM links_verdicts WHERE job = ?1 ORDER BY verdict LIMIT ?2)",
        weight: 1,
    },
];

/// The deletions from the tables of [`packed`] links.
const PACKED_DELETIONS: [Deletion; 2] = [
    Deletion {
        sql: "DELETE FROM links_packed WHERE last IN
            (SELECT last FROM links_packed WHERE job = ?1 ORDER BY last LIMIT ?2)",
        weight: 4,
    },
    Deletion {
        sql: "DELETE FROM links_waiting WHERE job = ?1 AND (target, first) IN
            (SELECT target, first FROM links_waiting WHERE job = ?1 ORDER BY target, first LIMIT ?2)",
        weight: 1,
    },
];

/// Whether any rows of deleted jobs remain.
pub fn is_due(reader: Reader<'_>) -> Result<bool, SqlError> {
    reader.one("SELECT EXISTS (SELECT 1 FROM links_deleted)", [], |row| {
        row.get(0)
    })
}

/// Removes one batch of rows. Returns whether none remain.
pub fn sweep(change: &Change<'_>) -> Result<bool, SqlError> {
    let is_packed = packed::is_enabled(**change)?;
    let mut left = SWEEP_ROWS;
    loop {
        let job: Option<i64> = change.first(
            "SELECT job FROM links_deleted ORDER BY job LIMIT 1",
            [],
            |row| row.get(0),
        )?;
        let Some(job) = job else { return Ok(true) };
        for deletion in DELETIONS
            .iter()
            .chain(PACKED_DELETIONS.iter().filter(|_| is_packed))
        {
            let limit = left / deletion.weight;
            let removed = change.execute(deletion.sql, params![job, limit as i64])?;
            if removed == limit {
                return Ok(false);
            }
            left -= removed * deletion.weight;
        }
        change.execute("DELETE FROM links_deleted WHERE job = ?1", [job])?;
        // Charge for each job, so that the work is also bounded for many small jobs.
        left -= 1;
        if left == 0 {
            return Ok(!is_due(**change)?);
        }
    }
}
