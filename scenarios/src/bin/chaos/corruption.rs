//! Corrupts the files of one member while all services are under load. No answer may be wrong, no write may be lost, and
//! the member must repair itself.

use crate::{
    machines::Machines,
    records::{self, Record},
};
use holdfast_sim::draw::{Domain, SeededRng};
use std::{
    collections::BTreeMap,
    fs::{self, File},
    io,
    os::unix::fs::FileExt,
    path::{Path, PathBuf},
    sync::atomic::{AtomicBool, Ordering},
    thread,
    time::{Duration, Instant},
};

/// Additions to the nodes' configuration, so that all kinds of file exist early and are scrubbed often.
pub const CONFIG: &str = "snapshot_entries = 50\n[node]\nlame_duck = \"0s\"\n[ledger]\nenabled = true\n\
                          [kv]\nmemory_bytes = \"16KiB\"\n[scrub]\ninterval = \"1s\"\nbytes_per_second = \"1GiB\"\n";
const VICTIM: u64 = 1;
const SITES_PER_ROUND: u64 = 4;
const BLOCK_BYTES: usize = 4096;
/// The interval between two writes.
const PAUSE: Duration = Duration::from_millis(20);
/// The time for which the member runs before its files are verified.
const SCRUB_TIME: Duration = Duration::from_millis(2500);
const TIMEOUT: Duration = Duration::from_secs(90);

/// Corrupts `sites` places, and returns a summary.
pub fn run(machines: &mut Machines, seed: u64, sites: u64) -> Result<String, String> {
    let endpoints = machines.endpoints();
    wait_for("the cluster to start", || {
        Ok(records::prepare(&endpoints[0]))
    })?;
    let is_stopped = AtomicBool::new(false);
    let (kinds, records) = thread::scope(|scope| {
        let load = scope.spawn(|| {
            let records = load(&endpoints, seed, &is_stopped);
            is_stopped.store(true, Ordering::Relaxed);
            records
        });
        let kinds = corrupt_in_rounds(machines, seed, sites, &is_stopped);
        is_stopped.store(true, Ordering::Relaxed);
        (kinds, load.join().expect("the load does not panic"))
    });
    let records = records?;
    let kinds = kinds?;

    let mut services = BTreeMap::<_, u64>::new();
    for record in &records {
        *services.entry(record.service).or_default() += 1;
        for endpoint in &endpoints {
            wait_for(record.service, || record.check(endpoint))?;
        }
    }
    let mut status = vec!["status", "--digest"];
    status.extend(
        endpoints
            .iter()
            .flat_map(|endpoint| ["--endpoint", endpoint]),
    );
    machines.command(&status)?;
    machines.odd_exit().map_or(Ok(()), Err)?;
    Ok(format!(
        "{sites} places corrupted; no wrong answer, no lost write\nplaces: {kinds:#?}\nwrites: {services:?}"
    ))
}

/// Writes to all nodes and reads from the victim, until it is stopped. Returns the acknowledged writes.
fn load(endpoints: &[String], seed: u64, is_stopped: &AtomicBool) -> Result<Vec<Record>, String> {
    let mut rng = SeededRng::new(seed, Domain::Scenario, 0);
    let mut records = Vec::new();
    for id in (1..).take_while(|_| !is_stopped.load(Ordering::Relaxed)) {
        let endpoint: &String = rng.pick(endpoints);
        records.extend(Record::write(endpoint, id, &mut rng));
        if !records.is_empty() {
            let record: &Record = rng.pick(&records);
            record.check(&endpoints[VICTIM as usize - 1])?;
        }
        thread::sleep(PAUSE);
    }
    Ok(records)
}

