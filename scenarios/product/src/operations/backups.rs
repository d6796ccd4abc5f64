//! Writes to keys, tables and the ledger, takes concurrent backups, and checks the restored state.

use holdfast_api::ProblemKind;
use holdfast_client::{
    BackupQuery, Call, Client, ClientConfig, ClientError, Condition, Effect, wire::Consistency,
};
use holdfast_clocks::api::{Get, GetRequest, Put, PutRequest};
use holdfast_cluster::backup::Target;
use holdfast_harness::cluster::{CLIENT_PORT, PEER_PORT, endpoints};
use holdfast_host::{Disk, Host, write_durably};
use holdfast_node::{Node, backup::restore, config::EngineConfig};
use holdfast_sim::{
    disk::SimDisk,
    draw::{Domain, SeededRng},
    full::World,
};
use http::Method;
use serde_json::json;
use std::{net::SocketAddr, path::Path, time::Duration};

/// The timeout of one attempt.
const ATTEMPT: Duration = Duration::from_secs(2);
/// The maximum number of backups to restore.
const RESTORED: usize = 5;
/// The [`Domain::Workload`] RNG stream of the checker.
const CHECKER_STREAM: u64 = 1 << 38;
/// The [`Domain::Workload`] entity that selects the runs with a ledger.
const LEDGER: u64 = CHECKER_STREAM + 2;

#[derive(Clone, Copy, PartialEq, Eq)]
enum Kind {
    Key,
    Row,
    /// A ledger account. It is in another Raft group than keys and rows.
    Account,
}

/// A single write of a unique name.
pub(super) struct Write {
    name: String,
    kind: Kind,
    called: Duration,
    acknowledged: Option<Duration>,
}

/// A completed backup.
pub(super) struct CompletedBackup {
    bytes: Vec<u8>,
    called: Duration,
    /// Whether it was taken from local state, without contacting other members.
    is_stale: bool,
    /// Whether it is restored before the others: it was scheduled, or the attempt before it failed.
    has_priority: bool,
}

impl CompletedBackup {
    /// Describes a scheduled backup that began after `called`.
    pub fn scheduled(bytes: Vec<u8>, called: Duration) -> CompletedBackup {
        CompletedBackup {
            bytes,
            called,
            is_stale: false,
            has_priority: true,
        }
    }
}

/// Returns whether the run has a ledger.
pub(super) fn has_ledger(world: &World) -> bool {
    SeededRng::new(world.plan().seed, Domain::Workload, LEDGER).chance(0.5)
}

fn client(world: &World, host: &Host) -> Client {
    let mut config = ClientConfig::single_attempt(endpoints(world.plan().nodes));
    config.connect_timeout = ATTEMPT;
    config.attempt_timeout = ATTEMPT;
    Client::new(host, config)
}

/// Writes until the last fault ends. After each new name, also overwrites one fixed key.
pub(super) async fn write(world: World, host: Host, writer: u32) -> Vec<Write> {
    let client = client(&world, &host);
    let mut writes = Vec::new();
    let mut steps = world.steps(5..600);
    let kinds = &[Kind::Key, Kind::Row, Kind::Account][..2 + usize::from(has_ledger(&world))];
    while let Some(mut rng) = steps.next().await {
        let name = format!("{}{:06}", writer + 1, steps.number());
        let kind = *rng.pick(kinds);
        let called = world.now();
        let is_done = match kind {
            Kind::Key => {
                let put = client.put(name.as_bytes(), "there", Condition::None);
                put.await.is_ok()
            }
            Kind::Row => client.ask::<Put>(&row(&name)).await.is_ok(),
            Kind::Account => {
                let call = Call::new(Method::PUT, account(&name), Effect::Command);
                client.send(&call.json(&json!({"ledger": 1}))).await.is_ok()
            }
        };
        writes.push(Write {
            name,
            kind,
            called,
            acknowledged: is_done.then(|| world.now()),
        });
        let _ = client.put(b"often", "again", Condition::None).await;
    }
    writes
}

fn account(name: &str) -> String {
    format!("/v1/ledger/accounts/{name}")
}

fn row(name: &str) -> PutRequest {
    PutRequest {
        key: name.to_owned(),
        value: "there".to_owned(),
        is_base64: false,
        content_type: None,
        context: None,
    }
}

/// Takes backups from random nodes until the last fault ends.
pub(super) async fn take(world: World, host: Host) -> Vec<CompletedBackup> {
    let mut completed = Vec::new();
    let mut has_failed = false;
    let mut config = client(&world, &host).config().clone();
    let all = config.endpoints.clone();
    let mut steps = world.steps(200..3_000);
    while let Some(mut rng) = steps.next().await {
        config.endpoints = vec![rng.pick(&all).clone()];
        let client = Client::new(&host, config.clone());
        let called = world.now();
        // If a linearizable backup fails, fall back to a stale one.
        for consistency in [Consistency::Linearizable, Consistency::Stale] {
            let mut bytes = Vec::new();
            let is_stale = consistency == Consistency::Stale;
            let query = BackupQuery {
                blobs: false,
                consistency,
            };
            if let Ok(Ok(_)) = client.backup(query, &mut bytes).await {
                let has_priority = std::mem::take(&mut has_failed);
                completed.push(CompletedBackup {
                    bytes,
                    called,
                    is_stale,
                    has_priority,
                });
                if is_stale {
                    world.mark("stale-backup-taken");
                }
                break;
            }
            world.mark("backup-failed");
            has_failed = true;
        }
    }
    completed
}

