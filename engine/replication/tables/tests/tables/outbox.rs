//! What the outbox asks for is performed, once in effect, by a replica that leads.

use crate::{Command, Tally, open, run};
use holdfast_host::{BoxFuture, Host};
use holdfast_raft::{Config, Index, Membership};
use holdfast_replica::{
    Command as LogCommand, Consistency, CorruptSnapshot, Extras, ReplicaConfig, ReplicaHandle,
    Settings, StartError, StateMachine,
};
use holdfast_tables::{Effect, End, Performer, Pool, PoolSettings, TablesHandle};
use std::{
    collections::BTreeMap,
    io,
    path::PathBuf,
    sync::{Arc, Mutex},
    time::Duration,
};
use tokio::sync::watch;

/// A machine in memory that does nothing.
#[derive(Clone)]
pub(crate) struct Idle;

impl StateMachine for Idle {
    fn apply(&mut self, _: LogCommand<'_>) -> bytes::Bytes {
        bytes::Bytes::new()
    }

    fn digest(&self) -> u64 {
        0
    }

    fn write_snapshot(&self, _: &mut dyn io::Write) -> io::Result<()> {
        Ok(())
    }

    fn read_snapshot(&self, _: &mut dyn io::Read) -> Result<Self, CorruptSnapshot> {
        Ok(Idle)
    }
}

fn config() -> ReplicaConfig {
    let millis = 1_000_000;
    ReplicaConfig {
        cluster: 1,
        listen: "127.0.0.1:0".parse().expect("an address"),
        peers: BTreeMap::from([(1, "127.0.0.1:0".to_owned())]),
        directory: PathBuf::from("replica"),
        segment_bytes: 1 << 20,
        snapshot_chunk_bytes: 64 << 10,
        settings: Settings {
            raft: Config {
                id: 1,
                membership: Membership {
                    voters: vec![1],
                    learners: Vec::new(),
                },
                election_timeout: 100 * millis,
                heartbeat_interval: 20 * millis,
                max_inflight_messages: 16,
                max_inflight_bytes: 1 << 20,
                max_append_bytes: 1 << 20,
                max_uncommitted_bytes: 1 << 20,
                max_apply_bytes: 1 << 20,
                max_pending_reads: 100,
                pre_vote: true,
                check_quorum: true,
                lease_reads: false,
                max_clock_drift_ppm: 0,
            },
            max_command_bytes: 1 << 20,
            max_pending: 1000,
            request_timeout: 5_000 * millis,
            snapshot_entries: 16,
            snapshot_bytes: 1 << 20,
            keep_entries: 4,
            hold_bytes: 1 << 20,
            snapshot_retry: 100 * millis,
            snapshot_window: 1 << 20,
        },
    }
}

pub(crate) async fn start(host: &Host) -> (ReplicaHandle<Idle>, TablesHandle) {
    let (replica, changed) = try_start(host).await;
    let replica = replica.expect("it starts");
    let tables = TablesHandle::new(replica.disk(), changed);
    let mut standing = tables.standing();
    let leads = standing.wait_for(|standing| standing.leads).await;
    leads.expect("it runs");
    (replica, tables)
}

async fn try_start(
    host: &Host,
) -> (
    Result<ReplicaHandle<Idle>, StartError>,
    watch::Receiver<Index>,
) {
    let world = host.clone();
    let tables = host
        .blocking(move |disk| open(disk, &world, "tables.db"))
        .await;
    let changed = tables.changed();
    let extras = Extras {
        disk_machine: Some(Box::new(tables)),
        observer: None,
        ..Extras::default()
    };
    let replica = ReplicaHandle::start_with(host.clone(), config(), Idle, extras).await;
    (replica, changed)
}

/// Says words; some only at the third attempt, some never.
struct FlakyPerformer {
    attempts: Mutex<BTreeMap<String, u32>>,
}

impl Performer for FlakyPerformer {
    fn service(&self) -> &'static str {
        "tally"
    }

    fn perform(&self, effect: Effect) -> BoxFuture<'static, End> {
        let word: String = postcard::from_bytes(&effect.payload).expect("as enqueued");
        *self
            .attempts
            .lock()
            .expect("nobody panics")
            .entry(word.clone())
            .or_default() += 1;
        Box::pin(async move {
            let retry = End::Retry {
                after: Duration::from_millis(1),
                reason: "not yet".into(),
            };
            match word.as_str() {
                "slow" if effect.attempts < 2 => retry,
                "never" => retry,
                "impossible" => End::Dead {
                    reason: "no such word".into(),
                },
                "panic" if effect.attempts == 0 => panic!("planted"),
                _ => End::Done(word.into_bytes().into()),
            }
        })
    }
}

