//! Sends payouts in every form of file, of which the random rails of a seed cover only a few. The bank checks them as usual.

use super::Workload;
use crate::{
    calendar::QUARTER_HOUR,
    catalog::{
        ACCOUNTS, BELGIAN_REFERENCE, EEA_PAYEES, FOREIGN_PAYEES, Party, Rail, Scheme, US_PAYEES,
    },
    model::{Attempt, Order},
};
use holdfast_harness::expect::Checked;
use serde_json::json;
use std::time::Duration;

/// The rails, each with the index of its account and its form of file.
const DIALECTS: [(&str, Scheme, usize, &str); 8] = [
    ("sepa-9", Scheme::Sepa, 0, "pain.001"),
    ("sepa-3", Scheme::Sepa, 0, "version 3"),
    ("sepa-interbank", Scheme::SepaInstant, 0, "pacs.008"),
    ("wire-3", Scheme::Wire, 0, "version 3"),
    ("wire-yen", Scheme::Wire, 4, "pacs.008"),
    ("instant-9", Scheme::Instant, 2, "pain.001"),
    ("ach-balanced", Scheme::AchSameDay, 2, "balanced"),
    ("ach-plain", Scheme::Ach, 2, "nacha"),
];

fn payments(scheme: Scheme) -> &'static [(Party, Option<&'static str>)] {
    match scheme {
        Scheme::Sepa | Scheme::SepaInstant => &[
            (EEA_PAYEES[4], Some(BELGIAN_REFERENCE[0])),
            (FOREIGN_PAYEES[1], Some("Müller & Söhne")),
        ],
        Scheme::Wire => &[(FOREIGN_PAYEES[1], Some("RF18539007547034"))],
        Scheme::Instant => &[(US_PAYEES[1], None)],
        // The file must sort these by their entry class.
        _ => &[
            (US_PAYEES[3], Some("Freight")),
            (US_PAYEES[2], None),
            (US_PAYEES[4], None),
        ],
    }
}

impl Workload {
    pub(super) async fn send_all_dialects(&mut self) -> Checked {
        for (id, scheme, account, form) in DIALECTS {
            let account = ACCOUNTS[account];
            if !self.model.accounts.contains(&account) {
                self.add_account(account).await?;
            }
            let mut rail = Rail::new(id, scheme, account);
            let mut fields = json!({"account": account.id, "scheme": scheme.name()});
            rail.is_version_3 = form == "version 3";
            rail.is_balanced = form == "balanced";
            match form {
                "version 3" => {
                    rail.format = "pain.001";
                    fields["pain_version"] = 3.into();
                }
                "balanced" => fields["balanced"] = true.into(),
                format => rail.format = format,
            }
            fields["format"] = rail.format.into();
            self.store_rail(rail.clone(), fields).await?;
            self.send_dialect(&rail).await?;
        }

        // ACH settles at its deadline, even if that is the only thing to happen.
        let is_open =
            |attempt: &Attempt| attempt.rail == "ach-plain" && attempt.status.is_at_bank();
        if let Some(id) = self.model.select(is_open).pop() {
            let deadline = self.model[id].reports.deadline;
            for time in [deadline - QUARTER_HOUR, deadline] {
                self.set_time(time);
                self.world.sleep(Duration::from_millis(1_100)).await;
                self.sync().await?;
            }
        }
        Ok(())
    }

    async fn send_dialect(&mut self, rail: &Rail) -> Checked {
        for (payee, reference) in payments(rail.scheme) {
            self.number += 1;
            let order = Order {
                amount: self.number.into(),
                payee: *payee,
                recipient: None,
                reference: reference.map(str::to_owned),
                source: None,
                rail: Some(rail.id),
                on: None,
                arrive_by: None,
                ..self.draw_order(rail)
            };
            self.create(order).await?;
            self.sync().await?;
        }
        self.send_rail(Some(rail.id)).await?;
        self.sync().await?;

        if let Some(id) = self.model.select(|attempt| attempt.rail == rail.id).pop() {
            self.recall_attempt(id).await?;
        }
        self.sync().await
    }
}
