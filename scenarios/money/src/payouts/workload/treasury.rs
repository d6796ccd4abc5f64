//! Steps that concern files, pauses and the clock, and the procedure after a restore.

use super::{Workload, setup::UNREADABLE_FILE, violates};
use crate::payouts::{
    api::{post, request},
    bank::Message,
    calendar::{DAY, HOUR, MINUTE, QUARTER_HOUR, quarter_hour},
    catalog::EEA_PAYEES,
    json::text,
    model::{CONFLICT, Order, Prediction, Status, StatusUpdate},
};
use bytes::Bytes;
use holdfast_client::Call;
use holdfast_harness::expect::{Checked, expect_equal};
use holdfast_sim::clock::WORLD_BEGINS;
use http::Method;
use serde_json::{Value, json};
use std::time::Duration;

/// The clocks are set to this long after a quarter of an hour. Their errors and the duration of a run then never move
/// them across a cut-off.
const CLOCK_MARGIN: i64 = 4 * MINUTE;

pub(super) fn resolve_file(file: &str, verdict: &str) -> Call {
    request(
        Method::POST,
        &format!("/files/{file}/resolve"),
        &json!({"verdict": verdict}),
    )
}

impl Workload {
    /// Sets all clocks to the quarter of an hour that contains `time`.
    pub(super) fn set_time(&mut self, time: i64) {
        self.model.now = time / QUARTER_HOUR * QUARTER_HOUR + CLOCK_MARGIN;
        let simulated = WORLD_BEGINS.as_nanos() / 1_000_000_000 + self.world.now().as_secs();
        let step = self.model.now - simulated as i64 - self.clock_offset;
        self.clock_offset += step;
        for node in 0..self.world.plan().nodes {
            self.world
                .clock(node, |clock, _| clock.step(step * 1_000_000_000));
        }
        self.log(|| format!("the clocks advance to {} UTC", quarter_hour(time)));
    }

    /// Lets time pass, often until just before or just after a departure, a cut-off or a deadline.
    pub(super) async fn wait(&mut self) -> Checked {
        let now = self.model.now;
        let hours = self.pick_rail().hours;
        let mut moments = vec![hours.next(now).departs, hours.cut_off(now).1];
        for id in self
            .model
            .select(|attempt| attempt.status == Status::Approved || attempt.status.is_at_bank())
        {
            moments.push(
                self.model[id]
                    .slot
                    .departs
                    .max(self.model[id].reports.deadline),
            );
        }

        let time = match self.rng.range(0, 8) {
            0 => now + self.rng.range(1, 12) as i64 * HOUR,
            1 | 2 => now + DAY,
            3 => *self.rng.pick(&moments) - QUARTER_HOUR,
            _ => *self.rng.pick(&moments),
        };
        self.set_time(time.clamp(now + QUARTER_HOUR, now + 3 * DAY));
        if time > now + DAY {
            // The leader must see this time before the next step, or the steps add up to a clock jump.
            self.world.sleep(Duration::from_millis(1_100)).await;
        }
        Ok(())
    }

    /// Advances the clocks by so much that the service distrusts them until it is resumed.
    pub(super) async fn jump_clock(&mut self) -> Checked {
        if self.model.payouts.is_empty() {
            return Ok(());
        }
        self.set_time(self.model.now + 11 * DAY);
        self.model.is_paused = true;

        let mut order = EEA_PAYEES[0].fields();
        order["amount"] = "1".into();
        order["currency"] = "EUR".into();
        self.api
            .expect(
                0,
                request(Method::POST, "", &order),
                &Prediction::<()>::Err(CONFLICT),
            )
            .await?;
        self.check_nothing_moves().await?;
        self.model.is_paused = false;
        self.api.succeed(post("/resume")).await.map(drop)
    }

    async fn check_nothing_moves(&mut self) -> Checked {
        self.world.sleep(Duration::from_secs(2)).await;
        self.verified.clear();
        self.sync().await?;
        self.audit_alarms().await
    }

    pub(super) async fn toggle_pause(&mut self) -> Checked {
        self.model.is_paused = !self.model.is_paused && self.rng.chance(0.4);
        let target = if self.model.is_paused {
            "/pause"
        } else {
            "/resume"
        };
        self.api.succeed(post(target)).await.map(drop)
    }

    pub(super) async fn toggle_outage(&mut self) -> Checked {
        let is_down = !self.model.is_outbox_down && self.rng.chance(0.7);
        if is_down {
            self.await_handovers().await?;
        }
        self.set_outbox_down(is_down);
        Ok(())
    }