/// Restores some of the backups on the checker's machine, and compares each with the writes.
pub(super) async fn check_backups(
    world: &World,
    host: &Host,
    writes: &[Write],
    mut completed: Vec<CompletedBackup>,
) {
    let mut rng = SeededRng::new(world.plan().seed, Domain::Workload, CHECKER_STREAM);
    let machine = world.number("judge").expect("this is it");
    let mut order: Vec<_> = completed
        .drain(..)
        .map(|backup| (!backup.has_priority, rng.range(0, 1 << 32), backup))
        .collect();
    order.sort_by_key(|(is_later, drawn, _)| (*is_later, *drawn));
    for (number, (.., backup)) in order.into_iter().take(RESTORED).enumerate() {
        let mut config = holdfast_node_harness::engine_config();
        config.node.data = format!("/restored-{number}").into();
        config.node.listen = SocketAddr::new(World::ip(machine), CLIENT_PORT + 2 * number as u16);
        config.node.peer_listen =
            SocketAddr::new(World::ip(machine), PEER_PORT + 2 * number as u16);
        config.node.insecure = true;
        config.node.id = 7;
        config.ledger.enabled = has_ledger(world);
        let target = Target {
            data_dir: config.node.data.clone(),
            node: config.node.id,
            cluster: None,
            skipped_revisions: 0,
            data_id: rng.range(1, u64::MAX),
        };
        let cut = rng.range(1, 200);
        let checked = match restore_through_cuts(
            world,
            host,
            machine,
            &backup,
            (&config, &target),
            cut,
        )
        .await
        {
            Ok(()) => check(world, host, config, &backup, writes).await,
            Err(reason) => Err(reason),
        };
        match checked {
            Ok(()) => world.mark("backup-restored"),
            Err(reason) => {
                return world.fail(
                    "recall",
                    format!(
                        "after a restore and a power cut, the backup requested at {:?}: {reason}",
                        backup.called
                    ),
                    None,
                );
            }
        }
    }
}

/// Restores a backup. Cuts the power after `cut` disk operations, and again when the restore finishes.
async fn restore_through_cuts(
    world: &World,
    host: &Host,
    machine: u32,
    backup: &CompletedBackup,
    (config, target): (&EngineConfig, &Target),
    cut: u64,
) -> Result<(), String> {
    let attempt = |disk: &mut SimDisk| {
        let restored = restore(disk, Path::new("/backup"), target);
        disk.power_cut();
        restored.map(drop).map_err(|error| error.to_string())
    };
    let names = world.disk(machine, |disk| {
        write_durably(disk, Path::new("/"), "backup", &backup.bytes)
            .expect("the checker's disk works");
        disk.cut_after(cut);
        attempt(disk).err()?;
        Some(disk.list(&target.data_dir).unwrap_or_default())
    });
    let has = |expected: &str| names.iter().flatten().any(|name| name == expected);
    if names.is_none() || has("identity") {
        return Ok(());
    }
    world.mark("restore-interrupted");
    if has("replica") && Node::preflight(host, &config.clone().into()).await.is_ok() {
        return Err("a node would start from a partial restore".to_owned());
    }
    world.disk(machine, attempt)
}

/// Starts a node from a restored directory and checks that it accepts writes. Unless the backup is stale, it must
/// contain every write acknowledged before the start of the backup or of any write that it contains.
async fn check(
    world: &World,
    host: &Host,
    config: EngineConfig,
    backup: &CompletedBackup,
    writes: &[Write],
) -> Result<(), String> {
    let client = Client::new(
        host,
        ClientConfig::new(vec![config.node.listen.to_string()]),
    );
    let node = Node::launch(host.clone(), config)
        .await
        .map_err(|error| error.to_string())?;
    let mut latest = backup.called;
    let mut missing = Vec::new();
    for write in writes {
        if is_there(&client, write)
            .await
            .map_err(|error| error.to_string())?
        {
            latest = latest.max(write.called);
            if write.kind == Kind::Account {
                world.mark("ledger-restored");
            }
        } else {
            missing.push(write)
        }
    }
    let goes_on = client.ask::<Put>(&row("later")).await;
    node.shutdown(Duration::ZERO).await;
    goes_on.map_err(|error| format!("the restored node accepts no writes: {error}"))?;
    if backup.is_stale {
        return Ok(());
    }
    match missing
        .iter()
        .find(|write| write.acknowledged.is_some_and(|at| at < latest))
    {
        Some(write) => Err(format!(
            "missing `{}`, which was acknowledged before {latest:?}",
            write.name
        )),
        None => Ok(()),
    }
}

async fn is_there(client: &Client, write: &Write) -> Result<bool, ClientError> {
    let consistency = Default::default();
    match write.kind {
        Kind::Key => {
            let value = client.get(write.name.as_bytes(), None, consistency).await?;
            Ok(value.is_some())
        }
        Kind::Row => {
            let key = write.name.clone();
            let reply = client.ask::<Get>(&GetRequest { key, consistency }).await?;
            Ok(!reply.values.is_empty())
        }
        Kind::Account => {
            let call = Call::new(Method::GET, account(&write.name), Effect::Read);
            match client.send(&call).await {
                Err(error) if error.problem_kind() == Some(ProblemKind::NotFound) => Ok(false),
                result => result.map(|_| true),
            }
        }
    }
}
