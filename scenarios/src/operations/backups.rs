//! Writes to keys and tables, takes concurrent backups, and checks the restored state.

use crate::cluster::{CLIENT_PORT, PEER_PORT, endpoints};
use holdfast_clocks::api::{Get, GetRequest, Put, PutRequest};
use holdfast_host::{Disk, Host, write_durably};
use holdfast_node::{
    Mutant, Node,
    backup::{Target, restore},
    client::{BackupQuery, Client, ClientConfig, ClientError, Condition},
    config::EngineConfig,
    wire::Consistency,
};
use holdfast_sim::{
    disk::SimDisk,
    draw::{Domain, Draws},
    full::World,
};
use std::{net::SocketAddr, path::Path, time::Duration};

/// The timeout of one attempt.
const ATTEMPT: Duration = Duration::from_secs(2);
/// The maximum number of backups to restore.
const RESTORED: usize = 5;
/// The [`Domain::Workload`] RNG stream of the checker.
const JUDGE: u64 = 1 << 38;

/// A single write of a unique name, as a key or as a table row.
pub(super) struct Write {
    name: String,
    is_row: bool,
    called: Duration,
    acknowledged: Option<Duration>,
}

/// A completed backup.
pub(super) struct Taken {
    bytes: Vec<u8>,
    called: Duration,
    /// Whether it was taken from local state, without contacting other members.
    is_stale: bool,
    /// Whether the attempt before it failed. Such backups are restored first.
    is_troubled: bool,
}

fn client(world: &World, host: &Host) -> Client {
    let mut config = ClientConfig::single_attempt(endpoints(world.plan().nodes));
    (config.connect_timeout, config.attempt_timeout) = (ATTEMPT, ATTEMPT);
    Client::new(host, config)
}

/// Writes until the last fault ends. After each new name, also overwrites one fixed key.
pub(super) async fn write(world: World, host: Host, writer: u32) -> Vec<Write> {
    let (client, mut writes) = (client(&world, &host), Vec::new());
    let mut steps = world.steps(5..600);
    while let Some(mut draws) = steps.next().await {
        let (name, called) = (format!("{writer}-{}", steps.number()), world.now());
        let is_row = draws.range(0, 2) == 0;
        let is_done = match is_row {
            true => client.ask::<Put>(&row(&name)).await.is_ok(),
            false => client
                .put(name.as_bytes(), "there", Condition::None)
                .await
                .is_ok(),
        };
        writes.push(Write {
            name,
            is_row,
            called,
            acknowledged: is_done.then(|| world.now()),
        });
        let _ = client.put(b"often", "again", Condition::None).await;
    }
    writes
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
pub(super) async fn take(world: World, host: Host) -> Vec<Taken> {
    let (mut taken, mut has_failed) = (Vec::new(), false);
    let mut config = client(&world, &host).config().clone();
    let all = config.endpoints.clone();
    let mut steps = world.steps(200..3_000);
    while let Some(mut draws) = steps.next().await {
        config.endpoints = vec![draws.pick(&all).clone()];
        let (client, called) = (Client::new(&host, config.clone()), world.now());
        // If a linearizable backup fails, fall back to a stale one.
        for consistency in [Consistency::Linearizable, Consistency::Stale] {
            let (mut bytes, is_stale) = (Vec::new(), consistency == Consistency::Stale);
            let query = BackupQuery {
                blobs: false,
                consistency,
            };
            if let Ok(Ok(_)) = client.backup(query, &mut bytes).await {
                let is_troubled = std::mem::take(&mut has_failed);
                taken.push(Taken {
                    bytes,
                    called,
                    is_stale,
                    is_troubled,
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
    taken
}

/// Restores some of the backups on the checker's machine, and compares each with the writes.
pub(super) async fn judge(
    world: &World,
    host: &Host,
    writes: &[Write],
    mut taken: Vec<Taken>,
    mutant: Option<Mutant>,
) {
    let mut draws = Draws::new(world.plan().seed, Domain::Workload, JUDGE);
    let machine = world.number("judge").expect("this is it");
    let mut order: Vec<_> = taken
        .drain(..)
        .map(|one| (!one.is_troubled, draws.range(0, 1 << 32), one))
        .collect();
    order.sort_by_key(|(is_calm, drawn, _)| (*is_calm, *drawn));
    for (number, (.., backup)) in order.into_iter().take(RESTORED).enumerate() {
        let mut config = EngineConfig::default();
        config.node.data = format!("/restored-{number}").into();
        config.node.listen = SocketAddr::new(World::ip(machine), CLIENT_PORT + 2 * number as u16);
        config.node.peer_listen =
            SocketAddr::new(World::ip(machine), PEER_PORT + 2 * number as u16);
        (config.node.insecure, config.node.id) = (true, 7);
        crate::cluster::disable_heavy_services(&mut config);
        (config.crawl.enabled, config.invoices.enabled) = (false, false);
        config.payouts.enabled = false;
        config.experiments.enabled = false;
        config.models.enabled = false;
        let target = Target {
            folder: config.node.data.clone(),
            node: config.node.id,
            cluster: None,
            skipped_revisions: 0,
            birth: draws.range(1, u64::MAX),
            mutant,
        };
        let cut = draws.range(1, 200);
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
            Ok(()) => check(host, config, &backup, writes).await,
            Err(why) => Err(why),
        };
        match checked {
            Ok(()) => world.mark("backup-restored"),
            Err(why) => {
                return world.fail(
                    "recall",
                    format!("backup requested at {:?}: {why}", backup.called),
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
    backup: &Taken,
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
            .expect("the judge's disk works");
        disk.cut_after(cut);
        attempt(disk).err()?;
        Some(disk.list(&target.folder).unwrap_or_default())
    });
    let has = |wanted: &str| names.iter().flatten().any(|name| name == wanted);
    if names.is_none() || has("identity") {
        return Ok(());
    }
    world.mark("restore-interrupted");
    if has("replica") && Node::preflight(host, config).await.is_ok() {
        return Err("a node would start from a partial restore".to_owned());
    }
    world.disk(machine, attempt)
}

/// Starts a node from a restored directory and checks that it accepts writes. Unless the backup is stale, it must
/// contain every write acknowledged before the start of the backup or of any write that it contains.
async fn check(
    host: &Host,
    config: EngineConfig,
    backup: &Taken,
    writes: &[Write],
) -> Result<(), String> {
    let client = Client::new(
        host,
        ClientConfig::new(vec![config.node.listen.to_string()]),
    );
    let node = Node::launch(host.clone(), config)
        .await
        .map_err(|error| error.to_string())?;
    let (mut latest, mut missing) = (backup.called, Vec::new());
    for write in writes {
        match is_there(&client, write)
            .await
            .map_err(|error| error.to_string())?
        {
            true => latest = latest.max(write.called),
            false => missing.push(write),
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
    if !write.is_row {
        return Ok(client
            .get(write.name.as_bytes(), None, consistency)
            .await?
            .is_some());
    }
    let key = write.name.clone();
    Ok(!client
        .ask::<Get>(&GetRequest { key, consistency })
        .await?
        .values
        .is_empty())
}
