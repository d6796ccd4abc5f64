//! Gives each seed its own calendar, accounts, rails, rules, recipients and sources.

use super::Workload;
use crate::payouts::{
    api::{LIMITED_USER, key, request},
    calendar::{DAY, HOUR, date, parse_day},
    catalog::{ACCOUNTS, Account, COMPANY_ID, Currency, RAILS, Rail, Scheme},
    json::expect_fields,
    model::CONFLICT,
    server::WEBHOOK_KEY,
    webdav::URL,
};
use data_encoding::BASE64;
use holdfast_client::Call;
use holdfast_harness::{cluster, expect::Checked};
use holdfast_sim::plan::Action;
use http::Method;
use serde_json::{Value, json};
use std::time::Duration;

/// The first days of runs, each shortly before a holiday or a change of daylight saving time.
const FIRST_DAYS: [&str; 16] = [
    "2026-01-15",
    "2026-02-12",
    "2026-03-05",
    "2026-03-26",
    "2026-04-01",
    "2026-04-29",
    "2026-05-21",
    "2026-06-17",
    "2026-08-27",
    "2026-09-03",
    "2026-10-08",
    "2026-10-22",
    "2026-11-09",
    "2026-11-24",
    "2026-12-23",
    "2026-12-29",
];
/// The files that the inbox must reject, and ignore.
pub(super) const UNREADABLE_FILE: &str = "unreadable";
pub(super) const IGNORED_FILES: [&str; 3] = ["/in/upload.part", "/in/reply.TMP", "/in/.lock"];
/// The statuses that the second webhook receives.
pub(super) const FILTERED_EVENTS: [&str; 2] = ["failed", "returned"];

/// Returns the source in this currency that cannot be overdrawn.
pub(super) fn limited_source(currency: Currency) -> String {
    format!("liabilities:sellers:{}", currency.code)
}

impl Workload {
    pub(super) async fn set_up(&mut self) -> Checked {
        self.model.users = (0..=LIMITED_USER)
            .map(|user| key(user).id().to_string())
            .collect();
        let first_day = parse_day(self.rng.pick::<&str>(&FIRST_DAYS)).expect("a valid date");
        let hour = self.rng.range(0, 24) as i64;
        self.set_time(first_day * DAY + hour * HOUR);
        self.inbox_share = *self.rng.pick(&[0.0, 0.03, 0.1, 0.4]);

        let mut accounts = Vec::from(ACCOUNTS);
        let shares = [0.8, 0.25, 0.6, 0.25, 0.15];
        let mut shares = shares.into_iter();
        accounts.retain(|_| self.rng.chance(shares.next().unwrap_or_default()));
        if accounts.is_empty() {
            accounts.push(ACCOUNTS[0]);
        }
        for account in accounts {
            self.add_account(account).await?;
        }
        self.await_upgrade().await?;

        for _ in 0..self.rng.range(0, 3) {
            self.change_rule().await?;
        }
        for _ in 0..self.rng.range(0, 4) {
            self.change_recipient().await?;
        }
        self.has_webhooks = self.rng.chance(0.4);
        if self.has_webhooks {
            self.add_webhooks().await?;
        }
        if self.rng.chance(0.2) {
            let mut server = self.server.lock();
            let unreadable = format!("/in/{UNREADABLE_FILE}");
            for path in IGNORED_FILES.into_iter().chain([unreadable.as_str()]) {
                server
                    .dav
                    .files
                    .insert(path.to_owned(), "<Document>".into());
            }
            self.model.findings.insert(UNREADABLE_FILE.to_owned(), true);
        }
        Ok(())
    }

    /// Sends a valid request. A service rejects it until all members have been seen running a version that has it.
    pub(super) async fn configure(&mut self, call: Call) -> Checked<Value> {
        let began = self.world.now();
        loop {
            let response = self.api.send(0, call.clone()).await?;
            match response.check(&Ok(())) {
                Err(rejection) if response.outcome == Err(CONFLICT) => {
                    self.poll_again(began, rejection).await?
                }
                result => return result.map(|()| response.json()),
            }
        }
    }

    /// Waits until an upgraded cluster has turned on the check before money leaves, which the model assumes.
    async fn await_upgrade(&mut self) -> Checked {
        let events = self.world.events();
        let has_upgrade = events
            .iter()
            .any(|event| matches!(event.action, Action::Upgrade { .. }));
        while has_upgrade && cluster::time_since_faults(&self.world) < Duration::from_secs(15) {
            self.world.sleep(Duration::from_secs(1)).await;
        }

        // A change of the configuration turns it on at once. After an upgrade, the worker must do so by itself.
        let target = format!("/accounts/{}", self.model.accounts[0].id);
        if !has_upgrade {
            self.configure(request(
                Method::PATCH,
                &target,
                &json!({"bank_name": "Test Bank"}),
            ))
            .await?;
        }
        Ok(())
    }

