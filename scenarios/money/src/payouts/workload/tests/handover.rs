//! Failures and withdrawals at each stage of a handover to a WebDAV outbox, and failures in the inbox.

use super::{SentList, Workload, simulate};
use crate::payouts::{
    api::post,
    bank::xml,
    calendar::{DAY, HOUR, QUARTER_HOUR, parse_day},
    json::text,
    model::{CONFLICT, Prediction},
    webdav::SUBDIRECTORY,
    workload::treasury::resolve_file,
};
use holdfast_harness::expect::{Checked, expect_equal, require};
use serde_json::json;
use std::{collections::BTreeMap, time::Duration};

const STAGING: &str = "/out/.staging/";
const OUTBOX_ALARM: &str = "/out fails: ";
/// The time for which the other nodes leave a file to the leader.
const HEAD_START: Duration = Duration::from_secs(10);
/// More than two polls of the inbox.
const IDLE_TIME: Duration = Duration::from_secs(11);

/// A file with one payout.
struct SentFile {
    run: SentList,
    id: String,
    name: String,
}

#[test]
fn only_a_withdrawn_file_is_taken_back_from_the_outbox() {
    simulate!(check_uncollected_file);
}

#[test]
fn a_file_on_hold_leaves_no_copy_and_causes_no_requests() {
    simulate!(check_file_on_hold);
}

#[test]
fn a_copy_that_cannot_be_renamed_is_removed_when_withdrawn() {
    simulate!(check_failed_rename);
}

#[test]
fn a_withdrawal_during_the_rename_creates_a_finding() {
    simulate!(check_withdrawal_during_rename);
}

#[test]
fn a_lost_copy_is_staged_again_only_when_reported() {
    simulate!(check_lost_copy);
}

#[test]
fn a_file_that_leaves_after_its_date_creates_a_finding() {
    simulate!(check_late_files);
}

#[test]
fn the_inbox_recovers_from_failures() {
    simulate!(check_inbox_failures);
}

/// Builds a status report that says nothing.
fn empty_report(file: &str) -> String {
    xml::pacs_002(&xml::element("OrgnlGrpInfAndSts/OrgnlMsgId", file))
}

impl Workload {
    fn fail_requests(&self, start: Option<&str>) {
        self.server.lock().failing = start.map(str::to_owned);
    }

    fn add_to_inbox(&self, name: &str, content: &str) {
        let files = &mut self.server.lock().dav.files;
        files.insert(format!("/in/{name}"), content.to_owned().into());
    }

    /// Sends a payout, and waits until its file is in this state.
    async fn send_file(&mut self, payout: &str, state: &str) -> Checked<SentFile> {
        self.server.lock().dav.is_collecting = false;
        let run = self.send_payout(payout).await?;
        let id = run.file(payout).to_owned();
        let shown = self
            .await_fields(&format!("/files/{id}"), json!({"state": state}))
            .await?;
        let name = text(&shown["name"]).to_owned();
        Ok(SentFile { run, id, name })
    }

    async fn withdraw_file(&mut self, file: &SentFile) -> Checked {
        self.api
            .succeed(resolve_file(&file.id, "withdrawn"))
            .await
            .map(drop)
    }

    /// Waits until the server has no file whose path contains `part`.
    async fn await_removal(&self, part: &str) -> Checked {
        let is_gone = |workload: &Workload| !workload.server.lock().dav.has_file(part);
        self.await_that("delivered", &format!("{part} is removed"), is_gone)
            .await
    }

    fn expect_in_outbox(&self, file: &SentFile, is_expected: bool) -> Checked {
        let subject = format!("whether {} is in the outbox", file.name);
        let actual = self.server.lock().dav.has_file(&file.name);
        expect_equal("delivered", subject, is_expected, actual)
    }

    /// Only the leader uploads a file. It cleans up, and takes back only a withdrawn file.
    async fn check_uncollected_file(&mut self) -> Checked {
        let term = self.term().await?;
        let began = self.world.now();
        let uncollected = self.send_file("KEPT", "handed-over").await?;
        self.await_removal(&uncollected.id).await?;
        if self.term().await? == term && self.world.now() - began < HEAD_START {
            let upload = format!("PUT {STAGING}{}", uncollected.id);
            let requests = &self.server.lock().requests;
            let uploads = requests
                .iter()
                .filter(|request| request.starts_with(&upload));
            expect_equal(
                "delivered",
                "uploads of a copy and its marker",
                2,
                uploads.count(),
            )?;
        }

        let withdrawn = self.send_file("UNCOLLECTED", "handed-over").await?;
        self.fail_requests(Some(&format!("DELETE /out/{}", withdrawn.name)));
        self.withdraw_file(&withdrawn).await?;
        self.await_alarm(OUTBOX_ALARM).await?;
        self.fail_requests(None);
        self.await_removal(&withdrawn.name).await?;
        self.await_alarm_end(OUTBOX_ALARM).await?;
        self.await_finding(&format!("{} is taken out", withdrawn.name))
            .await?;
        self.expect_in_outbox(&uncollected, true)
    }

