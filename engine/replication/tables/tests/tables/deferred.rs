//! A command that panics stops its service, and is applied by a later program.

use crate::{
    Tally,
    log::{Call, Caller, NOW, Reply, add, apply, command, done, entry, words},
    run,
};
use holdfast_host::{Disk, Host, Owner, Supervisor};
use holdfast_replica::{DiskCommand, DiskMachine};
use holdfast_tables::{
    ApplyError, Change, Migration, Schema, Services, TableService, Tables, TablesOptions,
};

/// Appends numbers to a list. With the bug, it panics after appending 13.
struct List {
    has_bug: bool,
}

impl TableService for List {
    type Command = u32;
    type Outcome = u64;
    type Rejection = ();

    const SCHEMA: Schema = Schema {
        name: "list",
        migrations: &[Migration {
            number: 1,
            name: "list",
            sql: "CREATE TABLE list (id INTEGER PRIMARY KEY, number INTEGER NOT NULL, time INTEGER NOT NULL) STRICT;",
        }],
    };

    fn apply(&self, change: &mut Change<'_>, number: u32) -> Result<u64, ApplyError<()>> {
        let values = (number, change.time().as_nanos().cast_signed());
        let id = change.insert("INSERT INTO list (number, time) VALUES (?1, ?2)", values)?;
        assert!(!self.has_bug || number != 13, "unlucky number");
        Ok(id.cast_unsigned())
    }
}

fn append(index: u64, number: u32, key: &str) -> DiskCommand {
    let call = Call::Service {
        service: "list",
        caller: Some(Caller {
            actor: "tests",
            operation: "append",
            idempotency: Some((key, 0)),
        }),
        command: postcard::to_vec(&number).expect("it encodes"),
    };
    entry(index, &call)
}

fn log() -> [DiskCommand; 7] {
    [
        append(1, 1, "a"),
        append(2, 13, "b"),
        command(3, &add("word"), None),
        append(4, 2, "c"),
        append(5, 1, "a"),
        append(6, 2, "c"),
        command(7, &add("word"), None),
    ]
}

/// Opens the tables as a newly started node would. Returns that node's host too.
fn open(disk: &mut dyn Disk, host: &Host, path: &str, services: Services) -> (Tables, Host) {
    let host = Supervisor::attach(host, |_| Owner::Process);
    let options = TablesOptions {
        path: path.into(),
        cache_kib: 1024,
        witness: None,
    };
    let services = services.with(Tally).supervised_by(host.supervisor());
    let tables = Tables::open(disk, NOW, services, options, host.rng("tables"));
    (tables.expect("it opens"), host)
}

fn buggy() -> Services {
    Services::new().with(List { has_bug: true })
}

fn fixed() -> Services {
    Services::new().with(List { has_bug: false })
}

fn on_disk(test: fn(&mut dyn Disk, &Host)) {
    run(move |host| {
        Box::pin(async move {
            let own = host.clone();
            host.blocking(move |disk| test(disk, &own)).await;
        })
    });
}

#[test]
fn a_fixed_program_reaches_the_state_of_a_replica_that_never_panicked() {
    on_disk(|disk, host| {
        let (mut healthy, _) = open(disk, host, "healthy.db", fixed());
        apply(&mut healthy, disk, &log());
        let expected = healthy.content_hash(disk, NOW).expect("a hash");

        let (mut tables, node) = open(disk, host, "a.db", buggy());
        let replies = apply(&mut tables, disk, &log());
        let replayed = Reply::Replayed(postcard::to_vec(&1_u64).expect("it encodes"));
        use Reply::Deferred;
        assert_eq!(
            replies,
            [
                done(1),
                Deferred,
                done(1),
                Deferred,
                replayed,
                Deferred,
                done(2)
            ]
        );
        let stopped = node.supervisor().expect("attached").stopped();
        assert_eq!(stopped.len(), 1);
        assert_eq!(
            stopped["list"],
            "entry 2 of `list` panicked: unlucky number"
        );
        Box::new(tables).close(disk, NOW).expect("it closes");

        // A restart stops the service again, and nothing else.
        let (mut tables, node) = open(disk, host, "a.db", buggy());
        assert!(node.is_stopped("list") && !node.is_stopped("tally"));
        assert_eq!(words(&mut tables, disk), [("word".to_owned(), 2)]);
        Box::new(tables).close(disk, NOW).expect("it closes");

        let (mut tables, node) = open(disk, host, "a.db", fixed());
        assert!(!node.is_stopped("list"));
        assert_eq!(tables.content_hash(disk, NOW).expect("a hash"), expected);
    });
}

#[test]
fn coupled_services_stop_together() {
    on_disk(|disk, host| {
        let (mut tables, node) = open(disk, host, "a.db", buggy().coupled(&["list", "tally"]));
        apply(&mut tables, disk, &log());
        assert!(node.is_stopped("tally"));
        assert_eq!(words(&mut tables, disk), []);
    });
}

#[test]
fn a_commit_notifies_only_its_services_and_those_coupled_with_them() {
    on_disk(|disk, host| {
        for (path, services, expected) in [
            ("apart.db", fixed(), [1, 2]),
            ("coupled.db", fixed().coupled(&["list", "tally"]), [2, 2]),
        ] {
            let (mut tables, _) = open(disk, host, path, services);
            let watches = ["list", "tally"].map(|name| tables.watches().get(name).unwrap());
            // The last command is a replay, which changes nothing.
            for entry in [
                append(1, 1, "a"),
                command(2, &add("word"), None),
                append(3, 1, "a"),
            ] {
                apply(&mut tables, disk, &[entry]);
            }
            assert_eq!(watches.map(|watch| *watch.borrow()), expected);
        }
    });
}

#[test]
fn a_partial_build_rejects_the_commands_and_tables_of_a_missing_service() {
    on_disk(|disk, host| {
        let (mut partial, _) = open(disk, host, "a.db", Services::new().partial());
        apply(&mut partial, disk, &[command(1, &add("word"), None)]);
        let error = partial.apply(disk, NOW, &[append(2, 1, "a")]);
        let error = error.expect_err("it must not skip the command").to_string();
        assert!(
            error.contains("service `list`, which this build lacks"),
            "{error}"
        );
        Box::new(partial).close(disk, NOW).expect("it closes");

        // A complete build continues with the rejected command.
        let (mut complete, _) = open(disk, host, "a.db", fixed());
        assert_eq!(complete.applied(), 1);
        assert_eq!(apply(&mut complete, disk, &[append(2, 1, "a")]), [done(1)]);
        Box::new(complete).close(disk, NOW).expect("it closes");

        let options = TablesOptions {
            path: "a.db".into(),
            cache_kib: 1024,
            witness: None,
        };
        let services = Services::new().with(Tally).partial();
        let opened = Tables::open(disk, NOW, services, options, host.rng("tables"));
        let error = opened
            .err()
            .expect("the tables of `list` are there")
            .to_string();
        assert!(
            error.contains("service `list`, which this build lacks"),
            "{error}"
        );
    });
}
