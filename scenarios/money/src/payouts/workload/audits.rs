//! Compares listings, alarms, findings, the reconciliation and the webhooks with the model.

use super::{
    Workload,
    setup::{FILTERED_EVENTS, IGNORED_FILES, UNREADABLE_FILE},
};
use crate::payouts::{
    api::post,
    calendar::{DAY, MINUTE, date},
    json::{expect_fields, items, text},
    model::{Attempt, Status},
    webdav::URL,
};
use holdfast_harness::expect::{Checked, expect_equal};
use serde_json::{Value, json};
use std::collections::{BTreeMap, BTreeSet};

/// The findings that the model does not predict.
const TOLERATED_FINDINGS: [&str; 2] = ["leaves late", "is taken out of the outbox"];
/// The margin around a deadline within which an alarm may or may not have been raised.
const ALARM_MARGIN: i64 = 7 * MINUTE;
/// The number of held payouts that the alarms name.
const MAX_HOLD_ALARMS: usize = 10;

fn ids(listed: &[Value]) -> Vec<&str> {
    listed.iter().map(|item| text(&item["id"])).collect()
}

impl Workload {
    pub(super) async fn audit_one(&mut self) -> Checked {
        match self.rng.range(0, 11) {
            0 => self.audit_listing().await,
            1 => self.audit_files().await,
            2 => self.audit_notices().await,
            3 => self.audit_findings().await,
            4 => self.audit_reconciliation().await,
            5 => self.audit_records().await,
            6 => self.audit_events().await.map(drop),
            _ => self.audit_alarms().await,
        }
    }

    pub(super) async fn audit_all(&mut self) -> Checked {
        self.audit_listing().await?;
        self.audit_files().await?;
        for file in Vec::from_iter(self.bank.files.keys().cloned()) {
            self.download(&file).await?;
        }
        self.audit_notices().await?;
        self.audit_records().await?;
        self.audit_inbox().await?;
        self.audit_findings().await?;
        self.audit_reconciliation().await?;
        self.audit_dates().await?;
        self.audit_alarms().await?;
        let events = self.audit_events().await?;
        self.audit_webhooks(&events).await
    }

    async fn audit_listing(&mut self) -> Checked {
        let model = &self.model;
        let current = |index| &model[model.current(index)];
        let mut expected: Vec<usize> = (0..model.payouts.len()).rev().collect();
        let sample = (!expected.is_empty()).then(|| current(*self.rng.pick(&expected)));
        let filter = match (sample, self.rng.range(0, 4)) {
            (Some(sample), 0) => {
                expected.retain(|index| current(*index).status == sample.status);
                format!("?status={}&", sample.status.name())
            }
            (Some(sample), 1) if sample.file().is_some() => {
                let file = sample.file().unwrap_or_default();
                expected.retain(|index| model.in_file(file).iter().any(|id| id.0 == *index));
                format!("?file={file}&")
            }
            (_, 2) => {
                let reference = |index: usize| {
                    model.payouts[index]
                        .order
                        .reference
                        .as_deref()
                        .unwrap_or_default()
                };
                expected.retain(|index| reference(*index).to_lowercase().contains("invoice"));
                "?search=iNVoice&".to_owned()
            }
            _ => "?".to_owned(),
        };

        let listed = self.api.list(&filter, self.rng.range(3, 20)).await?;
        let summary = |index: &usize| json!({"id": model.payouts[*index].id, "status": current(*index).status.name()});
        let expected_ids: Vec<&str> = expected
            .iter()
            .map(|index| model.payouts[*index].id.as_str())
            .collect();
        expect_equal(
            "listings",
            format!("payouts{filter}"),
            expected_ids,
            ids(&listed),
        )?;
        expect_fields(
            "listings",
            "payouts",
            &expected.iter().map(summary).collect(),
            &listed.into(),
        )
    }

