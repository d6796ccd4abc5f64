//! An outbox and an inbox on the disk of one member.

use super::{RAIL, Workload, simulate};
use crate::{bank::xml, json::text};
use holdfast_harness::expect::{Checked, expect_equal};
use holdfast_host::{Disk, write_durably};
use holdfast_node::config::EngineConfig;
use holdfast_payouts::DropSection;
use holdfast_sim::full::World;
use serde_json::json;
use std::{path::Path, sync::OnceLock};

const OUTBOX: &str = "/mnt/outbox";
const INBOX: &str = "/mnt/inbox";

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

impl Workload {
    async fn check_directories(&mut self) -> Checked {
        // A follower must deliver the files for which the leader has no outbox.
        let node = (self.world.leader().unwrap_or(0) + 1) % self.world.plan().nodes;
        self.world.shared::<Mount>().0.get_or_init(|| node);
        self.world.restart(node);

        // A missing directory may be a missing mount, so the node must not create it.
        self.await_alarm(&format!("the outbox {OUTBOX} fails: "))
            .await?;
        self.await_alarm(&format!("the inbox {INBOX} fails: "))
            .await?;
        self.world.disk(node, |disk| {
            for directory in [OUTBOX, INBOX, &format!("{INBOX}/archive")] {
                disk.create_dir(Path::new(directory))
                    .expect("the faults have ended");
            }
        });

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
