//! An outbox and an inbox on the disk of one member, and the settings that a node must reject.

use super::{Workload, sepa_list};
use crate::{
    bank::xml,
    json::text,
    mount::{ACCOUNT, INBOX, Mount, OUTBOX},
};
use holdfast_harness::expect::{Checked, expect_equal};
use holdfast_host::{Disk, write_durably};
use holdfast_payouts::PayoutsSection;
use serde_json::json;
use std::path::Path;

/// Settings, each with the start of its error.
const SETTINGS: [(&str, Option<&str>); 11] = [
    ("outbox = '/srv/out'\ninbox = 'https://bank/in'", None),
    ("outbox = 'out'\nuser = 'a'\npassword = 'b'", None),
    ("outbox = ''", Some("payouts.outbox must be")),
    ("outbox = '~/out'", Some("payouts.outbox must be")),
    ("inbox = '/srv/../in'", Some("payouts.inbox must be")),
    ("inbox = 'sftp://bank/in'", Some("payouts.inbox must be")),
    ("inbox = 'http://a@bank/'", Some("payouts.inbox must not")),
    ("inbox = 'http://:b@bank/'", Some("payouts.inbox must not")),
    ("outbox = '/a'\nuser = 'a'", Some("payouts.user and")),
    (
        "outbox = '/a'\ninbox = '/a/'",
        Some("payouts.inbox is also"),
    ),
    (
        "outbox = '/a'\naccounts.b.inbox = '/a'",
        Some("payouts.accounts.b.inbox is also"),
    ),
];

fn check_settings() -> Checked {
    for (settings, expected) in SETTINGS {
        let mut section: PayoutsSection = toml::from_str(settings).expect("valid TOML");
        let error = section.fault();
        let start = error.as_deref().map(|error| {
            expected
                .filter(|start| error.starts_with(start))
                .unwrap_or(error)
        });
        expect_equal("configuration", settings, expected, start)?;

        let when_enabled = section.has_drop();
        section.enabled = false;
        let subject = format!("whether `{settings}` exchanges files if enabled and if disabled");
        expect_equal(
            "configuration",
            subject,
            (true, false),
            (when_enabled, section.has_drop()),
        )?;
    }
    Ok(())
}

impl Workload {
    pub(super) async fn check_directories(&mut self) -> Checked {
        check_settings()?;
        // A follower must deliver the files for which the leader has no outbox.
        let node = (self.world.leader().unwrap_or(0) + 1) % self.world.plan().nodes;
        self.world.shared::<Mount>().0.get_or_init(|| node);
        self.world.restart(node);
        self.add_sepa_account(ACCOUNT, "NL02ABNA0123456789").await?;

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
        let run = self
            .send_list(ACCOUNT, "EUR", &sepa_list(&[("LOCAL", "7.00")]))
            .await?;
        let file = run.file("LOCAL");
        let shown = self.api.get(&format!("/files/{file}")).await?;
        let path = format!("{OUTBOX}/{}", text(&shown["name"]));
        let expected = self.file_content(file).await?.into_bytes();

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
        let is_misdirected = self.server.lock().dav.has_file(text(&shown["name"]));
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
