//! The requirements for accounts and payees, and the limits of ACH files and of a day.

use super::{Workload, order};
use crate::{
    api::{self, post},
    json::expect_fields,
    text_output,
};
use holdfast_harness::expect::{Checked, expect_equal};
use http::Method;
use serde_json::json;

const ACH: &str = "limits";
const ACH_FILES_PER_DAY: usize = 36;

/// Changes of records, which start with their path, and changes to an [`order`], which start with its rail. The invalid
/// ones are followed by words of their error.
const REQUESTS: &str = r#"
/accounts/trial {"name": "T", "currency": "USD", "account_number": "71", "bic": "CHASUS33", "company_id": "123456789"}
/rails/trial {"account": "trial", "scheme": "ach"} -> ACH needs
/accounts/trial {"bic": "", "routing": "121042882", "currency": "EUR"}
/rails/trial {"account": "trial", "scheme": "ach"} -> ACH needs
/rails/trial {"account": "trial", "scheme": "sepa"} -> SEPA needs
/accounts/trial {"currency": "USD", "company_id": ""}
/rails/trial {"account": "trial", "scheme": "ach"} -> ACH needs
/rails/trial {"account": "trial", "scheme": "instant"}
/rails/trial {"scheme": "wire"} -> cannot be changed
/rails/trial {"format": "nacha"} -> must be nacha
/rails/trial {"balanced": true} -> only to ACH
/rails/trial {"balanced": false, "pain_version": 9, "file_size": 10000}
trial {} -> supports only USD
trial {"currency": "USD", "iban": "", "account_number": "5", "routing": "231380104"}
trial {"currency": "USD", "iban": "", "account_number": "5", "bic": "HABALT22"} -> only domestic
/accounts/references {"iban": "LV80BANK0000435195001"} -> has been used
/rails/domestic {"account": "references", "scheme": "instant"} -> pacs.008 needs
/rails/domestic {"account": "references", "scheme": "instant", "format": "pain.001"}
domestic {"iban": "LT601010012345678901", "bic": "HABALT22"}
domestic {"bic": "AIBKIE2D"} -> only domestic
domestic {} -> needs a `bic`
/rails/urgent {"account": "references", "scheme": "wire", "format": "pain.001"}
/rails/urgent {"pain_version": 4} -> must be 9
urgent {"bic": "AIBKIE2D", "country": "IE"} -> `town`
references {"iban": "CH5604835012345678009", "town": "Bern"} -> outside the EEA
references {"iban": "CH4431999123000889012", "reference": "0210000000003139471430009017"} -> a QR-IBAN
references {"iban": "CH4431999123000889012", "reference": "210000000003139471430009018"} -> a QR-IBAN
references {"name": "Ivan 山"} -> Latin letters
references {"name": "?!"} -> Latin letters
references {"name": "Who?"}
references {"routing": "231380104"} -> cannot be combined
references {"iban": "", "account_number": "7"} -> with a `routing`
"#;

fn ach_list(prefix: &str, amounts: &[&str]) -> String {
    let rows = amounts.iter().enumerate();
    let rows = rows.map(|(index, amount)| {
        format!("{prefix}-{index},{amount},Eva Marsh,231380104,77{index}\n")
    });
    format!(
        "Payout id,Amount,Name,Routing number,Account number\n{}",
        String::from_iter(rows)
    )
}

impl Workload {
    pub(super) async fn check_limits(&mut self) -> Checked {
        for (index, line) in REQUESTS.trim().lines().enumerate() {
            let (request, expected) = match line.split_once(" -> ") {
                Some((request, error)) => (request, Err(error)),
                None => (line, Ok(())),
            };
            let (target, fields) = request.split_once(' ').expect("a target and fields");
            let fields = serde_json::from_str(fields).expect("valid JSON");
            let call = if target.starts_with('/') {
                api::request(Method::PATCH, target, &fields)
            } else {
                order(&format!("LIMIT-{index}"), target, &fields)
            };
            self.expect_outcome(call, expected).await?;
        }

        self.add_ach_account(ACH, "8800112233").await?;
        self.check_balanced_totals().await?;

        let rail = format!("/rails/{ACH}");
        self.set_record(&rail, json!({"daily_limit": "100000010.00"}))
            .await?;
        self.send_all_but_last("DAILY", &["6.00", "4.00", "0.01"])
            .await?;
        // Each ACH file of a day needs its own modifier. Three have been used.
        self.set_record(&rail, json!({"daily_limit": "", "file_size": 1}))
            .await?;
        self.set_outbox_down(true);
        self.send_all_but_last("MANY", &["1.00"; ACH_FILES_PER_DAY - 3 + 1])
            .await
    }

    /// One offset entry must hold the total of a balanced file. It debits the account, and is no payout.
    async fn check_balanced_totals(&mut self) -> Checked {
        self.set_record(&format!("/accounts/{ACH}"), json!({"savings": true}))
            .await?;
        self.set_record(&format!("/rails/{ACH}"), json!({"balanced": true}))
            .await?;
        let rows = ach_list("TOTAL", &["60000000.00", "39999999.99", "0.01"]);
        let run = self.send_list(ACH, "USD", &rows).await?;

        for (payout, payouts, offset) in [("TOTAL-0", 2, 9_999_999_999_i64), ("TOTAL-2", 1, 1)] {
            let content = self.file_content(run.file(payout)).await?;
            let entry = format!("\n637121042882{:17}{offset:010}", "8800112233");
            let subject = format!("whether {content} has the offset {entry}");
            expect_equal("as-ordered", subject, true, content.contains(&entry))?;
            self.read_response("a balanced file", &content, [payouts, 0, 0])
                .await?;
        }
        Ok(())
    }

    /// Sends a list whose last row must wait for the next day.
    async fn send_all_but_last(&mut self, prefix: &str, amounts: &[&str]) -> Checked {
        let list = self
            .import_list(ACH, "USD", &ach_list(prefix, amounts))
            .await?;
        self.await_status(&list, "approved").await?;
        let call = post(&format!("/send?rail={ACH}"));
        let response = self.api.expect(0, call, &Ok(())).await?;
        if response.was_repeated {
            return Ok(());
        }
        let expected = json!({"sent": amounts.len() - 1, "put_off": 1});
        expect_fields("response", prefix, &expected, &response.json())?;
        text_output::check_sent(&response.json())?;
        let cancel = post(&format!("/{prefix}-{}/cancel", amounts.len() - 1));
        self.api.succeed(cancel).await.map(drop)
    }
}
