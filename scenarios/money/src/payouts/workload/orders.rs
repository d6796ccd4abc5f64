//! Steps that create single payouts.

use super::{Workload, setup::limited_source, violates};
use crate::payouts::{
    api::request,
    calendar::{DAY, date},
    catalog::{BELGIAN_REFERENCE, EEA_PAYEES, FOREIGN_PAYEES, Party, Rail, Scheme, US_PAYEES},
    json::{expect_fields, text},
    model::{CONFLICT, Order, Prediction, Status},
};
use holdfast_client::Call;
use holdfast_harness::expect::Checked;
use http::Method;
use serde_json::{Value, json};

pub(super) const RECIPIENTS: [&str; 3] = ["ann", "bob", "cyd"];

/// Writes a payee's fields as people type them.
fn untidy(fields: &mut Value) {
    for name in ["name", "town"] {
        fields[name] = format!(" {}\n", text(&fields[name]).replace(' ', "  ")).into();
    }
    for name in ["iban", "bic", "country"] {
        fields[name] = text(&fields[name]).to_lowercase().into();
    }
    fields["iban"] = text(&fields["iban"]).replacen('0', " 0", 2).into();
}

fn create_request(order: &Order) -> Call {
    let mut body = match order.recipient {
        Some(recipient) => json!({"recipient": recipient}),
        None => order.payee.fields(),
    };
    if order.recipient.is_none() && order.amount % 3 == 0 {
        untidy(&mut body);
    }
    body["id"] = order.id.clone().into();
    body["amount"] = order.currency.format(order.amount).into();
    body["currency"] = order.currency.code.into();
    body["reference"] = order.reference.clone().into();
    body["source"] = order.source.clone().into();
    body["rail"] = order.rail.into();
    body["speed"] = order.is_fastest.then_some("fastest").into();
    body["on"] = order.on.map(date).into();
    body["arrive_by"] = order.arrive_by.map(date).into();
    request(Method::POST, "", &body)
}

impl Workload {
    pub(super) fn pick_rail(&mut self) -> Rail {
        let rails: Vec<&Rail> = self.model.rails.values().collect();
        (*self.rng.pick(&rails)).clone()
    }

    /// Picks a payee that the rail can mostly reach.
    pub(super) fn pick_payee(&mut self, rail: &Rail) -> Party {
        let all = [&EEA_PAYEES[..], &FOREIGN_PAYEES, &US_PAYEES].concat();
        let mut reachable = all.clone();
        reachable.retain(|payee| rail.can_pay(payee, 1));
        if reachable.is_empty() || self.rng.chance(0.1) {
            reachable = all;
        }

        let mut corrected = reachable.clone();
        corrected.retain(|payee| self.model.corrected(*payee) != *payee);
        if !corrected.is_empty() && self.rng.chance(0.5) {
            reachable = corrected;
        }
        *self.rng.pick(&reachable)
    }

    /// Draws an amount, often at a limit or just above it.
    pub(super) fn draw_amount(&mut self, rail: &Rail) -> i64 {
        let rules = self
            .model
            .rules
            .values()
            .filter(|rule| rule.currency == rail.account.currency);
        let mut limits: Vec<i64> = rules.map(|rule| rule.above).collect();
        limits.extend(rail.daily_limit);
        limits.extend(rail.daily_limit.map(|limit| limit / 2));
        limits.extend([1, rail.max_amount]);
        if self.rng.chance(0.3) {
            return (*self.rng.pick(&limits) + self.rng.range(0, 2) as i64).max(1);
        }
        self.rng.range(100, 400_000) as i64
    }

    fn draw_id(&mut self) -> Option<String> {
        let number = self.number;
        Some(match self.rng.range(0, 10) {
            0 => return None,
            1 => format!("Order {number}/a"),
            2 => format!("Long-{number:026}"),
            3 => format!("Longer-{number:025}"),
            4 => format!("Longest-{number:056}"),
            _ => format!("Pay-{number}"),
        })
    }

    fn draw_reference(&mut self, rail: &Rail, payee: &Party) -> Option<String> {
        let number = self.number;
        Some(match self.rng.range(0, 12) {
            0..7 if rail.scheme == Scheme::Test => {
                (*self.rng.pick(&["test-fail", "test-return", "test-silent"])).to_owned()
            }
            0 => return None,
            1 | 2 => "Rent".to_owned(),
            3 => format!("Flat {number:03}"),
            4 => "RF18539007547034".to_owned(),
            5 => "x".repeat(*self.rng.pick(&[80, 81, 140])),
            7..11 if payee.iban_country() == Some("BE") => (*self
                .rng
                .pick(&[BELGIAN_REFERENCE[0], "+++090/9337/55494+++"]))
            .to_owned(),
            _ => format!("Invoice {number:04}"),
        })
    }

