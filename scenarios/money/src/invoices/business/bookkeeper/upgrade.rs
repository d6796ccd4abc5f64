//! The day before a rolling upgrade from the last release, in which invoices and payouts import statements by themselves.
//! The bank book must later take their lines over without paying or booking any twice.

use super::{Bookkeeper, CUSTOMERS, THIRD_PARTY};
use crate::invoices::{
    bank_account::{Format, Purpose, Transfer},
    business::RELEASED,
    check::{Check, compare},
};
use bytes::Bytes;
use holdfast_client::{Call, Effect};
use holdfast_sim::plan::Action;
use http::Method;
use serde_json::json;

impl Bookkeeper {
    /// Bills and imports one day, if the cluster starts with the last release. Every line is one that the old rules and
    /// the new ones match alike, because the upgrade may come at any moment.
    pub(super) async fn work_before_upgrade(&mut self) -> Check {
        let mut events = self.world.events().into_iter();
        if !events.any(|event| matches!(event.action, Action::Upgrade { from: RELEASED })) {
            return Ok(());
        }

        let day = self.begin_day().await?;
        let mut expected = Vec::new();
        for kind in 0..5 {
            let total = 1_000 + 300 * kind;
            self.issue(day, total).await?;
            let invoice = self.invoices.last_mut().expect("it was just issued");
            invoice.is_paid = true;
            let own = CUSTOMERS[invoice.customer];
            let number = invoice.number.as_str();
            let (name, amount, text, state) = match kind {
                0 => (own, total, number, "matched"),
                1 => (own, total / 2, number, "matched"),
                2 => (own, total, "Thanks", "matched"),
                3 => (own, total + 1, number, "unmatched"),
                _ => (THIRD_PARTY, total, "Refund", "unmatched"),
            };
            expected.push(json!({"state": state, "payer": name}));
            let purpose = match name {
                THIRD_PARTY => Purpose::Taxes,
                _ => Purpose::Invoice {
                    excess: (amount - total).max(0),
                },
            };
            self.account.0.push(Transfer {
                day,
                amount,
                purpose,
                name,
                text: text.to_owned(),
                ..Transfer::default()
            });
        }
        self.account.0.push(Transfer {
            day,
            amount: -700,
            name: THIRD_PARTY,
            text: "Tax".to_owned(),
            ..Transfer::default()
        });

        let file = self
            .account
            .file(Format::Statement, &(day..=day))
            .expect("a statement covers any day");
        let upload = |path: &str| Call {
            body: Bytes::from(file.clone()).into(),
            ..Call::new(Method::POST, path, Effect::Command)
        };
        let mut summary = json!({"outgoing": 1, "lines": expected});
        for _ in 0..2 {
            let reply = self.api.expect(&upload("/v1/invoices/statements")).await?;
            compare("import", "a statement", &summary, &reply)?;
            summary["new"] = json!(0);
        }
        self.has_old_entries = self.rng.chance(0.5);
        if self.has_old_entries {
            self.api.expect(&upload("/v1/payouts/inbox")).await?;
        }
        Ok(())
    }
}