    async fn audit_files(&mut self) -> Checked {
        let mut listed = self.api.list("/files?", 20).await?;
        listed.retain(|file| file["format"] != "camt.056");
        let model = &self.model;
        let all = model.select(|_| true);
        let expected: BTreeSet<&str> = all.iter().filter_map(|id| model[*id].file()).collect();
        expect_equal(
            "listings",
            "files",
            expected,
            BTreeSet::from_iter(ids(&listed)),
        )?;

        for file in &listed {
            let id = text(&file["id"]);
            let attempts = model.in_file(id);
            let rail = model.rail(attempts[0]);
            let delivery = model[attempts[0]]
                .delivery
                .as_ref()
                .expect("it is in a file");
            let state = match (model.withdrawn.contains(id), delivery.is_handed_over) {
                (true, _) => "withdrawn",
                (false, true) => "handed-over",
                (false, false) => "written",
            };
            let total = attempts.iter().map(|id| model.order(*id).amount).sum();
            let expected = json!({
                "state": state, "rail": rail.id, "format": rail.format, "payouts": attempts.len(),
                "total": rail.account.currency.format(total), "date": date(delivery.date),
            });
            expect_fields("listings", id, &expected, file)?;
        }
        Ok(())
    }

    async fn audit_notices(&mut self) -> Checked {
        let listed = self.api.list("/notices?", 3).await?;
        let notices = &self.model.notices;
        expect_equal(
            "listings",
            "notices",
            Vec::from_iter(notices.keys().map(String::as_str)),
            ids(&listed),
        )?;

        for ((id, notice), shown) in notices.iter().zip(&listed) {
            let correction = notice.correction;
            let expected = json!({"account_number": correction.account, "routing": correction.routing, "savings": correction.is_savings});
            expect_fields("listings", id, &expected, &shown["corrected"])?;
            expect_equal(
                "listings",
                format!("whether {id} is blocked"),
                notice.is_blocked,
                shown["blocked"].is_string(),
            )?;
        }
        Ok(())
    }

    async fn audit_records(&mut self) -> Checked {
        let model = &self.model;
        let kinds: [(&str, BTreeSet<&str>); 4] = [
            (
                "accounts",
                model.accounts.iter().map(|account| account.id).collect(),
            ),
            ("rails", model.rails.keys().copied().collect()),
            ("rules", model.rules.keys().copied().collect()),
            ("recipients", model.recipients.keys().copied().collect()),
        ];
        for (kind, expected) in kinds {
            let listed = self.api.list(&format!("/{kind}?"), 4).await?;
            expect_equal("listings", kind, Vec::from_iter(expected), ids(&listed))?;
        }

        let webhooks = self.api.list("/webhooks?", 5).await?;
        let redacted = |id| json!({"id": id, "url": URL.trim_end_matches(":80"), "secret": null});
        let expected = ["all", "filtered"]
            .into_iter()
            .filter(|_| self.has_webhooks);
        expect_fields(
            "listings",
            "webhooks",
            &expected.map(redacted).collect(),
            &webhooks.into(),
        )?;

        let responses = self.api.list("/answers?", 50).await?;
        let readable = responses
            .iter()
            .filter(|response| text(&response["name"]).starts_with("response"));
        let distinct: BTreeSet<&str> = self
            .delivered
            .iter()
            .map(|message| message.text.as_str())
            .collect();
        expect_equal(
            "listings",
            "bank responses",
            distinct.len(),
            readable.count(),
        )
    }

    async fn audit_inbox(&mut self) -> Checked {
        let mut names = self.strays.clone();
        for name in &names {
            self.await_file(name, "/in/read/").await?;
        }
        if self.model.findings.contains_key(UNREADABLE_FILE) {
            self.await_file(UNREADABLE_FILE, "/in/refused/").await?;
            names.push(UNREADABLE_FILE.to_owned());
            let moved = IGNORED_FILES
                .iter()
                .find(|path| !self.server.lock().dav.files.contains_key(**path));
            expect_equal(
                "answers-read",
                "moved file that must be ignored",
                None,
                moved,
            )?;
        }

        let responses = self.api.list("/answers?", 50).await?;
        names.retain(|name| !responses.iter().any(|response| response["name"] == *name));
        expect_equal(
            "answers-read",
            "files that were moved but not imported",
            Vec::new(),
            names,
        )
    }

