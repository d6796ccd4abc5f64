//! Steps that change rules, recipients, rails and notices, and requests that are always rejected.

use super::{Workload, orders::RECIPIENTS};
use crate::{
    api::{LIMITED_USER, USERS, delete, post, request, upload},
    bank::corrupt,
    calendar::{DAY, date},
    catalog::{EEA_PAYEES, Rail},
    json::expect_fields,
    model::{CONFLICT, Prediction, Rule},
    webdav::URL,
};
use holdfast_harness::expect::Checked;
use holdfast_node::{
    client::Call,
    http::ProblemKind::{self, BadRequest, InsufficientScope, NotFound},
};
use holdfast_sim::check::Violation;
use http::Method;
use serde_json::{Value, json};

fn patch(target: &str, body: &Value) -> Call {
    request(Method::PATCH, target, body)
}

impl Workload {
    async fn delete_record<T>(&mut self, target: &str, removed: Option<T>) -> Checked {
        let predicted = removed.map(drop).ok_or(NotFound);
        self.api
            .expect(0, delete(target), &predicted)
            .await
            .map(drop)
    }

    pub(super) async fn change_rule(&mut self) -> Checked {
        let id = *self.rng.pick(&["large", "larger", "largest"]);
        let target = format!("/rules/{id}");
        if self.rng.chance(0.15) {
            let removed = self.model.rules.remove(id);
            return self.delete_record(&target, removed).await;
        }

        let excluded = self.rng.chance(0.35).then(|| self.user());
        let rejects = self.rng.chance(0.15);
        let rule = Rule {
            currency: self.pick_rail().account.currency,
            above: if rejects {
                350_000
            } else {
                *self.rng.pick(&[50_000, 150_000, 250_000])
            },
            approvals: self.rng.range(1, 3) as usize,
            approvers: (0..USERS)
                .filter(|user| excluded.is_some_and(|excluded| excluded != *user))
                .collect(),
            rejects,
        };
        let fields = json!({
            "currency": rule.currency.code,
            "above": rule.currency.format(rule.above),
            "approvals": rule.approvals,
            "approvers": Vec::from_iter(rule.approvers.iter().map(|user| &self.model.users[*user])),
            "refuse": rule.rejects,
        });
        self.model.rules.insert(id, rule);
        let reply = self.api.succeed(patch(&target, &fields)).await?;
        expect_fields("response", &target, &fields, &reply)
    }

    pub(super) async fn change_recipient(&mut self) -> Checked {
        // A change matters most while a payout to the recipient is waiting.
        let waiting = self.model.select(|attempt| {
            attempt
                .delivery
                .as_ref()
                .is_none_or(|file| !file.is_handed_over)
                && !attempt.status.is_unpaid()
        });
        let mut ids: Vec<&str> = waiting
            .iter()
            .filter_map(|id| self.model.order(*id).recipient)
            .collect();
        ids.push(*self.rng.pick(&RECIPIENTS));
        let id = *self.rng.pick(&ids);
        let target = format!("/recipients/{id}");
        if self.rng.chance(0.15) {
            let removed = self.model.recipients.remove(id);
            return self.delete_record(&target, removed).await;
        }

        let rail = self.pick_rail();
        let payee = self.pick_payee(&rail);
        self.model.recipients.insert(id, payee);
        self.api.succeed(patch(&target, &payee.fields())).await?;
        let shown = self.api.get(&target).await?;
        let routing = Some(payee.routing).filter(|routing| !routing.is_empty());
        expect_fields(
            "response",
            &target,
            &json!({"name": payee.name, "routing": routing}),
            &shown,
        )
    }