    /// A held file leaves no copy behind, and causes no more requests than an idle service makes.
    async fn check_file_on_hold(&mut self) -> Checked {
        self.set_outbox_down(true);
        let file = self.send_file("HELD", "written").await?;
        self.close_reservation(&file.run.attempts["HELD"], "void")
            .await?;
        self.set_outbox_down(false);
        self.await_alarm("HELD-A1 is held, and its file is held too")
            .await?;
        self.await_removal(&file.id).await?;

        self.server.lock().requests.clear();
        self.world.sleep(IDLE_TIME).await;
        let mut counts = BTreeMap::<String, u32>::new();
        for mut request in std::mem::take(&mut self.server.lock().requests) {
            // The names of copies end with a random token.
            request.truncate(40);
            *counts.entry(request).or_default() += 1;
        }
        // Each node may still have to recover from the outage, and polls the inbox every five seconds.
        for (request, count) in counts {
            let limit = match request.split_once(' ') {
                Some(("MKCOL", _)) => self.world.plan().nodes,
                Some(("PUT" | "DELETE", _)) => 2 * self.world.plan().nodes,
                Some(("PROPFIND", "/in/")) => 4 * self.world.plan().nodes,
                _ => continue,
            };
            require(count <= limit, "idle", || {
                format!("expected `{request}` at most {limit} times in {IDLE_TIME:?}, got {count}")
            })?;
        }

        self.set_time(self.model.now + QUARTER_HOUR);
        self.await_alarm("has not been sent. If a member has an outbox")
            .await?;
        self.withdraw_file(&file).await?;
        self.expect_in_outbox(&file, false)
    }

    /// A copy that cannot be renamed is not delivered, and is removed when its file is withdrawn.
    async fn check_failed_rename(&mut self) -> Checked {
        self.fail_requests(Some("MOVE /out/"));
        let file = self.send_file("UNMOVED", "staged").await?;
        self.await_alarm(&format!("{OUTBOX_ALARM}MOVE")).await?;
        self.set_time(self.model.now + QUARTER_HOUR);
        self.await_alarm("it is unknown whether the bank received file")
            .await?;
        let take = post(&format!("/files/{}/take", file.id));
        self.api
            .expect(0, take, &Prediction::<()>::Err(CONFLICT))
            .await?;

        self.withdraw_file(&file).await?;
        self.await_removal(&file.id).await?;
        self.fail_requests(None);
        self.expect_in_outbox(&file, false)
    }

    async fn check_withdrawal_during_rename(&mut self) -> Checked {
        self.server.lock().is_rename_delayed = true;
        let file = self.send_file("OVERTAKEN", "staged").await?;
        let is_renamed = |workload: &Workload| workload.server.lock().dav.has_file(&file.name);
        self.await_that("delivered", "a staged copy is renamed", is_renamed)
            .await?;
        self.withdraw_file(&file).await?;
        self.server.lock().is_rename_delayed = false;

        self.await_finding(&format!("{} was withdrawn while it went", file.id))
            .await?;
        self.await_removal(&file.name).await?;
        self.await_status(&file.run.list, "failed").await.map(drop)
    }

    /// Without its marker, a missing copy proves nothing. The file is staged again only when it is reported as lost.
    async fn check_lost_copy(&mut self) -> Checked {
        self.fail_requests(Some("MOVE /out/"));
        let file = self.send_file("MISLAID", "staged").await?;
        self.server.lock().dav.remove_directory(STAGING);
        self.fail_requests(None);
        self.world.sleep(Duration::from_secs(2)).await;
        self.await_status(&file.run.list, "batched").await?;

        self.api.succeed(resolve_file(&file.id, "lost")).await?;
        self.await_status(&file.run.list, "sent").await?;
        self.expect_in_outbox(&file, true)
    }

    /// A file that leaves after its date has a finding.
    async fn check_late_files(&mut self) -> Checked {
        for (payout, hours) in [("DELAYED", 23), ("LATE", 25)] {
            self.set_outbox_down(true);
            let file = self.send_file(payout, "written").await?;
            let shown = self.api.get(&format!("/files/{}", file.id)).await?;
            let day = parse_day(text(&shown["date"])).expect("a date");
            self.set_time(day * DAY + hours * HOUR);
            self.set_outbox_down(false);
            self.await_status(&file.run.list, "sent").await?;

            let finding = format!("{} leaves late", file.id);
            match hours {
                ..24 => self.expect_no_finding(&finding).await?,
                _ => self.await_finding(&finding).await?,
            }
        }
        Ok(())
    }

    /// The inbox finishes an interrupted import, recreates its directories, and reads past a file that fails.
    async fn check_inbox_failures(&mut self) -> Checked {
        // A listing escapes these names. The second is in a subdirectory, which the service must not read.
        self.add_to_inbox("late%20reply.xml", &empty_report("escaped"));
        let nested = format!("{SUBDIRECTORY}%2Fold");
        self.server
            .lock()
            .dav
            .files
            .insert(nested, empty_report("nested").into());
        self.add_to_inbox("garbled", "<Document>");
        self.await_file("late%20reply.xml", "/in/read/").await?;

        self.fail_requests(Some("GET /in/first"));
        for name in [".taken/0-interrupted", "first-failing", "second-working"] {
            self.add_to_inbox(name, &empty_report(name));
        }
        self.await_file("interrupted", "/in/read/").await?;
        self.await_file("second-working", "/in/read/").await?;
        self.await_alarm("/in fails: GET").await?;
        self.fail_requests(None);
        self.await_file("first-failing", "/in/read/").await?;
        self.await_alarm_end("/in fails: ").await?;

        self.await_file("garbled", "/in/refused/").await?;
        self.await_finding("garbled: nothing of it was used")
            .await?;
        self.server.lock().dav.remove_directory("/in/.taken/");
        self.add_to_inbox("afterwards", &empty_report("afterwards"));
        self.await_file("afterwards", "/in/read/").await
    }
}