    async fn audit_findings(&mut self) -> Checked {
        let listed = self.api.list("/findings?", 5).await?;
        let texts: Vec<String> = listed
            .iter()
            .map(|finding| text(&finding["text"]).to_uppercase())
            .collect();
        let mentions = |finding: &str, subject: &str| finding.contains(&subject.to_uppercase());

        let expected = || {
            self.model
                .findings
                .keys()
                .map(String::as_str)
                .chain(TOLERATED_FINDINGS)
        };
        let unexpected = texts
            .iter()
            .find(|finding| !expected().any(|subject| mentions(finding, subject)));
        expect_equal("findings", "unexpected finding", None, unexpected)?;
        for (subject, is_seen) in &mut self.model.findings {
            *is_seen |= texts.iter().any(|finding| mentions(finding, subject));
            expect_equal(
                "findings",
                format!("whether a finding mentions {subject}"),
                true,
                *is_seen,
            )?;
        }

        let Some(first) = listed.first() else {
            return Ok(());
        };
        let target = if self.rng.chance(0.5) {
            first["id"].to_string()
        } else {
            "all".to_owned()
        };
        self.api
            .succeed(post(&format!("/findings/{target}/dismiss")))
            .await?;
        let remaining = self.api.list("/findings?", 500).await?;
        let retained = listed.iter().filter(|finding| remaining.contains(finding));
        let expected = if target == "all" { 0 } else { listed.len() - 1 };
        expect_equal(
            "findings",
            format!("findings after dismissing {target}"),
            expected,
            retained.count(),
        )
    }

    async fn audit_reconciliation(&mut self) -> Checked {
        let reply = self.api.get("/reconciliation").await?;
        let balances = self.model.balances();
        for account in &self.model.accounts {
            let balance = |book: &str| {
                *balances
                    .get(&format!("assets:{book}:{}", account.id))
                    .unwrap_or(&0)
            };
            let closing = self
                .model
                .statements_of(account.id)
                .last()
                .map(|latest| latest.closing);
            let format = |amount| account.currency.format(amount);
            let expected = json!({
                "bank": closing.map(format), "books": format(balance("bank")), "agrees": closing == Some(balance("bank")),
                "in_transit": format(balance("in-transit")), "suspense": format(0),
            });
            let shown = items(&reply["items"])
                .iter()
                .find(|item| item["account"] == account.id);
            expect_fields(
                "books-agree",
                account.id,
                &expected,
                shown.unwrap_or(&Value::Null),
            )?;
        }
        Ok(())
    }

    pub(super) async fn audit_alarms(&mut self) -> Checked {
        let alarms = self.alarms().await?;
        let expect = |words: &str, is_expected: bool| {
            let subject = format!("whether the alarms {alarms} say `{words}`");
            expect_equal("alarms", &subject, is_expected, alarms.contains(words))
        };
        let model = &self.model;
        expect("payouts are paused: ", model.is_paused).or_else(|violation| {
            // The worker's errors quote the reason for an earlier pause.
            if alarms.contains("fails: payouts are paused") {
                Ok(())
            } else {
                Err(violation)
            }
        })?;

        let flagged = model
            .select(|attempt| attempt.approval.is_on_hold || attempt.reports.dispute.is_some());
        for id in model.select(|_| flagged.len() <= MAX_HOLD_ALARMS) {
            let name = model.end_to_end(id);
            expect(&format!("\"{name} is held"), model[id].approval.is_on_hold)?;
            expect(
                &format!("\"{name} remains settled"),
                model[id].reports.dispute.is_some(),
            )?;
        }

        let overdue = |words: &str, deadline: &dyn Fn(&Attempt) -> Option<i64>| {
            let earliest = model
                .select(|_| true)
                .into_iter()
                .filter_map(|id| deadline(&model[id]))
                .min();
            match earliest {
                Some(time) if (time - model.now).abs() <= ALARM_MARGIN => Ok(()),
                _ => expect(words, earliest.is_some_and(|time| time < model.now)),
            }
        };
        let departure =
            |attempt: &Attempt, status| (attempt.status == status).then_some(attempt.slot.departs);
        overdue("was to settle or reject", &|attempt| {
            attempt
                .status
                .is_at_bank()
                .then_some(attempt.reports.deadline)
        })?;
        overdue("still awaits an approval", &|attempt| {
            Some(departure(attempt, Status::AwaitingApproval)? + DAY)
        })?;
        overdue("was due to be sent on rail", &|attempt| {
            departure(attempt, Status::Approved).filter(|_| model.rails[attempt.rail].is_enabled)
        })?;

        for account in &model.accounts {
            let statements = model.statements_of(account.id);
            let gap: i64 = statements
                .windows(2)
                .map(|pair| pair[1].opening - pair[0].closing)
                .sum();
            expect(&format!("the statements of `{}`", account.id), gap != 0)?;
        }
        Ok(())
    }

