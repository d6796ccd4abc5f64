//! An outbox and an inbox on the disk of one member.

use super::{RAIL, Workload, simulate};
use crate::payouts::{api::post, bank::xml, json::text};
use holdfast_harness::expect::{Checked, expect_equal};
use holdfast_host::{Disk, write_durably};
use holdfast_node::config::EngineConfig;
use holdfast_payouts::DropSection;
use holdfast_sim::{check::Violation, disk::SimDisk, full::World};
use serde_json::json;
use std::{io, path::Path, sync::OnceLock, time::Duration};

const OUTBOX: &str = "/mnt/outbox";
const INBOX: &str = "/mnt/inbox";

/// The name and the content of a file.
type File = (String, Vec<u8>);

/// The node that uses the directories from its next start on.
#[derive(Default)]
struct Mount(OnceLock<u32>);

fn mount(world: &World, node: u32, config: &mut EngineConfig) {
    let mut directories = DropSection::default();
    if world.shared::<Mount>().0.get() == Some(&node) {
        directories.outbox = Some(OUTBOX.to_owned());
        directories.inbox = Some(INBOX.to_owned());
    }
    config.payouts.accounts.insert(RAIL.to_owned(), directories);
}

#[test]
fn a_follower_exchanges_files_through_its_local_directories() {
    simulate!(check_directories, mount);
}

#[test]
fn a_file_whose_rename_is_undone_reappears_unchanged() {
    simulate!(check_undone_rename, mount);
}

/// Takes the files out of the outbox, as the bank does.
fn collect(disk: &mut SimDisk) -> io::Result<Vec<File>> {
    let mut files = Vec::new();
    for name in outbox_names(disk) {
        let path = Path::new(OUTBOX).join(&name);
        files.push((name, disk.contents(&path)?));
        disk.remove(&path)?;
    }
    disk.sync_dir(Path::new(OUTBOX))?;
    Ok(files)
}

/// Lists the files in the outbox without a disk operation, which could fail.
fn outbox_names(disk: &SimDisk) -> Vec<String> {
    let prefix = format!("{}/", &OUTBOX[1..]);
    let files = disk.files();
    let names = files
        .iter()
        .filter_map(|(path, _)| path.strip_prefix(&prefix));
    names
        .filter(|name| !name.contains('/'))
        .map(str::to_owned)
        .collect()
}

impl Workload {
    /// Configures the directories on a follower, which must deliver the files for which the leader has no outbox.
    fn mount_on_follower(&self) -> u32 {
        let node = (self.world.leader().unwrap_or(0) + 1) % self.world.plan().nodes;
        self.world.shared::<Mount>().0.get_or_init(|| node);
        self.world.restart(node);
        node
    }

    fn create_directories(&self, node: u32) {
        self.world.disk(node, |disk| {
            for directory in [OUTBOX, INBOX, &format!("{INBOX}/archive")] {
                disk.create_dir(Path::new(directory))
                    .expect("the faults have ended");
            }
        });
    }

    /// Bisects the disk operations of a handover, until the power fails between the rename and its sync.
    async fn check_undone_rename(&mut self) -> Checked {
        let node = self.mount_on_follower();
        self.create_directories(node);

        // Background work shifts that point from round to round, so the step grows again while the direction stays.
        let mut operations = 256_u64;
        let mut step = 128_u64;
        let mut directions = Vec::new();
        for round in 0..24 {
            let payout = format!("CUT{round}");
            let is_early = match self.send_with_power_cut(node, &payout, operations).await? {
                [0, 1] => true,
                [1, 0] => false,
                counts => {
                    let subject = "files that the bank collects before and after the power cut";
                    return expect_equal("delivered", subject, [1, 1], counts);
                }
            };

            directions.push(is_early);
            if directions.ends_with(&[is_early; 3]) {
                step = (step * 2).min(128);
            } else {
                step = (step / 2).max(1);
            }
            if is_early {
                operations += step;
            } else {
                operations = operations.saturating_sub(step);
            }
        }
        let message = "expected a power cut after which a collected file reappears";
        Err(Violation::new("delivered", message))
    }