fn settings() -> PoolSettings {
    PoolSettings {
        in_flight: 8,
        per_lane: 2,
        lease: Duration::from_millis(300),
        ..PoolSettings::default()
    }
}

async fn settled(host: &Host, tables: &TablesHandle) {
    for _ in 0..1_000 {
        let left = tables.read(Consistency::Linearizable, |reader| {
            reader.one("SELECT count(*) FROM outbox", [], |row| {
                row.get::<_, i64>(0)
            })
        });
        if left.await.expect("it reads") == 0 {
            return;
        }
        host.sleep(Duration::from_millis(10)).await;
    }
    panic!("the outbox is never empty");
}

#[test]
fn effects_complete_effectively_once_or_become_dead_letters() {
    run(|host| {
        Box::pin(async move {
            let (replica, tables) = start(&host).await;
            let performer = Arc::new(FlakyPerformer {
                attempts: Mutex::default(),
            });
            let pool = Pool::start(&host, tables.clone(), performer.clone(), settings());
            let mut words: Vec<(String, String)> = (0..300)
                .map(|number| (format!("lane{}", number % 5), format!("w{number}")))
                .collect();
            for odd in ["slow", "never", "impossible"] {
                words.push(("odd".into(), odd.into()));
            }
            let output = tables.propose::<Tally>(None, &Command::Say(words)).await;
            assert_eq!(output.expect("it is proposed").outcome, Ok(303));
            settled(&host, &tables).await;
            let (output, attempts, dead_letters) = tables
                .read(Consistency::Linearizable, |reader| {
                    let output: i64 = reader.one("SELECT count(*) FROM said", [], |r| r.get(0))?;
                    let attempts: i64 =
                        reader.one("SELECT attempts FROM said WHERE word = 'slow'", [], |r| {
                            r.get(0)
                        })?;
                    let dead_letters: Vec<(String, String)> = reader.all(
                        "SELECT word, reason FROM undelivered ORDER BY word",
                        [],
                        |r| Ok((r.get(0)?, r.get(1)?)),
                    )?;
                    Ok((output, attempts, dead_letters))
                })
                .await
                .expect("it reads");
            assert_eq!((output, attempts), (301, 2));
            let owned = |word: &str, reason: &str| (word.to_owned(), reason.to_owned());
            let expected = [
                owned("impossible", "no such word"),
                owned("never", "not yet"),
            ];
            assert_eq!(dead_letters, expected);
            let tried = performer.attempts.lock().expect("nobody panics").clone();
            assert_eq!(tried["never"], holdfast_tables::MAX_ATTEMPTS);
            assert_eq!(tried["w0"], 1, "nothing disturbed it");
            drop(pool);
            replica.shutdown().await;
        })
    });
}

#[test]
fn outbox_resumes_after_restart_and_missing_tables_are_reported() {
    run(|host| {
        Box::pin(async move {
            let (replica, tables) = start(&host).await;
            for number in 0..40 {
                let words = vec![("lane".to_owned(), format!("w{number}"))];
                let output = tables.propose::<Tally>(None, &Command::Say(words)).await;
                output
                    .expect("it is proposed")
                    .outcome
                    .expect("not refused");
            }
            let status = replica.status().await.expect("it runs");
            assert!(status.snapshot_index >= 16, "{status:?}");
            replica.shutdown().await;
            let (replica, tables) = start(&host).await;
            let performer = Arc::new(FlakyPerformer {
                attempts: Mutex::default(),
            });
            let pool = Pool::start(&host, tables.clone(), performer.clone(), settings());
            settled(&host, &tables).await;
            let output = tables.read(Consistency::Linearizable, |reader| {
                reader.one("SELECT count(DISTINCT word) FROM said", [], |row| {
                    row.get::<_, i64>(0)
                })
            });
            assert_eq!(output.await.expect("it reads"), 40_i64);
            drop(pool);
            replica.shutdown().await;
            // The log has been cut since: without the database nothing here could bring the first words back.
            host.blocking(|disk| {
                let names = disk.list(std::path::Path::new("")).expect("a list");
                for name in names.iter().filter(|name| name.starts_with("tables.db")) {
                    disk.remove(std::path::Path::new(name)).expect("removed");
                }
            })
            .await;
            let (rejected, _) = try_start(&host).await;
            let rejected = rejected.map(drop).expect_err("the tables are lost");
            assert!(
                rejected.to_string().contains("missing or older"),
                "{rejected}"
            );
        })
    });
}
