//! Tables without and with a replica around them, on the operating system's files.

mod batch;
mod deferred;
mod errors;
mod log;
mod outbox;
mod upgrade;

use holdfast_host::{BoxFuture, Disk, Host, tokio_host};
use holdfast_tables::{
    ApplyError, Change, Effect, Migration, Schema, Services, SqlError, TableService, Tables,
    TablesOptions, params,
};
use rand_chacha::{ChaCha8Rng, rand_core::SeedableRng};
use serde::{Deserialize, Serialize};
use std::{path::PathBuf, time::Duration};
use tokio::runtime::Builder;

/// Counts words, and has some of them said outside.
pub(crate) struct Tally;

#[derive(Debug, Serialize, Deserialize)]
pub(crate) enum Command {
    /// One more of a word.
    Add(String),
    /// Adds a word, then thinks better of it.
    AddAndReject(String),
    /// Breaks a constraint.
    Break,
    /// Has words said outside, each in its lane.
    Say(Vec<(String, String)>),
    /// Records that the tables need this data version.
    RequireVersion(u32),
}

#[derive(Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct TooMany(pub(crate) u32);

impl TableService for Tally {
    type Command = Command;
    type Outcome = u64;
    type Rejection = TooMany;

    const SINCE: u32 = 4;
    const SCHEMA: Schema = Schema {
        name: "tally",
        migrations: &[Migration {
            number: 1,
            name: "words",
            sql: "CREATE TABLE words (word TEXT PRIMARY KEY, seen INTEGER NOT NULL CHECK (seen > 0)) STRICT;
                  CREATE TABLE said (id INTEGER PRIMARY KEY, word TEXT NOT NULL, attempts INTEGER NOT NULL) STRICT;
                  CREATE TABLE undelivered (id INTEGER PRIMARY KEY, word TEXT NOT NULL, reason TEXT NOT NULL) STRICT;",
        }],
    };

    fn apply(&self, change: &mut Change<'_>, command: Command) -> Result<u64, ApplyError<TooMany>> {
        match command {
            Command::Add(word) => {
                change.concerns(word.clone());
                change.execute(
                    "INSERT INTO words (word, seen) VALUES (?1, 1)
                     ON CONFLICT (word) DO UPDATE SET seen = seen + 1",
                    [&word],
                )?;
                let seen: i64 =
                    change.one("SELECT seen FROM words WHERE word = ?1", [&word], |row| {
                        row.get(0)
                    })?;
                Ok(seen.cast_unsigned())
            }
            Command::AddAndReject(word) => {
                self.apply(change, Command::Add(word))?;
                Err(ApplyError::Rejected(TooMany(3)))
            }
            Command::Break => {
                change.execute("INSERT INTO words (word, seen) VALUES ('x', 1)", [])?;
                change.execute("INSERT INTO words (word, seen) VALUES ('y', 0)", [])?;
                Ok(0)
            }
            Command::Say(words) => {
                for (lane, word) in &words {
                    change.enqueue(lane, word, Duration::ZERO)?;
                }
                Ok(words.len() as u64)
            }
            Command::RequireVersion(version) => {
                change.require_version(version)?;
                Ok(0)
            }
        }
    }

    fn on_effect_done(
        &self,
        change: &mut Change<'_>,
        effect: Effect,
        result: &[u8],
    ) -> Result<(), SqlError> {
        let word = String::from_utf8_lossy(result).into_owned();
        change.execute(
            "INSERT INTO said (id, word, attempts) VALUES (?1, ?2, ?3)",
            params![effect.id, word, effect.attempts],
        )?;
        Ok(())
    }

    fn on_dead_letter(
        &self,
        change: &mut Change<'_>,
        effect: Effect,
        reason: &str,
    ) -> Result<(), SqlError> {
        let word: String = postcard::from_bytes(&effect.payload).expect("as enqueued");
        change.execute(
            "INSERT INTO undelivered (id, word, reason) VALUES (?1, ?2, ?3)",
            params![effect.id, word, reason],
        )?;
        Ok(())
    }
}

pub(crate) fn open(disk: &mut dyn Disk, host: &Host, path: &str) -> Tables {
    let options = TablesOptions {
        path: PathBuf::from(path),
        cache_kib: 1024,
        witness: None,
    };
    let rng = ChaCha8Rng::seed_from_u64(7);
    let services = Services::new().with(Tally);
    Tables::open(disk, host.unix_time(), services, options, rng).expect("it opens")
}

/// Runs a test in a directory of its own.
pub(crate) fn run(test: impl FnOnce(Host) -> BoxFuture<'static, ()>) {
    let runtime = Builder::new_current_thread()
        .enable_all()
        .build()
        .expect("a runtime");
    let directory = tempfile::tempdir().expect("a folder");
    let host = tokio_host::host(directory.path().to_owned(), runtime.handle().clone());
    runtime.block_on(test(host));
}