    /// Batches a payout during an outage, and then makes a change that may hold its file.
    pub(super) async fn change_before_handover(&mut self) -> Checked {
        let was_down = self.model.is_outbox_down;
        self.await_handovers().await?;
        self.set_outbox_down(true);

        let rail = self.pick_rail();
        let order = Order {
            on: None,
            ..self.draw_order(&rail)
        };
        self.create(order).await?;
        self.sync().await?;
        self.send_now().await?;
        self.sync().await?;
        if self.rng.chance(0.5) {
            self.await_outage_alarm().await?;
        }
        if self.rng.chance(0.7) {
            self.change_recipient().await?;
        } else {
            self.void_reservation().await?;
        }
        self.sync().await?;
        if self.rng.chance(0.5) {
            self.change_file().await?;
            self.sync().await?;
        }
        self.set_outbox_down(was_down);
        Ok(())
    }

    pub(super) fn set_outbox_down(&mut self, is_down: bool) {
        self.model.is_outbox_down = is_down;
        self.server.lock().is_outbox_down = is_down;
        self.log(|| format!("the outbox is {}", if is_down { "down" } else { "up" }));
    }

    /// Waits until a node reports the outage, if it keeps a file from the bank.
    pub(super) async fn await_outage_alarm(&mut self) -> Checked {
        let model = &self.model;
        let is_on_hold = !model
            .select(|attempt| attempt.approval.is_on_hold)
            .is_empty();
        if !model.is_outbox_down || model.is_paused || is_on_hold || model.unsent_files().is_empty()
        {
            return Ok(());
        }

        self.await_alarm("/out fails: ").await?;
        self.world.mark("outage-reported");
        Ok(())
    }

    /// Waits until the service has recorded every handover. That of a recall or a second copy changes no payout.
    pub(super) async fn await_handovers(&mut self) -> Checked {
        let began = self.world.now();
        loop {
            let files = self.api.list("/files?", 500).await?;
            let staged = files.iter().find(|file| file["state"] == "staged");
            match expect_equal(
                "delivered",
                "staged file",
                None,
                staged.map(|file| text(&file["id"])),
            ) {
                Ok(()) => return Ok(()),
                Err(difference) => self.poll_again(began, difference).await?,
            }
        }
    }

    pub(super) async fn change_file(&mut self) -> Checked {
        let mut files = self.model.unsent_files();
        if files.is_empty() || self.rng.chance(0.2) {
            files.extend(self.bank.files.keys().cloned());
        }
        let Some(file) = self.pick(&files) else {
            return Ok(());
        };
        let attempts = self.model.in_file(&file);
        attempts.iter().for_each(|id| self.verified[id.0] = None);
        let is_withdrawn = self.model.withdrawn.contains(&file);
        let is_at_bank = self.bank.files.contains_key(&file) && !is_withdrawn;
        let is_untouched = attempts.iter().all(|id| self.bank.is_untouched(*id));
        let is_paid = self.model.is_known_to_be_paid(&file);
        let has_ended_locally = attempts
            .iter()
            .any(|id| self.model[*id].reports.has_ended_locally);

        let (verdict, predicted) = match self.rng.range(0, 7) {
            0 | 1 if is_untouched || is_paid => ("withdrawn", self.withdraw(&file)),
            2 if is_withdrawn => return self.reopen_withdrawn(&file).await,
            2 if is_at_bank && is_paid => ("lost", Err(CONFLICT)),
            2 | 3 if is_at_bank && is_untouched => return self.lose_file(&file).await,
            4 if is_at_bank && !has_ended_locally => {
                self.model.report_file(&file, StatusUpdate::Settled);
                ("settled", Ok(()))
            }
            5 if is_at_bank => ("arrived", Ok(())),
            _ => return self.take(&file).await,
        };
        self.api
            .expect(0, resolve_file(&file, verdict), &predicted)
            .await?;
        if self.model.withdrawn.contains(&file) {
            self.reopen_withdrawn(&file).await?;
        }
        Ok(())
    }

    /// Gives the other verdicts on a withdrawn file, which must be rejected.
    async fn reopen_withdrawn(&mut self, file: &str) -> Checked {
        for verdict in ["arrived", "settled", "lost"] {
            let response = self.api.send(0, resolve_file(file, verdict)).await?;
            let checked = response.check(&Prediction::<()>::Err(CONFLICT));
            checked.map_err(violates("stays-withdrawn"))?;
        }
        Ok(())
    }

