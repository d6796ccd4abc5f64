//! Benchmarks the ledger: its rules alone, and a complete node accessed over TigerBeetle's protocol, compared with the
//! raw disk. The load has the shape of `tigerbeetle benchmark`: one client, and random values in all indexed fields.

use crate::{
    groups::configs,
    measure::{Result, baseline_row, median, on_cpu, plain_row, rate_for},
};
use holdfast_host::{Host, tokio_host};
use holdfast_ledger::{Account, Ledger, MAX_RESULTS, Memory, Transfer, TransferStatus};
use holdfast_ledger_service::Client;
use holdfast_node::Node;
use holdfast_record::worker::BenchRow;
use rand_chacha::{
    ChaCha8Rng,
    rand_core::{Rng, SeedableRng},
};
use std::{
    fs::File,
    io::Write,
    net::{SocketAddr, TcpListener},
    path::Path,
    process::{Command, Stdio},
    time::{Duration, Instant},
};

const ACCOUNTS: u64 = 10_000;
/// The number of batches for the rules-only benchmark.
const BATCHES: u64 = 250;
/// The time for which the client sends batches back to back.
const TIME: Duration = Duration::from_secs(10);
/// The duration of each raw disk measurement, taken before and after the run.
const TURN: Duration = Duration::from_secs(3);
const TIMEOUT: Duration = Duration::from_secs(10);

/// Runs the benchmarks.
pub fn rows() -> Result<Vec<BenchRow>> {
    let mut rows = vec![rules()];
    let directory = crate::scratch::temp_dir()?;
    let runtime = tokio::runtime::Runtime::new()?;
    let host = tokio_host::host(directory.path().to_owned(), runtime.handle().clone());
    let postgres = postgres();
    for nodes in [1, 3] {
        let dir = directory.path().join(nodes.to_string());
        std::fs::create_dir(&dir)?;
        let before = disk(&dir)?;
        let ours = runtime.block_on(durable(&host, &dir, nodes))?;
        // Disk performance varies over time.
        let limit = median(vec![before, disk(&dir)?]);
        let name = format!("durable transfers, {nodes} node(s)");
        let note = format!(
            "one client, batches of {MAX_RESULTS}, random user data, {ACCOUNTS} accounts, {} s, all on one disk",
            TIME.as_secs()
        );
        let baseline = ("raw write and fsync of the same bytes", limit);
        rows.push(baseline_row(&name, ours, "transfers/s", baseline, &note));
        match &postgres {
            Ok(rate) => {
                let baseline = ("single-node PostgreSQL, one statement per batch", *rate);
                rows.push(baseline_row(&name, ours, "transfers/s", baseline, &note));
            }
            Err(error) => eprintln!("skipping PostgreSQL: {error}"),
        }
    }
    Ok(rows)
}

/// Returns PostgreSQL's transfers per second with the same accounts and batches. PostgreSQL cannot run as root.
fn postgres() -> Result<f64> {
    let mut command = if rustix::process::geteuid().is_root() {
        Command::new("runuser")
    } else {
        Command::new("sh")
    };
    if rustix::process::geteuid().is_root() {
        command.args(["-u", "postgres", "--", "sh"]);
    }
    let numbers = [ACCOUNTS, MAX_RESULTS as u64, TIME.as_secs()];
    command.args(["-c", include_str!("postgres.sh"), "postgres.sh"]);
    command.args(numbers.map(|number| number.to_string()));
    let output = command.stderr(Stdio::null()).output()?;
    let rate = String::from_utf8(output.stdout)?;
    Ok(rate
        .trim()
        .parse()
        .map_err(|_| "PostgreSQL cannot run on this machine")?)
}