/// Returns the number of places in each kind of file.
fn corrupt_in_rounds(
    machines: &mut Machines,
    seed: u64,
    mut remaining: u64,
    is_stopped: &AtomicBool,
) -> Result<BTreeMap<String, u64>, String> {
    let data = machines.data(VICTIM);
    let endpoint = machines.endpoints().remove(0);
    let mut rng = SeededRng::new(seed, Domain::Scenario, 1);
    let mut kinds = BTreeMap::new();
    thread::sleep(4 * SCRUB_TIME);
    while remaining > 0 && !is_stopped.load(Ordering::Relaxed) {
        wait_for("the member", || Ok(records::is_ready(&endpoint)))?;
        // A restart empties the caches, so that the files are read again.
        if rng.chance(0.5) {
            machines.kill(VICTIM);
        }
        let goal = remaining.saturating_sub(SITES_PER_ROUND);
        while remaining > goal {
            match corrupt(&data, &mut rng) {
                Ok(Some(kind)) => {
                    *kinds.entry(kind).or_default() += 1;
                    remaining -= 1;
                }
                Err(error) if error.kind() != io::ErrorKind::NotFound => {
                    return Err(format!("cannot corrupt a file: {error}"));
                }
                _ => {}
            }
        }

        machines.start_node(VICTIM);
        let mut problem = String::new();
        let repaired = wait_for("the repair", || {
            thread::sleep(SCRUB_TIME);
            machines.supervise(|_| false);
            if !records::is_ready(&endpoint) {
                return Ok(false);
            }
            machines.kill(VICTIM);
            let verified = machines.command(&["verify", "--data", &data.to_string_lossy()]);
            machines.start_node(VICTIM);
            problem = verified.err().unwrap_or_default();
            Ok(problem.is_empty())
        });
        repaired.map_err(|timeout| format!("{timeout}: {problem}"))?;
    }
    Ok(kinds)
}

/// Changes one block of a random kind of file. Returns that kind, or `None` if nothing has changed.
fn corrupt(data: &Path, rng: &mut SeededRng) -> io::Result<Option<String>> {
    let mut kinds = BTreeMap::<String, Vec<PathBuf>>::new();
    for path in files(data)? {
        let name = path
            .strip_prefix(data)
            .expect("it is below")
            .to_string_lossy();
        let is_replicated = ["replica/", "groups/", "tables.db", "identity"];
        if is_replicated.iter().any(|part| name.starts_with(part)) {
            kinds.entry(kind_of(&name)).or_default().push(path.clone());
        }
    }
    let kinds = Vec::from_iter(kinds);
    let (kind, paths) = rng.pick(&kinds);
    let path = rng.pick(paths);

    let bytes = fs::read(path)?;
    // Most zeros are padding.
    let used = Vec::from_iter((0..bytes.len()).filter(|at| bytes[*at] != 0));
    if used.is_empty() {
        return Ok(None);
    }
    let [at, source] = [(); 2].map(|()| *rng.pick(&used));
    let block = |at: usize| {
        bytes
            .chunks(BLOCK_BYTES)
            .nth(at / BLOCK_BYTES)
            .unwrap_or_default()
    };
    let start = at - at % BLOCK_BYTES;
    let (fault, offset, new) = match rng.range(0, 3) {
        0 => ("zeroed block", start, vec![0; block(at).len()]),
        1 if block(source) != block(at) => ("misdirected write", start, block(source).to_vec()),
        _ => ("bit flip", at, vec![bytes[at] ^ 1 << rng.range(0, 8)]),
    };
    let file = File::options().write(true).open(path)?;
    file.write_all_at(&new, offset as u64)?;
    println!("{fault} at byte {offset} of {}", path.display());
    Ok(Some(kind.clone()))
}

/// Replaces the numbers and hashes in a file's name with `*`.
fn kind_of(name: &str) -> String {
    let words = name.split_inclusive(['/', '-', '.']).map(|word| {
        if word.contains(|c: char| c.is_ascii_digit()) {
            format!("*{}", word.trim_start_matches(char::is_alphanumeric))
        } else {
            word.to_owned()
        }
    });
    words.collect()
}

fn files(directory: &Path) -> io::Result<Vec<PathBuf>> {
    let mut found = Vec::new();
    for entry in fs::read_dir(directory)? {
        match entry?.path() {
            path if path.is_dir() => found.extend(files(&path)?),
            path => found.push(path),
        }
    }
    found.sort();
    Ok(found)
}

fn wait_for(
    description: &str,
    mut is_done: impl FnMut() -> Result<bool, String>,
) -> Result<(), String> {
    let began = Instant::now();
    while !is_done()? {
        if began.elapsed() > TIMEOUT {
            return Err(format!("timed out waiting for {description}"));
        }
        thread::sleep(5 * PAUSE);
    }
    Ok(())
}