    fn withdraw(&mut self, file: &str) -> Prediction {
        self.model.withdraw(file)?;
        self.model
            .in_file(file)
            .into_iter()
            .for_each(|id| self.bank.close(id));
        Ok(())
    }

    /// Reports a file as lost, so that the same bytes must arrive again.
    pub(super) async fn lose_file(&mut self, file: &str) -> Checked {
        let attempts = self.model.in_file(file);
        let is_unanswered = attempts
            .iter()
            .all(|id| self.model[*id].status == Status::Sent);
        if !is_unanswered || self.model.is_paused || self.model.is_outbox_down {
            return Ok(());
        }

        self.bank.lost.insert(file.to_owned());
        self.model.hand_over(&attempts);
        self.api.succeed(resolve_file(file, "lost")).await?;
        self.sync().await?;
        self.await_handovers().await
    }

    /// Takes a file and uploads it to the bank by hand.
    async fn take(&mut self, file: &str) -> Checked {
        let predicted = self.model.take(file);
        let response = self
            .api
            .expect(0, post(&format!("/files/{file}/take")), &predicted)
            .await?;
        let content = self.download(file).await?;
        if predicted.is_ok() && !self.bank.files.contains_key(file) {
            self.world.mark("file-taken");
            let name = text(&response.json()["name"]).to_owned();
            self.server.lock().dav.collected.push((name, content));
        }
        Ok(())
    }

    /// Downloads a file. It must equal the bank's copy, if there is one.
    pub(super) async fn download(&mut self, file: &str) -> Checked<Bytes> {
        let call = request(Method::GET, &format!("/files/{file}/content"), &Value::Null);
        let response = self.api.expect(0, call, &Ok(())).await?;
        let content = response.outcome.unwrap_or_default();
        if let Some(received) = self.bank.files.get(file) {
            expect_equal(
                "as-ordered",
                format!("the content of {file}"),
                received,
                &content,
            )?;
        }
        Ok(content)
    }

    /// Follows the manual's procedure.
    pub(super) async fn recover_from_restore(&mut self) -> Checked {
        self.world.mark("restored");
        self.model.is_paused = true;
        self.check_nothing_moves()
            .await
            .map_err(violates("restore"))?;
        self.return_strays_to_inbox();

        // The unsent files must stay where they are until they are resolved, although the outbox is up.
        self.server.lock().is_outbox_down = false;
        self.model.is_outbox_down = true;
        self.model.resume_after_restore();
        self.api.succeed(post("/resume")).await?;
        self.check_nothing_moves()
            .await
            .map_err(violates("restore"))?;

        let mut staged = self.api.list("/files?", 500).await?;
        staged.retain(|file| file["state"] == "staged");
        let unsent = self.model.unsent_files().len() + self.model.recalls.len();
        expect_equal(
            "restore",
            "staged files after a restore",
            unsent,
            staged.len(),
        )?;
        for file in &staged {
            self.api
                .succeed(resolve_file(text(&file["id"]), "lost"))
                .await?;
        }
        self.model.is_outbox_down = false;
        self.sync().await?;
        self.create_forgotten().await
    }

    /// The workload does not wait for strays or for the unreadable file, so the backup may predate their import.
    fn return_strays_to_inbox(&mut self) {
        let files = &mut self.server.lock().dav.files;
        let strays = self.strays.iter().map(|name| ("/in/read/", name.as_str()));
        for (directory, name) in strays.chain([("/in/refused/", UNREADABLE_FILE)]) {
            let is_read = |path: &&String| path.starts_with(directory) && path.ends_with(name);
            let path = files.keys().find(is_read).cloned();
            if let Some(content) = path.and_then(|path| files.remove(&path)) {
                files.insert(format!("/in/{name}"), content);
            }
        }
    }

    /// Orders a payout that the bank has reported but that the backup lacks. It must await approval.
    async fn create_forgotten(&mut self) -> Checked {
        self.deliver(Message::unknown_payment("FORGOTTEN-A1"))
            .await?;
        self.model.forgotten = Some("FORGOTTEN");
        let rail = self.pick_rail();
        let order = Order {
            id: Some("Forgotten".to_owned()),
            ..self.draw_order(&rail)
        };
        let count = self.model.payouts.len();
        self.create(order).await?;
        if self.model.payouts.len() > count {
            let finding = "has had FORGOTTEN-A1 before the restore";
            self.model.findings.insert(finding.to_owned(), false);
        }
        Ok(())
    }
}
