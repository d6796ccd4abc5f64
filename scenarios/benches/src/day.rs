//! A simulated day in which one key is rewritten 100 times per second. Uses the fast lane's core and storage with the
//! default node settings. The lane's checkers are omitted because they retain every operation.

use crate::{
    engine::peak_of,
    measure::{Result, plain_row},
};
use holdfast_host::{Disk, tokio_host};
use holdfast_kv::Retention;
use holdfast_kv_core::{Kv, KvCommand, Put};
use holdfast_node::config::EngineConfig;
use holdfast_record::worker::BenchRow;
use holdfast_replica::{Output, Replica, SNAPSHOT_CHUNK_BYTES, Session, Store, StoreOptions};
use holdfast_runtime::Hooks;
use rand_chacha::{ChaCha8Rng, rand_core::SeedableRng};
use std::{path::Path, time::Duration};

const STEP_NS: u64 = 10_000_000;
const STEPS: u64 = 24 * 3600 * 100;
/// The number of steps between disk usage measurements.
const SAMPLE_INTERVAL: u64 = 1_000;
const VALUE_BYTES: usize = 256;

/// Runs the benchmark. It reports the memory of the whole process, so it runs first.
pub fn rows() -> Result<Vec<BenchRow>> {
    let directory = crate::scratch::temp_dir()?;
    let runtime = tokio::runtime::Runtime::new()?;
    let host = tokio_host::scratch_host(directory.path().to_owned(), runtime.handle().clone());
    let path = directory.path().to_owned();
    let on_disk = runtime.block_on(host.blocking(move |disk| live(disk, &path)))?;
    let note =
        format!("one replica, {STEPS} values of {VALUE_BYTES} bytes, default settings; peak usage");
    Ok(vec![
        plain_row(
            "one key rewritten for a day: memory",
            peak_of(std::process::id())? / 1e6,
            "MB",
            &note,
        ),
        plain_row(
            "one key rewritten for a day: disk",
            on_disk as f64 / 1e6,
            "MB",
            &note,
        ),
    ])
}

/// Runs the workload and returns the peak size of the directory in bytes.
fn live(disk: &mut dyn Disk, directory: &Path) -> Result<u64> {
    let config = EngineConfig::default();
    let settings =
        holdfast_runtime::setup::first_group_settings(&config.base(), &[1], &Hooks::default());
    let options = StoreOptions {
        segment_bytes: config.raft.segment_bytes,
        max_entry_bytes: Replica::<Kv>::max_entry_bytes(&settings) as u32,
        group: 1,
        node: 1,
        snapshot_chunk_bytes: SNAPSHOT_CHUNK_BYTES,
    };
    let (mut store, recovered) = Store::open(disk, directory, options, Kv::new())?;
    let mut replica = Replica::new(settings, recovered, 1, ChaCha8Rng::seed_from_u64(1), 0)?;
    let put = KvCommand::Put(Put {
        key: "state".into(),
        value: vec![7; VALUE_BYTES].into(),
        return_previous: false,
    });
    let mut retention = Retention::default();
    let mut peak = 0;
    let mut step = 0;
    while replica.state().machine().revision() <= STEPS {
        step += 1;
        let now = step * STEP_NS;
        replica.handle_timeout(now);
        let due = retention.due(
            &config.kv,
            replica.state().machine(),
            Duration::from_nanos(now),
        );
        let compact = due.map(|revision| KvCommand::Compact { revision }.encode());
        let commands = compact.into_iter().chain([put.encode()]);
        replica.propose(now, now, commands.map(|command| (None::<Session>, command)));
        while let Some(output) = replica.poll_output() {
            if let Output::Store(command) = output {
                store.write(disk, command)?;
                store
                    .sync(disk)?
                    .into_iter()
                    .for_each(|done| replica.handle_stored(now, done));
            }
        }
        if step % SAMPLE_INTERVAL == 0 {
            peak = peak.max(weight(directory)?);
        }
        if step > 2 * STEPS {
            return Err("the replica does not accept writes".into());
        }
    }
    Ok(peak)
}

fn weight(directory: &Path) -> Result<u64> {
    let mut bytes = 0;
    for entry in std::fs::read_dir(directory)? {
        let entry = entry?;
        bytes += match entry.metadata()? {
            found if found.is_dir() => weight(&entry.path())?,
            found => found.len(),
        };
    }
    Ok(bytes)
}