fn rules() -> BenchRow {
    let mut ledger = Ledger::new(Memory::default());
    for accounts in accounts().chunks(MAX_RESULTS) {
        let time = ledger.request_time(0, accounts.len());
        ledger.create_accounts(time, accounts);
    }
    let mut rng = ChaCha8Rng::seed_from_u64(1);
    let batches: Vec<_> = (0..BATCHES).map(|number| batch(&mut rng, number)).collect();
    let ((), seconds) = on_cpu(|| {
        for transfers in &batches {
            let time = ledger.request_time(0, transfers.len());
            let results = ledger.create_transfers(time, transfers);
            let mut statuses = results.iter().map(|result| result.status);
            assert!(statuses.all(|status| status == TransferStatus::Created));
        }
    });
    let rate = (BATCHES * MAX_RESULTS as u64) as f64 / seconds;
    let note =
        format!("batches of {MAX_RESULTS}, {ACCOUNTS} accounts, history in memory and not indexed");
    plain_row("ledger rules only", rate, "transfers per CPU second", &note)
}

/// Returns the transfers per second that a cluster acknowledges.
async fn durable(host: &Host, directory: &Path, nodes: usize) -> Result<f64> {
    let mut configs = configs(directory)?;
    configs.truncate(nodes);
    let mut running = Vec::new();
    let mut listeners = Vec::new();
    for mut config in configs {
        config.cluster.peers.retain(|id, _| *id <= nodes as u64);
        let listener: SocketAddr = TcpListener::bind("127.0.0.1:0")?.local_addr()?;
        config.ledger.listen = Some(listener);
        listeners.push((listener.ip().to_string(), listener.port()));
        running.push(Node::launch(host.clone(), config).await?);
    }
    let evicted = |eviction| format!("the client was evicted: {eviction:?}");
    let client = Client::register(host, listeners, 0, TIMEOUT, 1).await;
    let mut client = client.map_err(evicted)?;
    for accounts in accounts().chunks(MAX_RESULTS) {
        client.create_accounts(accounts).await.map_err(evicted)?;
    }

    let began = Instant::now();
    let mut rng = ChaCha8Rng::seed_from_u64(1);
    let mut batches = 0;
    while began.elapsed() < TIME {
        let transfers = batch(&mut rng, batches);
        let results = client.create_transfers(&transfers).await.map_err(evicted)?;
        let mut statuses = results.iter().map(|result| result.status);
        assert!(statuses.all(|status| status == TransferStatus::Created));
        batches += 1;
    }
    let rate = (batches * MAX_RESULTS as u64) as f64 / began.elapsed().as_secs_f64();
    for node in running {
        node.shutdown(Duration::ZERO).await;
    }
    Ok(rate)
}

/// Returns the transfers per second that the raw disk can write, with an fsync after each batch.
fn disk(directory: &Path) -> Result<f64> {
    let path = directory.join("bare");
    let mut file = File::create(&path)?;
    let bytes = vec![7; MAX_RESULTS * Transfer::SIZE];
    let rate = rate_for(TURN, || {
        file.write_all(&bytes)?;
        file.sync_data()?;
        Ok(MAX_RESULTS as u64)
    })?;
    std::fs::remove_file(path)?;
    Ok(rate)
}

fn accounts() -> Vec<Account> {
    let account = |id: u64| Account {
        id: id.into(),
        ledger: 1,
        code: 1,
        ..Account::default()
    };
    (1..=ACCOUNTS).map(account).collect()
}

fn batch(rng: &mut ChaCha8Rng, number: u64) -> Vec<Transfer> {
    let first = number * MAX_RESULTS as u64 + 1;
    let mut transfer = |id: u64| {
        let debit = rng.next_u64() % ACCOUNTS;
        let credit = (debit + 1 + rng.next_u64() % (ACCOUNTS - 1)) % ACCOUNTS;
        Transfer {
            id: id.into(),
            debit_account_id: (debit + 1).into(),
            credit_account_id: (credit + 1).into(),
            amount: (1 + rng.next_u64() % 20_000).into(),
            user_data_128: u128::from(rng.next_u64()) << 64 | u128::from(rng.next_u64()),
            user_data_64: rng.next_u64(),
            user_data_32: rng.next_u32(),
            ledger: 1,
            code: (rng.next_u32() as u16).max(1),
            ..Transfer::default()
        }
    };
    (first..first + MAX_RESULTS as u64)
        .map(&mut transfer)
        .collect()
}