    pub(super) fn vary_price_or_limit(&mut self, rail: &mut Rail, fields: &mut Value) {
        let (name, amount) = match self.rng.range(0, 6) {
            0 | 1 => {
                rail.cost = *self.rng.pick(&[0, 10, 25]);
                ("cost", rail.cost)
            }
            2 => {
                rail.max_amount = 300_000;
                ("max_amount", rail.max_amount)
            }
            // Elsewhere, the order in which payouts use up the limit depends on seconds.
            3 | 4 if rail.hours.is_batched => (
                "daily_limit",
                *rail.daily_limit.insert(*self.rng.pick(&[400_000, 600_000])),
            ),
            _ => {
                rail.fee = *self.rng.pick(&[1, 50, 75]);
                ("fee", rail.fee)
            }
        };
        fields[name] = rail.account.currency.format(amount).into();
    }

    pub(super) async fn change_rail(&mut self) -> Checked {
        let disabled = self
            .model
            .rails
            .values()
            .find(|rail| !rail.is_enabled)
            .cloned();
        let mut rail = disabled.unwrap_or_else(|| self.pick_rail());
        let target = format!("/rails/{}", rail.id);
        let is_used = !self
            .model
            .select(|attempt| attempt.rail == rail.id)
            .is_empty();
        if is_used && self.rng.chance(0.2) {
            return self.expect_rejection(0, delete(&target), CONFLICT).await;
        }

        rail.is_enabled = !rail.is_enabled || self.rng.chance(0.6);
        let mut fields = json!({"enabled": rail.is_enabled});
        self.vary_price_or_limit(&mut rail, &mut fields);
        let id = rail.id;
        self.model.rails.insert(id, rail);
        self.model.reschedule(id);
        self.api.succeed(patch(&target, &fields)).await?;
        let shown = self.api.get(&target).await?;

        // A payout may have been rescheduled and deferred again, which must have ended before the next step.
        for attempt in self
            .model
            .select(|attempt| attempt.rail == id && attempt.delivery.is_none())
        {
            self.verified[attempt.0] = None;
        }
        expect_fields("response", &target, &fields, &shown)
    }

    pub(super) async fn forget_notice(&mut self) -> Checked {
        let accounts: Vec<String> = self.model.notices.keys().cloned().collect();
        let account = self.pick(&accounts).unwrap_or_else(|| EEA_PAYEES[0].key());
        let removed = self.model.notices.remove(&account);
        self.delete_record(&format!("/notices/{account}"), removed)
            .await
    }

    async fn expect_rejection(&mut self, user: usize, call: Call, kind: ProblemKind) -> Checked {
        self.api
            .expect(user, call, &Prediction::<()>::Err(kind))
            .await
            .map(drop)
    }

    pub(super) async fn send_invalid_request(&mut self) -> Checked {
        match self.rng.range(0, 8) {
            0 => self.add_and_delete_records().await,
            1 => {
                let targets = [
                    "/pause",
                    "/resume",
                    "/any/approve",
                    "/lists/any/approve",
                    "/files/any/take",
                    "/inbox",
                ];
                let call = post(self.rng.pick::<&str>(&targets));
                self.expect_rejection(LIMITED_USER, call, InsufficientScope)
                    .await
            }
            2..5 => self.create_invalid().await,
            _ => self.send_invalid_changes().await,
        }
    }

    /// Sends the invalid requests that steps reach too rarely.
    pub(super) async fn send_all_invalid_requests(&mut self) -> Checked {
        self.create_invalid().await?;
        self.send_invalid_changes().await
    }

    async fn send_invalid_changes(&mut self) -> Checked {
        for (call, kind) in self.invalid_requests() {
            self.expect_rejection(0, call, kind).await?;
        }
        Ok(())
    }

