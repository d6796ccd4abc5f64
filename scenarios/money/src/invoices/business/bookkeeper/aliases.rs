//! A first day whose statement is imported through the routes of invoices and payouts, during a rolling upgrade. The bank
//! book must not pay or book any of its lines twice.

use super::{Bookkeeper, CUSTOMERS, THIRD_PARTY};
use crate::invoices::{
    bank_account::{Format, Purpose, Transfer},
    check::{Check, compare},
};
use bytes::Bytes;
use holdfast_client::{Call, Effect};
use holdfast_sim::plan::Action;
use http::Method;
use serde_json::json;

/// The version that selects the plans with this day.
const UPGRADE_FROM: u32 = 16;

impl Bookkeeper {
    /// Bills and imports one day, if the plan has an upgrade from [`UPGRADE_FROM`].
    pub(super) async fn import_through_aliases(&mut self) -> Check {
        let mut events = self.world.events().into_iter();
        if !events.any(|event| matches!(event.action, Action::Upgrade { from: UPGRADE_FROM })) {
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
        if self.rng.chance(0.5) {
            self.api.expect(&upload("/v1/payouts/inbox")).await?;
        }
        Ok(())
    }
}