    /// Sends a payout, and cuts the power after some disk operations, or else after the rename. Returns the numbers
    /// of files that the bank collects before and after that, all of which must be the payout's file.
    async fn send_with_power_cut(
        &mut self,
        node: u32,
        payout: &str,
        operations: u64,
    ) -> Checked<[usize; 2]> {
        let list = self.import_list(&[payout]).await?;
        self.api.succeed(post("/send")).await?;
        let attempts = self.await_status(&list, "batched").await?;
        let id = text(&attempts[payout]["file"]);
        let shown = self
            .await_fields(&format!("/files/{id}"), json!({"state": "written"}))
            .await?;
        let expected = (
            text(&shown["name"]).to_owned(),
            self.download(id).await?.to_vec(),
        );

        // An error stops the handover first. A power cut inside the job would leave the bank no time to collect the file.
        let errors = self.world.disk(node, |disk| disk.counts().errors);
        self.world
            .disk(node, |disk| disk.fail_after(Some(operations)));
        let is_due =
            |disk: &mut SimDisk| disk.counts().errors > errors || !outbox_names(disk).is_empty();
        while !self.world.disk(node, is_due) {
            self.world.sleep(Duration::from_millis(10)).await;
        }
        self.world.disk(node, |disk| disk.fail_after(None));
        let before = self.world.disk(node, collect).expect("the disk works");
        self.world.power_cut(node);
        self.world.restart(node);

        self.await_status(&list, "sent").await?;
        let after = self.world.disk(node, collect).expect("the disk works");
        for file in before.iter().chain(&after) {
            expect_equal(
                "delivered",
                "name and bytes of a collected file",
                &expected,
                file,
            )?;
        }
        Ok([before.len(), after.len()])
    }

    async fn check_directories(&mut self) -> Checked {
        let node = self.mount_on_follower();

        // A missing directory may be a missing mount, so the node must not create it.
        self.await_alarm(&format!("the outbox {OUTBOX} fails: "))
            .await?;
        self.await_alarm(&format!("the inbox {INBOX} fails: "))
            .await?;
        self.create_directories(node);

        self.check_local_outbox(node).await?;
        self.check_local_inbox(node).await?;
        self.await_alarm_end(" /mnt/").await
    }

    /// Returns the paths of the files below a directory.
    fn local_files(&self, node: u32, directory: &str) -> Vec<String> {
        let files = self.world.disk(node, |disk| disk.files()).into_iter();
        let paths = files.map(|(path, _)| format!("/{path}"));
        paths.filter(|path| path.starts_with(directory)).collect()
    }

    async fn check_local_outbox(&mut self, node: u32) -> Checked {
        let run = self.send_payout("LOCAL").await?;
        let file = run.file("LOCAL");
        let shown = self.api.get(&format!("/files/{file}")).await?;
        let path = format!("{OUTBOX}/{}", text(&shown["name"]));
        let expected = self.download(file).await?.to_vec();

        let mut disk = self.world.disk(node, |disk| disk.clone());
        let unsynced = disk.unsynced(Path::new(OUTBOX));
        expect_equal("delivered", "unsynced file in the outbox", None, unsynced)?;
        disk.power_cut();
        let is_intact = disk
            .contents(Path::new(&path))
            .is_ok_and(|bytes| bytes == expected);
        let subject = format!("whether {path} survives a power failure");
        expect_equal("delivered", subject, true, is_intact)?;

        let is_only_file =
            |workload: &Workload| workload.local_files(node, OUTBOX) == [path.as_str()];
        self.await_that(
            "delivered",
            &format!("the outbox has only {path}"),
            is_only_file,
        )
        .await?;
        let is_misdirected = !self.server.lock().dav.collected.is_empty();
        expect_equal(
            "handed-once",
            "whether another bank has the file",
            false,
            is_misdirected,
        )
    }

    async fn check_local_inbox(&mut self, node: u32) -> Checked {
        let original = xml::element("OrgnlEndToEndId", "LOCAL-A1");
        let report = xml::pacs_002(&xml::transaction_status(&original, "ACSC", None));
        self.world.disk(node, |disk| {
            let written = write_durably(disk, Path::new(INBOX), "report", report.as_bytes());
            written.expect("the faults have ended");
        });
        self.await_fields("/LOCAL", json!({"status": "settled"}))
            .await?;

        let read = format!("{INBOX}/read/");
        let is_moved = |workload: &Workload| matches!(&workload.local_files(node, INBOX)[..], [only] if only.starts_with(&read));
        self.await_that(
            "answers-read",
            &format!("the report moves to {read}"),
            is_moved,
        )
        .await
    }
}