    async fn audit_events(&mut self) -> Checked<Vec<Value>> {
        let events = self.api.list("/events?", 100).await?;
        let latest: BTreeMap<&str, &Value> = events
            .iter()
            .map(|event| (text(&event["end_to_end"]), event))
            .collect();
        for id in self.model.select(|_| true) {
            let order = self.model.order(id);
            let name = self.model.end_to_end(id);
            let expected = json!({
                "payout": self.model.payouts[id.0].id, "status": self.model[id].status.name(), "rail": self.model[id].rail,
                "amount": order.currency.format(order.amount), "currency": order.currency.code,
            });
            let event = latest.get(name.as_str()).copied().unwrap_or(&Value::Null);
            expect_fields(
                "events",
                &format!("the last event of {name}"),
                &expected,
                event,
            )?;
        }
        Ok(events)
    }

    async fn audit_webhooks(&mut self, events: &[Value]) -> Checked {
        if !self.has_webhooks {
            return Ok(());
        }

        for (path, statuses) in [
            ("/all", &Status::NAMES[..]),
            ("/filtered", &FILTERED_EVENTS),
        ] {
            let expected: Vec<&Value> = events
                .iter()
                .filter(|event| statuses.contains(&text(&event["status"])))
                .collect();
            self.await_webhook(path, &expected).await?;
        }
        Ok(())
    }

    pub(super) async fn await_webhook(&self, path: &str, events: &[&Value]) -> Checked {
        // The backoff of a webhook exceeds that of the other tasks.
        let mut began = self.world.now();
        let mut extensions = 2;
        while let Err(difference) = self.compare_webhook(path, events) {
            match self.poll_again(began, difference).await {
                Err(_) if extensions > 0 => {
                    began = self.world.now();
                    extensions -= 1;
                }
                result => result?,
            }
        }
        Ok(())
    }

    /// Checks that the first deliveries of each payout are exactly its events, in order.
    fn compare_webhook(&self, path: &str, events: &[&Value]) -> Checked {
        let received = self
            .server
            .lock()
            .webhooks
            .get(path)
            .cloned()
            .unwrap_or_default();
        let mut expected = BTreeMap::<&str, Vec<String>>::new();
        for event in events {
            let summary = format!("{} payout.{}", event["sequence"], text(&event["status"]));
            expected
                .entry(text(&event["payout"]))
                .or_default()
                .push(summary);
        }

        let mut actual = BTreeMap::<&str, Vec<String>>::new();
        for body in &received {
            let summary = format!("{} {}", body["data"]["sequence"], text(&body["type"]));
            let known = actual.entry(text(&body["data"]["payout"])).or_default();
            if !known.contains(&summary) {
                known.push(summary);
            }
        }
        let mut payouts = expected.keys().chain(actual.keys());
        payouts.try_for_each(|id| {
            expect_equal(
                "webhooks",
                format!("events of {id} at {path}"),
                expected.get(id),
                actual.get(id),
            )
        })
    }
}
