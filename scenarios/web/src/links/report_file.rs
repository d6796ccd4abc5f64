//! Saves reports to one file on a node's disk, as `engine links check --output` does beside its embedded node. Whatever
//! interrupts that, the file must hold a whole report of a completed job.

use super::jobs::MAX_JOBS;
use holdfast_host::{Disk, Host, write_durably};
use holdfast_links::{
    Replacement, ReportStream,
    report::{Format, ReportOptions},
};
use holdfast_links_state::{
    job::{CheckJob, Status},
    query::{self, Filter},
};
use holdfast_replica::Consistency;
use holdfast_sim::{
    disk::SimDisk,
    draw::{Domain, SeededRng},
    full::World,
};
use holdfast_tables::{Reader, TablesHandle};
use std::{
    collections::BTreeSet,
    path::Path,
    sync::{Mutex, MutexGuard, PoisonError},
    time::Duration,
};

const PROPERTY: &str = "report-file";
const FILE: &str = "/report.txt";
const PARTIAL: &str = "/report.txt.partial";
/// An empty file that is created after the first report. It distinguishes a lost report from a new disk.
const MARKER: &str = "/report.created";
/// The content of the file on a new disk.
const FIRST_REPORT: &[u8] = b"no broken links";
/// The first entity of the RNG streams.
const ENTITY: u64 = 1 << 48;

/// The whole reports of completed jobs. A disk may return to an earlier image, so a restart may find any of them.
#[derive(Default)]
struct WholeReports(Mutex<BTreeSet<Vec<u8>>>);

impl WholeReports {
    fn lock(&self) -> MutexGuard<'_, BTreeSet<Vec<u8>>> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

/// The part of a node's process that saves reports.
pub(super) struct Saver<'a> {
    pub world: &'a World,
    pub host: &'a Host,
    pub node: u32,
    pub tables: &'a TablesHandle,
}

impl Saver<'_> {
    /// Checks what the previous process left, and saves reports until the faults end. Does nothing in half of the seeds.
    pub async fn run(&self) {
        let seed = self.world.plan().seed;
        if SeededRng::new(seed, Domain::Workload, ENTITY).chance(0.5) {
            return;
        }
        if self.read(MARKER).is_none() {
            let create = |disk: &mut dyn Disk| {
                write_durably(disk, Path::new("/"), &FILE[1..], FIRST_REPORT)?;
                write_durably(disk, Path::new("/"), &MARKER[1..], b"")
            };
            if self.host.blocking(create).await.is_err() {
                return;
            }
        }
        self.check_whole("after a restart");

        let process = u64::from(self.node + 1) << 16 | u64::from(self.world.incarnation(self.node));
        let mut rng = SeededRng::new(seed, Domain::Workload, ENTITY + process);
        while self.world.now() < self.world.horizon() {
            let pause = Duration::from_millis(rng.range(200, 6_000));
            self.host.sleep(pause).await;
            if let Some(job) = self.ended_job(&mut rng).await {
                self.save_and_check(&job, &mut rng).await;
            }
        }
    }

    async fn ended_job(&self, rng: &mut SeededRng) -> Option<CheckJob> {
        let read = |reader: Reader<'_>| query::jobs(reader, None, MAX_JOBS as usize);
        let mut jobs = self.tables.read(Consistency::Stale, read).await.ok()?;
        jobs.retain(|job| job.status.has_ended());
        (!jobs.is_empty()).then(|| rng.pick(&jobs).clone())
    }

    async fn save_and_check(&self, job: &CheckJob, rng: &mut SeededRng) {
        let previous = self.read(FILE);
        let report = self.save(job, rng).await;
        match (report, job.status) {
            (Some(report), Status::Completed) => {
                self.world.mark("report-replaced");
                self.expect(FILE, Some(report), "the new report");
                self.check_durable();
            }
            (Some(report), _) => {
                self.world.mark("report-left-partial");
                self.expect(FILE, previous, "the previous report");
                self.expect(PARTIAL, Some(report), "the incomplete report");
            }
            (None, _) => self.check_whole("after an interruption"),
        }
    }

    /// Returns the report, or `None` if an error or a signal ends the command.
    async fn save(&self, job: &CheckJob, rng: &mut SeededRng) -> Option<Vec<u8>> {
        let replacement = Replacement::begin(self.host, Path::new(FILE));
        let mut replacement = replacement.await.ok()?;
        let mut stream = ReportStream::begin(
            self.host,
            self.tables.clone(),
            job.clone(),
            Filter::All,
            Format::Text,
            &ReportOptions::default(),
        );
        let mut report = Vec::new();
        while let Some(text) = stream.next().await.ok()? {
            if rng.chance(0.1) {
                return None;
            }
            report.extend(text.bytes());
            replacement.write(text.into()).await.ok()?;
        }

        if job.status == Status::Completed {
            let whole = self.world.shared::<WholeReports>();
            whole.lock().insert(report.clone());
        }
        replacement.commit_if_completed(job.status).await.ok()?;
        Some(report)
    }

    fn read(&self, path: &str) -> Option<Vec<u8>> {
        let contents = self
            .world
            .disk(self.node, |disk| disk.contents(Path::new(path)));
        contents.ok()
    }

    fn expect(&self, path: &str, expected: Option<Vec<u8>>, description: &str) {
        if self.read(path) != expected {
            self.fail(path, description);
        }
    }

    fn check_whole(&self, occasion: &str) {
        let whole = self.world.shared::<WholeReports>();
        let is_whole = |report: Vec<u8>| report == FIRST_REPORT || whole.lock().contains(&report);
        if !self.read(FILE).is_some_and(is_whole) {
            self.fail(
                FILE,
                &format!("a whole report of a completed job {occasion}"),
            );
        }
    }

    fn check_durable(&self) {
        let unsynced = |disk: &mut SimDisk| disk.unsynced(Path::new(FILE));
        if self.world.disk(self.node, unsynced).is_some() {
            let message = format!("{FILE}: a power failure could undo the replacement");
            self.world.fail(PROPERTY, message, Some(self.node));
        }
    }

    fn fail(&self, path: &str, expected: &str) {
        let actual = self.read(path).map_or("no file".to_owned(), |bytes| {
            let text = String::from_utf8_lossy(&bytes);
            let summary = text.lines().last().unwrap_or_default();
            format!("{} bytes that end with `{summary:.80}`", bytes.len())
        });
        let message = format!("{path}: expected {expected}, got {actual}");
        self.world.fail(PROPERTY, message, Some(self.node));
    }
}
