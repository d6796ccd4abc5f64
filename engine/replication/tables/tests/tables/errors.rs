//! A local SQL error is never part of a command's result.

use crate::{
    log::{Call, NOW, apply, done, entry},
    run,
};
use holdfast_host::{
    BoxFuture, Disk, Host, Injection, Job, Moment, Probe, TaskHandle, Tasks, contained,
};
use holdfast_replica::{DiskCommand, DiskMachine};
use holdfast_tables::{
    ApplyError, Change, Migration, Schema, Services, TableService, Tables, TablesOptions,
};
use std::sync::Arc;

/// Appends two blobs of a given size to a table of at most 64 pages, and returns the number of rows.
struct Blobs {
    ignores_errors: bool,
}

impl TableService for Blobs {
    type Command = u32;
    type Outcome = u64;
    type Rejection = ();

    const SCHEMA: Schema = Schema {
        name: "blobs",
        migrations: &[Migration {
            number: 1,
            name: "blobs",
            sql: "CREATE TABLE blobs (bytes BLOB NOT NULL) STRICT;",
        }],
    };

    fn apply(&self, change: &mut Change<'_>, bytes: u32) -> Result<u64, ApplyError<()>> {
        change.one("PRAGMA max_page_count = 64", [], |_| Ok(()))?;
        let rows = change.insert("INSERT INTO blobs VALUES (zeroblob(1))", [])?;
        match change.insert("INSERT INTO blobs VALUES (zeroblob(?1))", [bytes]) {
            Err(_) if self.ignores_errors => Ok(rows.cast_unsigned()),
            rows => Ok(rows?.cast_unsigned()),
        }
    }
}

/// Fails the first three statements of each command, one in each attempt.
struct FailingTasks(Arc<dyn Tasks>);

impl Tasks for FailingTasks {
    fn spawn(&self, name: &'static str, future: BoxFuture<'static, ()>) -> TaskHandle {
        self.0.spawn(name, future)
    }

    fn blocking(&self, job: Job) -> BoxFuture<'static, ()> {
        self.0.blocking(job)
    }

    fn probe(&self) -> Option<&dyn Probe> {
        Some(self)
    }
}

impl Probe for FailingTasks {
    fn reach(&self, _: &'static str) -> Injection {
        Injection::None
    }

    fn served(&self, _: &'static str, _: u16) {}

    fn called(&self, _: Moment, _: &dyn Fn() -> String) {}

    fn data_version(&self) -> Option<u32> {
        None
    }

    fn fails_statement(&self, _: &'static str, position: u32, attempt: u32) -> bool {
        position == attempt && attempt < 3
    }
}

fn append(index: u64, bytes: u32) -> DiskCommand {
    let call = Call::Service {
        service: "blobs",
        caller: None,
        command: postcard::to_vec(&bytes).unwrap(),
    };
    entry(index, &call)
}

fn with_tables(service: Blobs, adapt: fn(Host) -> Host, test: fn(&mut Tables, &mut dyn Disk)) {
    run(move |host| {
        Box::pin(async move {
            let services = Services::new()
                .with(service)
                .probed_by(&adapt(host.clone()));
            let options = TablesOptions {
                path: "a.db".into(),
                cache_kib: 1024,
                witness: None,
            };
            let rng = host.rng("tables");
            host.blocking(move |disk| {
                let mut tables = Tables::open(disk, NOW, services, options, rng).unwrap();
                test(&mut tables, disk);
            })
            .await;
        })
    });
}

fn failing(mut host: Host) -> Host {
    host.tasks = Arc::new(FailingTasks(host.tasks));
    host
}

#[test]
fn a_full_database_fails_the_batch_even_if_the_command_ignores_it() {
    let service = Blobs {
        ignores_errors: true,
    };
    with_tables(
        service,
        |host| host,
        |tables, disk| {
            assert_eq!(apply(tables, disk, &[append(1, 10)]), [done(2)]);

            let error = tables.apply(disk, NOW, &[append(2, 1 << 20)]).unwrap_err();
            assert!(error.0.contains("disk is full"), "{error}");
            assert_eq!(tables.applied(), 1);
        },
    );
}

#[test]
fn a_command_that_returns_injected_errors_takes_effect_once() {
    let service = Blobs {
        ignores_errors: false,
    };
    with_tables(service, failing, |tables, disk| {
        let replies = apply(tables, disk, &[append(1, 10), append(2, 10)]);
        assert_eq!(replies, [done(2), done(4)]);
    });
}

#[test]
fn a_command_that_ignores_an_injected_error_panics() {
    let service = Blobs {
        ignores_errors: true,
    };
    with_tables(service, failing, |tables, disk| {
        let panic = contained(|| tables.apply(disk, NOW, &[append(1, 10)])).unwrap_err();
        assert!(
            panic.contains("ignored the I/O error of `INSERT INTO blobs VALUES (zeroblob(?1))`")
        );
    });
}
