//! References, names, dates and duplicates at the edges of their rules.

use super::{PAYEE, Workload, order, sepa_list};
use crate::{
    api::{post, upload},
    calendar::{DAY, date},
    json::expect_fields,
    text_output,
};
use holdfast_harness::expect::{Checked, expect_equal};
use serde_json::json;

const RAIL: &str = "references";
const BELGIAN: &str = "BE71096123456769";
const SWISS: &str = "CH5604835012345678009";
const QR_IBAN: &str = "CH4431999123000889012";
const QR_REFERENCE: &str = "210000000003139471430009017";

/// Accounts and references, each with the element that the file must have. Without one, the reference is free text.
const REFERENCES: [(&str, &str, &str); 10] = [
    (BELGIAN, "***120345678902***", "<Ref>120345678902<"),
    (BELGIAN, "090/9337/55493", "<Ref>090933755493<"),
    (BELGIAN, "090933755493", ""),
    (BELGIAN, "+++090/9337/55494+++", ""),
    (BELGIAN, "+++90933755493+++", ""),
    (BELGIAN, "rf18 5390 0754 7034", "<Ref>RF18539007547034<"),
    (BELGIAN, "a\"b[c]_d;e|f*&", "<Ustrd>a'b(c)-d,e/f.+<"),
    (SWISS, "+++090/9337/55493+++", ""),
    (SWISS, QR_REFERENCE, ""),
    (QR_IBAN, QR_REFERENCE, "<Prtry>QRR<"),
];

impl Workload {
    pub(super) async fn check_references(&mut self) -> Checked {
        self.add_sepa_account(RAIL, "LT121000011101001000").await?;
        let swiss = json!({"iban": SWISS, "town": "Bern", "country": "CH"});
        self.expect_outcome(order("SWISS", RAIL, &swiss), Err("and the paying account"))
            .await?;
        let address = json!({"town": "Vilnius", "country": "LT"});
        self.set_record(&format!("/accounts/{RAIL}"), address)
            .await?;

        self.check_remittances().await?;
        for (days, expected) in [(400, Ok(())), (401, Err("400 days"))] {
            let on = json!({"on": date(self.model.now / DAY + days), "reference": "x".repeat(140)});
            self.expect_outcome(order(&format!("{days:064}"), RAIL, &on), expected)
                .await?;
        }
        self.check_recurring_payments().await
    }

    async fn check_remittances(&mut self) -> Checked {
        let name = "N".repeat(71);
        for (index, (iban, reference, _)) in REFERENCES.iter().enumerate() {
            let changes = json!({
                "name": name, "iban": iban, "town": "Bern", "country": &iban[..2], "reference": reference,
                "amount": format!("2{index}.00"),
            });
            self.api
                .succeed(order(&format!("REF-{index}"), RAIL, &changes))
                .await?;
        }
        let run = self
            .send_list(RAIL, "EUR", &sepa_list(&[("REF-LAST", "2.00")]))
            .await?;
        let content = self.file_content(run.file("REF-LAST")).await?;

        let transfers = Vec::from_iter(content.split("<CdtTrfTxInf>").skip(1));
        expect_equal(
            "as-ordered",
            "transfers",
            REFERENCES.len() + 1,
            transfers.len(),
        )?;
        for (transfer, (_, reference, element)) in transfers.into_iter().zip(REFERENCES) {
            let remittance = match element {
                "" => format!("<Ustrd>{reference}<"),
                element => element.to_owned(),
            };
            for expected in [remittance, format!("<Nm>{}<", &name[..70])] {
                let subject = format!("whether {transfer} has {expected}");
                expect_equal(
                    "as-ordered",
                    subject,
                    true,
                    transfer.replace("&apos;", "'").contains(&expected),
                )?;
            }
        }
        Ok(())
    }

    /// The same bill is a recurring payment from five days on. Many cancelled copies do not hide the first payout.
    async fn check_recurring_payments(&mut self) -> Checked {
        for (offset, missing) in [(2, 0), (7, 0), (11, 1)] {
            let changes =
                json!({"reference": "Lease 4711", "on": date(self.model.now / DAY + offset)});
            let id = format!("LEASE-{offset}");
            let reply = self.api.succeed(order(&id, RAIL, &changes)).await?;
            expect_fields(
                "as-predicted",
                &id,
                &json!({"approvals_missing": missing}),
                &reply["attempts"][0],
            )?;
        }

        // Without digits in the reference, only a row without an id is a duplicate.
        let target = format!("/lists?rail={RAIL}&currency=EUR&dry_run=true");
        self.api
            .succeed(order("WAGE", RAIL, &json!({"reference": "Wage"})))
            .await?;
        for (column, id, awaiting) in [("Payout id,", "WAGE-2,", 0), ("", "", 1)] {
            let rows = format!("{column}Amount,Name,IBAN,Reference\n{id}4.00,{PAYEE},Wage\n");
            let reply = self.api.succeed(upload(&target, &rows)).await?;
            expect_fields(
                "response",
                &rows,
                &json!({"awaiting_approval": awaiting}),
                &reply,
            )?;
        }

        let bill = json!({"reference": "Bill 8150"});
        self.api.succeed(order("COPY", RAIL, &bill)).await?;
        let rows = (0..15).map(|index| format!("COPY-{index},4.00,{PAYEE},Bill 8150\n"));
        let rows = sepa_list(&[]) + &String::from_iter(rows);
        let list = self.import_list(RAIL, "EUR", &rows).await?;
        self.api
            .succeed(post(&format!("/lists/{list}/cancel")))
            .await?;

        let rows = rows + &format!("COPY-15,4.00,{PAYEE},Bill 8150\nNEW,4.00,{PAYEE},\n");
        let reply = self.api.succeed(upload(&target, &rows)).await?;
        let expected = json!({
            "new": 2, "awaiting_approval": 1, "known": 15, "known_by_id": 15, "known_unpaid": 15,
            "departures": [{"rail": RAIL, "payouts": 2, "total": "8.00"}],
        });
        expect_fields("response", "a list with copies", &expected, &reply)?;
        text_output::check_import(&reply)
    }
}