    async fn add_account(&mut self, account: Account) -> Checked {
        let mut fields = account.holder.fields();
        match account.id {
            "usd" => fields["company_id"] = COMPANY_ID.into(),
            "gbp" | "jpy" => fields["currency"] = account.currency.code.into(),
            _ => {}
        }
        let reply = self
            .configure(request(
                Method::PATCH,
                &format!("/accounts/{}", account.id),
                &fields,
            ))
            .await?;
        expect_fields(
            "response",
            account.id,
            &json!({"currency": account.currency.code}),
            &reply,
        )?;
        self.model.accounts.push(account);

        let rails = RAILS.into_iter().filter(|(.., owner)| *owner == account.id);
        for (index, (id, scheme, _)) in rails.enumerate() {
            if index == 0
                || self
                    .rng
                    .chance(if scheme == Scheme::Test { 0.3 } else { 0.65 })
            {
                self.add_rail(Rail::new(id, scheme, account)).await?;
            }
        }

        let source = limited_source(account.currency);
        if !self.model.funds.contains_key(&source) {
            self.add_source(source, account.currency).await?;
        }
        Ok(())
    }

    async fn add_rail(&mut self, mut rail: Rail) -> Checked {
        let mut fields = json!({"account": rail.account.id});
        if rail.id != rail.scheme.name() {
            fields["scheme"] = rail.scheme.name().into();
        }
        for _ in 0..self.rng.range(0, 4) {
            self.vary_price_or_limit(&mut rail, &mut fields);
        }
        for _ in 0..self.rng.range(0, 3) {
            self.vary_terms(&mut rail, &mut fields);
        }
        self.vary_dialect(&mut rail, &mut fields);

        let reply = self
            .configure(request(
                Method::PATCH,
                &format!("/rails/{}", rail.id),
                &fields,
            ))
            .await?;
        expect_fields("response", rail.id, &fields, &reply)?;
        self.model.rails.insert(rail.id, rail);
        Ok(())
    }

    /// Changes one of the terms that stay the same during a run.
    fn vary_terms(&mut self, rail: &mut Rail, fields: &mut Value) {
        let has_cut_offs = !rail.hours.cut_offs.is_empty();
        match self.rng.range(0, 7) {
            0 if has_cut_offs => {
                rail.hours.cut_offs = vec![11 * 60, 16 * 60 + 15];
                fields["cut_offs"] = json!(["11:00", "16:15"]);
            }
            1 if has_cut_offs => {
                rail.hours.lead_minutes = *self.rng.pick(&[15, 120]);
                fields["lead_minutes"] = rail.hours.lead_minutes.into();
            }
            2 if has_cut_offs => {
                let day = self.model.now / DAY + self.rng.range(0, 5) as i64;
                rail.hours.holidays = vec![day];
                fields["holidays"] = json!([date(day)]);
            }
            3 if has_cut_offs => {
                rail.hours.days = self.rng.range(0, 3) as i64;
                fields["days"] = rail.hours.days.into();
            }
            4 if rail.scheme.is_ach() => {
                rail.description = "PAY 2026-1";
                fields["description"] = rail.description.into();
            }
            5 => {
                rail.has_batch_booking = true;
                fields["batch_booking"] = true.into();
            }
            _ => {
                rail.file_size = self.rng.range(1, 4) as usize;
                fields["file_size"] = rail.file_size.into();
            }
        }
    }

    /// Chooses among the forms of files that banks demand.
    fn vary_dialect(&mut self, rail: &mut Rail, fields: &mut Value) {
        match self.rng.range(0, 5) {
            0 | 1 if rail.scheme.is_ach() => {
                rail.is_balanced = true;
                fields["balanced"] = true.into();
            }
            _ if rail.scheme.is_ach() => {}
            0 if rail.account.id != "eur-2" => {
                rail.format = if rail.format == "pain.001" {
                    "pacs.008"
                } else {
                    "pain.001"
                };
                fields["format"] = rail.format.into();
            }
            1 if rail.format == "pain.001" => {
                rail.is_version_3 = true;
                fields["pain_version"] = 3.into();
            }
            _ => {}
        }
    }

    async fn add_source(&mut self, source: String, currency: Currency) -> Checked {
        let funding = format!("{source}:funding");
        let accounts = [
            (
                &source,
                json!({"ledger": currency.number, "rule": "no-overdraft"}),
            ),
            (&funding, json!({"ledger": currency.number})),
        ];
        for (name, fields) in accounts {
            self.configure(request(
                Method::PUT,
                &format!("/v1/ledger/accounts/{name}"),
                &fields,
            ))
            .await?;
        }

        let amount = self.rng.range(100_000, 900_000) as i64;
        let transfer =
            json!({"debit_account_id": funding, "credit_account_id": source, "amount": amount});
        self.configure(request(
            Method::PUT,
            &format!("/v1/ledger/transfers/{}", currency.number),
            &transfer,
        ))
        .await?;
        self.model.funds.insert(source, amount);
        Ok(())
    }

    async fn add_webhooks(&mut self) -> Checked {
        self.add_webhook("all", &[]).await?;
        self.add_webhook("filtered", &FILTERED_EVENTS).await
    }

    pub(super) async fn add_webhook(&mut self, id: &str, events: &[&str]) -> Checked {
        let secret = format!("whsec_{}", BASE64.encode(WEBHOOK_KEY));
        let fields = json!({"url": format!("{URL}/{id}"), "secret": secret, "events": events});
        let call = request(Method::PATCH, &format!("/webhooks/{id}"), &fields);
        self.configure(call).await.map(drop)
    }
}