    /// Orders payouts that would be valid but for one field.
    async fn create_invalid(&mut self) -> Checked {
        let rail = self.pick_rail();
        let changes = [
            ("amount", json!("0")),
            ("amount", json!("-5")),
            ("amount", json!("1.005")),
            ("amount", json!(5)),
            ("name", json!("")),
            ("name", json!("山田")),
            ("iban", json!("DE03120300000000202051")),
            ("routing", json!("231380105")),
            ("account_number", json!("10/01?")),
            ("name", json!("x".repeat(141))),
            ("street", json!("x".repeat(141))),
            ("postcode", json!("1".repeat(141))),
            ("town", json!("x".repeat(141))),
            ("region", json!("x".repeat(141))),
            ("bic", json!("COBA")),
            ("country", json!("D1")),
            ("id", json!("two  spaces")),
            ("id", json!("space ")),
            ("id", json!("star*")),
            ("country", json!("Germany")),
            ("recipient", json!("ann")),
            ("reference", json!("x".repeat(141))),
            ("reference", json!("ü".repeat(71))),
            ("id", json!("files")),
            ("id", json!("-1")),
            ("id", json!("x".repeat(65))),
            ("on", json!(date(self.model.now / DAY + 402))),
            ("source", json!(format!("assets:bank:{}", rail.account.id))),
            ("currency", json!("SEK")),
        ];
        let payee = self.pick_payee(&rail);
        if self.model.is_blocked(&payee) {
            return Ok(());
        }
        for (name, value) in changes {
            let mut order = payee.fields();
            order["amount"] = "7".into();
            order["currency"] = rail.account.currency.code.into();
            order[name] = value;
            let result = self
                .expect_rejection(0, request(Method::POST, "", &order), BadRequest)
                .await;
            result.map_err(|violation| {
                Violation::new(
                    violation.property,
                    format!("{} for `{name}`: {}", violation.message, order[name]),
                )
            })?;
        }
        Ok(())
    }

