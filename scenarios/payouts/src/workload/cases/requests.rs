//! Repeated ids, duplicates and invalid lists.

use super::{PAYEE, SEPA_COLUMNS, Workload, order};
use crate::{
    api::{post, upload},
    json::expect_fields,
    model::CONFLICT,
};
use holdfast_harness::expect::{Checked, expect_equal};
use serde_json::{Value, json};

const RAIL: &str = "reports-single";

impl Workload {
    pub(super) async fn check_requests(&mut self) -> Checked {
        self.check_repeated_ids().await?;
        self.check_duplicates().await?;
        self.check_invalid_lists().await
    }

    /// Only an id with a space may be repeated in all upper or all lower case, and only with the same content.
    async fn check_repeated_ids(&mut self) -> Checked {
        let same = Value::Null;
        let orders = [
            ("Rent May", same.clone(), Ok("Rent May")),
            ("RENT MAY", same.clone(), Ok("Rent May")),
            ("rent may", same.clone(), Ok("Rent May")),
            (
                "Rent May",
                json!({"reference": " ", "on": "1970-01-01"}),
                Ok("Rent May"),
            ),
            ("Rent may", same.clone(), Err(CONFLICT)),
            ("other", json!({"amount": "1.06"}), Err(CONFLICT)),
            ("Rent May", json!({"amount": "4.01"}), Err(CONFLICT)),
            (
                "Rent May",
                json!({"iban": "ES9121000418450200051332"}),
                Err(CONFLICT),
            ),
            ("Rent May", json!({"reference": "May"}), Err(CONFLICT)),
            (
                "Rent May",
                json!({"source": "liabilities:other"}),
                Err(CONFLICT),
            ),
            ("Rent May", json!({"on": "2026-01-01"}), Err(CONFLICT)),
        ];
        for (id, changes, predicted) in orders {
            let reply = self
                .api
                .expect(0, order(id, RAIL, &changes), &predicted)
                .await?
                .json();
            expect_equal("response", id, predicted.ok(), reply["id"].as_str())?;
        }
        Ok(())
    }

    /// A payout duplicates any earlier one that may be paid, if their reference has at least four digits or names a bill.
    async fn check_duplicates(&mut self) -> Checked {
        let orders = [
            ("short-1", "Flat 123", 0),
            ("short-2", "Flat 123", 0),
            ("named-1", "Invoice 117", 0),
            ("named-2", "Inv. 0117", 1),
            ("bill-1", "Bill 1234", 0),
            ("bill-2", "BILL-1234", 1),
            ("bill-3", "bill 12 34", 1),
        ];
        for (id, reference, missing) in orders {
            let reply = self
                .api
                .succeed(order(id, RAIL, &json!({"reference": reference})))
                .await?;
            expect_fields(
                "as-predicted",
                id,
                &json!({"approvals_missing": missing}),
                &reply["attempts"][0],
            )?;
            if id == "bill-2" {
                self.api.succeed(post("/bill-2/cancel")).await?;
            }
        }
        Ok(())
    }

    /// An error lists the first 20 invalid rows.
    async fn check_invalid_lists(&mut self) -> Checked {
        // The first list has invalid ids, and the second amounts that the rail does not allow.
        for (prefix, amount) in [("row*", "5.00"), ("row-", "1000000000.00")] {
            let rows = (0..22).map(|index| format!("{prefix}{index},{amount},{PAYEE},\n"));
            let list = format!("{SEPA_COLUMNS}\n{}", Vec::from_iter(rows).concat());
            let call = upload(&format!("/lists?rail={RAIL}&currency=EUR"), &list);
            let error = self.expect_error(call, "\nrow 2: ").await?;
            expect_equal(
                "response",
                format!("the rows in {error}"),
                20,
                error.matches("\nrow ").count(),
            )?;
        }
        Ok(())
    }
}
