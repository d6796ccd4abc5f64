//! The stored counts of evaluations, and the libraries that fetch each set.

use holdfast_tables::{
    ApplyError, Change, Migration, Reader, Schema, SqlError, TableService, params,
};
use serde::{Deserialize, Serialize};
use std::time::Duration;

/// The time after which the counts of a variant that is no longer evaluated are deleted.
const RETENTION: Duration = Duration::from_secs(400 * 86_400);

/// The numbers of evaluations of a variant.
#[derive(Clone, Copy, Debug, Default, Serialize, Deserialize)]
pub struct Counts {
    /// Evaluations of this flag alone, and those that an SDK reports.
    pub single: u64,
    /// Evaluations of all flags at once, which do not show that a program uses this one.
    pub bulk: u64,
}

impl Counts {
    /// One evaluation of this flag alone.
    pub const SINGLE: Counts = Counts { single: 1, bulk: 0 };
    /// One evaluation of all flags.
    pub const BULK: Counts = Counts { single: 0, bulk: 1 };
}

/// The usage tables.
pub struct UsageTables;

/// The usage of one set on one node since its last batch.
#[derive(Clone, Serialize, Deserialize)]
pub struct Batch {
    /// The flag set.
    pub set: String,
    /// The flag, the variant and the counts.
    pub counts: Vec<(String, String, Counts)>,
    /// The client libraries that have fetched the set.
    pub libraries: Vec<String>,
}

impl TableService for UsageTables {
    type Command = Batch;
    type Outcome = ();
    type Rejection = crate::holds::Never;

    const SINCE: u32 = 23;
    const SCHEMA: Schema = Schema {
        name: "flag-usage",
        migrations: &[Migration {
            number: 1,
            name: "usage",
            sql: include_str!("schema/usage-001.sql"),
        }],
    };

    fn apply(
        &self,
        change: &mut Change<'_>,
        batch: Batch,
    ) -> Result<(), ApplyError<Self::Rejection>> {
        let now = change.time().as_nanos().cast_signed();
        for (flag, variant, Counts { single, bulk }) in batch.counts {
            change.execute(
                "INSERT INTO flag_usage VALUES (?1, ?2, ?3, ?4, ?5, ?6, ?6, ?7)
                 ON CONFLICT DO UPDATE SET evaluations = min(evaluations, 1 << 61) + ?4,
                    bulk_evaluations = bulk_evaluations + ?5, updated_at = ?6, evaluated_at = coalesce(?7, evaluated_at)",
                params![batch.set, flag, variant, single.min(1 << 61).cast_signed(), bulk.cast_signed(), now, (single > 0).then_some(now)],
            )?;
        }
        for library in batch.libraries {
            change.execute(
                "INSERT INTO flag_libraries VALUES (?1, ?2, ?3, ?3) ON CONFLICT DO UPDATE SET fetched_at = ?3",
                params![batch.set, library, now],
            )?;
        }
        change.execute(
            "DELETE FROM flag_usage WHERE set_name = ?1 AND updated_at < ?2",
            params![batch.set, now - RETENTION.as_nanos() as i64],
        )?;
        Ok(())
    }
}

/// The stored usage of a variant. Times are nanoseconds since the epoch.
pub struct Stored {
    /// The flag's key.
    pub flag: String,
    /// The variant's name.
    pub variant: String,
    /// Its evaluations.
    pub counts: Counts,
    /// The time of the last batch that counted it.
    pub updated_at: u64,
    /// The time of the last single evaluation, if any.
    pub evaluated_at: Option<u64>,
}

/// Returns the usage of a set, sorted by flag and variant.
pub fn stored(reader: Reader<'_>, set: &str) -> Result<Vec<Stored>, SqlError> {
    let sql = "SELECT flag, variant, evaluations, bulk_evaluations, updated_at, evaluated_at FROM flag_usage
               WHERE set_name = ?1 ORDER BY flag, variant";
    reader.all(sql, params![set], |row| {
        let number = |column| row.get::<_, i64>(column).map(i64::cast_unsigned);
        Ok(Stored {
            flag: row.get(0)?,
            variant: row.get(1)?,
            counts: Counts {
                single: number(2)?,
                bulk: number(3)?,
            },
            updated_at: number(4)?,
            evaluated_at: row.get::<_, Option<i64>>(5)?.map(i64::cast_unsigned),
        })
    })
}

/// Returns the time of the first recorded use of a set.
pub fn counted_since(reader: Reader<'_>, set: &str) -> Result<Option<u64>, SqlError> {
    let sql = "SELECT min(first_at) FROM (SELECT first_at FROM flag_usage WHERE set_name = ?1
               UNION ALL SELECT first_at FROM flag_libraries WHERE set_name = ?1)";
    let first = reader.first(sql, params![set], |row| row.get::<_, Option<i64>>(0))?;
    Ok(first.flatten().map(i64::cast_unsigned))
}