    fn invalid_requests(&mut self) -> Vec<(Call, ProblemKind)> {
        let rail = self.pick_rail();
        let rail_path = format!("/rails/{}", rail.id);
        let account_path = format!("/accounts/{}", rail.account.id);
        let mut twin = rail.account.holder.fields();
        twin["currency"] = rail.account.currency.code.into();
        let row = "Dorn,DE02120300000000202051,5.00,EUR\n";

        let mut requests = vec![
            (post("/missing/cancel"), NotFound),
            (post("/lists/missing/cancel"), NotFound),
            (post("/files/missing/take"), NotFound),
            (post("/findings/99999/dismiss"), NotFound),
            (post("/send?rail=missing"), NotFound),
            (delete("/webhooks/missing"), NotFound),
            (delete(&account_path), CONFLICT),
            (patch("/accounts/twin", &twin), CONFLICT),
            (
                patch(
                    "/accounts/nameless",
                    &json!({"iban": EEA_PAYEES[0].account}),
                ),
                BadRequest,
            ),
            (
                patch("/rails/other", &json!({"account": rail.account.id})),
                BadRequest,
            ),
            (
                patch(
                    "/rails/other",
                    &json!({"scheme": "wire", "account": "missing"}),
                ),
                NotFound,
            ),
            (patch(&rail_path, &json!({"file_size": 0})), BadRequest),
            (patch(&rail_path, &json!({"file_size": 10_001})), BadRequest),
            (
                patch(&rail_path, &json!({"zone": "Mars/Olympus"})),
                BadRequest,
            ),
            (
                patch(&rail_path, &json!({"format": "camt.056"})),
                BadRequest,
            ),
            (patch(&rail_path, &json!({"fee": "0.001"})), BadRequest),
            (patch("/rules/other", &json!({"above": "5"})), BadRequest),
            (patch("/rules/other", &json!({"approvals": 0})), BadRequest),
            (
                patch(
                    "/rules/other",
                    &json!({"approvals": 2, "approvers": [self.model.users[0]]}),
                ),
                BadRequest,
            ),
            (
                patch("/recipients/other", &json!({"name": "No Account"})),
                BadRequest,
            ),
            (patch("/webhooks/other", &json!({})), BadRequest),
            (upload("/inbox", "<Document>"), BadRequest),
            (
                upload(
                    "/lists?unknown=1",
                    &format!("Name,IBAN,Amount,Currency\n{row}"),
                ),
                BadRequest,
            ),
            (
                upload("/inbox?unknown=1", &corrupt::ach_return()),
                BadRequest,
            ),
            (
                request(
                    Method::GET,
                    "/files/missing/content?unknown=1",
                    &Value::Null,
                ),
                BadRequest,
            ),
            (
                upload("/lists", &format!("Name,IBAN,Amount,Currency\n{row}{row}")),
                BadRequest,
            ),
        ];
        let hook = format!("{URL}/other");
        let invalid_fields = [
            (account_path.as_str(), json!({"company_id": "12345"})),
            (&account_path, json!({"origin": "12345678X"})),
            (&account_path, json!({"bank_name": "x".repeat(141)})),
            (&account_path, json!({"bic": "COBA"})),
            (
                "/accounts/other",
                json!({"name": "Other", "account_number": "77", "bic": "BOTKJPJTXXX"}),
            ),
            (&rail_path, json!({"description": "ELEVENCHARS"})),
            (&rail_path, json!({"description": "---"})),
            (&rail_path, json!({"description": "ÜBER"})),
            (&rail_path, json!({"pain_version": 4})),
            (
                &rail_path,
                json!({"pain_version": 3, "format": if rail.scheme.is_ach() { "nacha" } else { "pacs.008" }}),
            ),
            (&rail_path, json!({"balanced": true, "format": "pain.001"})),
            (&account_path, json!({"company_id": "12345678901"})),
            (&account_path, json!({"iban": "DE03120300000000202051"})),
            (
                "/rules/other",
                json!({"approvals": 1, "currency": "EUR", "above": "0.001"}),
            ),
            (
                "/recipients/other",
                json!({"name": "Other", "iban": "DE03120300000000202051"}),
            ),
            ("/rules/other", json!({"approvers": ["not a key"]})),
            ("/webhooks/other", json!({"url": "ftp://bank/other"})),
            (
                "/webhooks/other",
                json!({"url": hook, "secret": "whsec_c2hvcnQ="}),
            ),
        ];
        requests
            .extend(invalid_fields.map(|(target, fields)| (patch(target, &fields), BadRequest)));
        if rail.scheme.is_ach() {
            requests.push((patch(&account_path, &json!({"company_id": ""})), CONFLICT));
        }
        if !self
            .model
            .select(|attempt| attempt.rail == rail.id)
            .is_empty()
        {
            requests.push((patch(&account_path, &json!({"currency": "SEK"})), CONFLICT));
            requests.push((patch(&rail_path, &json!({"account": "missing"})), CONFLICT));
        }
        requests
    }

    /// Adds records that no payout uses, so that they can be deleted.
    async fn add_and_delete_records(&mut self) -> Checked {
        let account =
            json!({"name": "Spare", "iban": "SE4550000000058398257466", "currency": "SEK"});
        self.api.succeed(patch("/accounts/spare", &account)).await?;
        let sepa = json!({"account": "spare", "scheme": "sepa"});
        self.expect_rejection(0, patch("/rails/spare", &sepa), BadRequest)
            .await?;
        self.api
            .succeed(patch(
                "/rails/spare",
                &json!({"account": "spare", "scheme": "test"}),
            ))
            .await?;
        self.expect_rejection(0, delete("/accounts/spare"), CONFLICT)
            .await?;
        self.api
            .succeed(patch(
                "/webhooks/spare",
                &json!({"url": format!("{URL}/spare")}),
            ))
            .await?;
        self.api.succeed(delete("/webhooks/spare")).await?;
        self.api.succeed(delete("/rails/spare")).await?;
        self.api.succeed(delete("/accounts/spare")).await?;
        self.expect_rejection(0, delete("/accounts/spare"), NotFound)
            .await
    }
}