    pub(super) fn draw_order(&mut self, rail: &Rail) -> Order {
        let today = self.model.now / DAY;
        let currency = rail.account.currency;
        let payee = self.pick_payee(rail);
        let mut order = Order {
            id: self.draw_id(),
            amount: self.draw_amount(rail),
            currency,
            payee,
            recipient: None,
            reference: self.draw_reference(rail, &payee),
            source: None,
            rail: (rail.scheme == Scheme::Test || self.rng.chance(0.25)).then_some(rail.id),
            is_fastest: self.rng.chance(0.4),
            on: self
                .rng
                .chance(0.15)
                .then(|| today - 1 + self.rng.range(0, 8) as i64),
            arrive_by: self
                .rng
                .chance(0.1)
                .then(|| today + self.rng.range(0, 4) as i64),
            list: None,
            run: None,
        };

        let recipient = *self.rng.pick(&RECIPIENTS);
        let is_reachable = self
            .model
            .recipients
            .get(recipient)
            .is_some_and(|payee| rail.can_pay(payee, 1));
        order.recipient = self
            .rng
            .chance(if is_reachable { 0.5 } else { 0.03 })
            .then_some(recipient);

        let source = limited_source(currency);
        match self.rng.range(0, 30) {
            0 => order.source = Some("liabilities:unknown".to_owned()),
            1 => order.source = self.model.funds.keys().next().cloned(),
            2 | 3 => {
                order.amount =
                    (self.model.available(&source) - rail.fee + self.rng.range(0, 2) as i64).max(1);
                order.source = Some(source);
            }
            4..8 => order.source = Some(source),
            _ => {}
        }
        order
    }

    pub(super) async fn create_new(&mut self) -> Checked {
        let rail = self.pick_rail();
        let order = self.draw_order(&rail);
        self.create(order).await
    }

    /// Orders a payout like an earlier one, which is either a duplicate or a recurring payment.
    pub(super) async fn create_lookalike(&mut self) -> Checked {
        let Some(id) = self.pick_payout(|attempt| !attempt.status.is_unpaid()) else {
            return Ok(());
        };
        let mut order = Order {
            id: self.draw_id(),
            payee: self.model[id].payee,
            recipient: None,
            arrive_by: None,
            list: None,
            run: None,
            ..self.model.order(id).clone()
        };
        match self.rng.range(0, 6) {
            0 => {
                order.reference = order
                    .reference
                    .map(|text| text.replace("Invoice ", "INVOICE-"))
            }
            1 => order.amount += 1,
            2 => order.payee = *self.rng.pick(&EEA_PAYEES),
            3 | 4 => order.on = Some(self.model[id].slot.arrives + self.rng.range(3, 6) as i64),
            _ => {}
        }
        self.create(order).await
    }

    pub(super) async fn create(&mut self, order: Order) -> Checked {
        let user = self.user();
        let predicted = self.model.create(&order, user);
        if predicted.is_ok_and(|index| self.may_become_duplicate(index)) {
            self.model.payouts.pop();
            return Ok(());
        }

        let response = self
            .api
            .expect(user, create_request(&order), &predicted)
            .await?;
        if let Ok(index) = predicted {
            self.learn_ids(index, &response.json());
        }
        Ok(())
    }

    /// Returns whether only its date distinguishes a new payout from an unsent one. If delays bring the two together,
    /// which of them is held depends on a race.
    fn may_become_duplicate(&self, index: usize) -> bool {
        let new = &self.model[self.model.current(index)];
        self.model.lookalikes(index).into_iter().any(|other| {
            let other = &self.model[self.model.current(other)];
            other.status <= Status::Batched && (other.slot.arrives - new.slot.arrives).abs() >= 5
        })
    }

    /// Records the ids that the service has generated for a new payout.
    pub(super) fn learn_ids(&mut self, index: usize, shown: &Value) {
        let payout = &mut self.model.payouts[index];
        if payout.id.is_empty() {
            payout.id = text(&shown["id"]).to_owned();
        }
        if payout.code.is_empty() {
            let end_to_end = text(&shown["attempts"][0]["end_to_end"]);
            payout.code = end_to_end.trim_end_matches("-A1").to_owned();
        }
    }

    /// Sends an order again under a new `Idempotency-Key`, unchanged or with a difference that must be rejected.
    pub(super) async fn repeat_order(&mut self) -> Checked {
        let mut candidates = self.model.select(|_| true);
        candidates.retain(|id| self.model.order(*id).list.is_none());
        let Some(attempt) = self.pick(&candidates) else {
            return Ok(());
        };
        let id = self.model.payouts[attempt.0].id.clone();
        let original = Order {
            id: Some(id.clone()),
            ..self.model.order(attempt).clone()
        };

        let mut order = original.clone();
        match self.rng.range(0, 10) {
            0 => order.amount += 1,
            1 => order.reference = Some("Another".to_owned()),
            2 => order.source = Some("liabilities:another".to_owned()),
            3 => order.on = Some(self.model.now / DAY + 30),
            4 => order.recipient = Some("another"),
            5 if order.recipient.is_none() => {
                order.payee = Party {
                    account: "DE27100777770209299700",
                    ..EEA_PAYEES[0]
                }
            }
            6 | 7 => order.id = Some(id.to_lowercase()),
            _ => {}
        }
        let is_folded = id.contains(' ') && order.id != original.id;
        let predicted: Prediction = if order == original || is_folded {
            Ok(())
        } else {
            Err(CONFLICT)
        };

        let user = self.user();
        let response = self.api.send(user, create_request(&order)).await?;
        response.check(&predicted).map_err(violates("idempotent"))?;
        self.verified[attempt.0] = None;
        match predicted {
            Ok(()) => expect_fields(
                "idempotent",
                "the repeated payout",
                &json!({"id": id}),
                &response.json(),
            ),
            Err(_) => Ok(()),
        }
    }
}
