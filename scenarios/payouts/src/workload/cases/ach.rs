//! Notifications of change and returns for ACH payouts, and the layouts in which banks send ACH files.

use super::{
    Run, Workload,
    statements::{code, statement},
    status,
};
use crate::{
    api::post,
    bank::{
        nacha::{Records, response, without_id},
        xml::element,
    },
    catalog::USD,
    json::expect_fields,
};
use holdfast_harness::expect::{Checked, expect_equal};
use serde_json::{Value, json};

const ACCOUNT: &str = "checking";
const NUMBER: &str = "5500778899";
const ROUTING: &str = "231380104";
const PAYOUTS: usize = 8;

/// The corrections that cannot be applied. They need review.
const UNCLEAR_CHANGES: [(&str, &str); 7] = [
    ("C01", "12/34?"),
    ("C02", "021000022"),
    ("C02", "021000021 7"),
    ("C05", "42"),
    ("C05", "20"),
    ("C06", "556622"),
    ("C09", "EMPLOYEE 7"),
];

/// Returns one notification of change per payout but the last, with the details that later files must have.
fn changes() -> [(&'static str, &'static str, Value); PAYOUTS - 1] {
    let routing = "021000021";
    [
        ("C01", "778899", json!({"account_number": "778899"})),
        ("C02", routing, json!({"routing": routing})),
        (
            "C03",
            "021000021   4455",
            json!({"routing": routing, "account_number": "4455"}),
        ),
        ("C04", "Eva Stone", json!({"name": "Eva Stone"})),
        ("C05", "32", json!({"savings": true})),
        (
            "C06",
            "5566 22",
            json!({"account_number": "5566", "savings": false}),
        ),
        (
            "C07",
            "0210000211234567890123456032",
            json!({"routing": routing, "account_number": "12345678901234560", "savings": true}),
        ),
    ]
}

/// Replaces the account in an entry, and removes its id.
fn with_account(records: &Records, account: &str) -> Records {
    let mut records = without_id(records.clone());
    records[2].replace_range(12..29, &format!("{account:17}"));
    records
}

impl Workload {
    pub(super) async fn check_ach_responses(&mut self) -> Checked {
        self.add_ach_account(ACCOUNT, NUMBER).await?;
        let rows = (0..PAYOUTS)
            .map(|index| format!("ENTRY-{index},1{index}.50,Eva Marsh,{ROUTING},88000{index}\n"));
        let rows = format!(
            "Payout id,Amount,Name,Routing number,Account number\n{}",
            Vec::from_iter(rows).concat()
        );
        let run = self.send_list(ACCOUNT, "USD", &rows).await?;

        let file = self.file_content(run.file("ENTRY-0")).await?;
        let lines = Vec::from_iter(file.lines());
        let entries = lines
            .iter()
            .filter(|line| line.starts_with('6') && line.len() == 94);
        let entries =
            Vec::from_iter(entries.map(|entry| [lines[0], lines[1], entry].map(str::to_owned)));
        expect_equal("as-ordered", "ACH entries", PAYOUTS, entries.len())?;

        self.check_layouts(&lines).await?;
        self.check_changes(&entries).await?;
        self.check_ach_returns(&run, &entries).await?;
        self.check_corrected_recipient().await
    }

    /// A recipient has not changed if it was corrected as its bank asked.
    async fn check_corrected_recipient(&mut self) -> Checked {
        let recipient =
            json!({"name": "Eva Marsh", "routing": ROUTING, "account_number": "880000"});
        self.set_record("/recipients/eva", recipient).await?;
        let rows = "Payout id,Amount,Recipient id\nCORRECTED,9.50,eva\n";
        let list = self.import_list(ACCOUNT, "USD", rows).await?;
        self.await_status(&list, "approved").await?;
        self.set_record("/recipients/eva", json!({"account_number": "778899"}))
            .await?;
        self.api
            .succeed(post(&format!("/send?rail={ACCOUNT}")))
            .await?;
        self.await_status(&list, "sent").await.map(drop)
    }

    async fn check_layouts(&mut self, lines: &[&str]) -> Checked {
        let records = lines.iter().filter(|line| !line.starts_with("9999"));
        let trimmed = Vec::from_iter(records.map(|line| line.trim_end()));
        let layouts = [
            (
                "CRLF and marks",
                format!("\u{feff}{}\r\n\u{1a}", lines.join("\r\n")),
                1,
            ),
            ("CR and blank lines", lines.join("  \r\r") + "\0\0", 1),
            ("no line breaks", lines.concat(), 1),
            (
                "no last padding",
                lines[..trimmed.len()].concat().trim_end().to_owned(),
                1,
            ),
            (
                "two records in the last line",
                lines[..trimmed.len() - 1].join("\n") + trimmed[trimmed.len() - 1],
                1,
            ),
            (
                "wide characters",
                lines
                    .concat()
                    .replacen("Eva", "Éva", 1)
                    .replacen("EVA", "ÉVA", 1),
                1,
            ),
            (
                "joined files",
                [trimmed.join("\n"), lines.join("\n"), trimmed.join("\n")].join("\n"),
                3,
            ),
        ];
        for (subject, content, copies) in layouts {
            self.read_response(subject, &content, [copies * PAYOUTS, 0, 0])
                .await?;
        }
        Ok(())
    }

    async fn check_changes(&mut self, entries: &[Records]) -> Checked {
        let changes = changes();
        let clear = entries
            .iter()
            .zip(&changes)
            .map(|(entry, (code, data, _))| response(entry, code, data));
        let clear = Vec::from_iter(clear).join("\n");
        self.read_response("changes", &clear, [changes.len(), changes.len(), 0])
            .await?;
        self.read_response("repeated changes", &clear, [changes.len(), 0, 0])
            .await?;
        let unclear =
            UNCLEAR_CHANGES.map(|(code, data)| response(&entries[PAYOUTS - 1], code, data));
        self.read_response(
            "unclear changes",
            &unclear.join("\n"),
            [unclear.len(), 0, unclear.len()],
        )
        .await?;

        let notices = self.api.list("/notices?", 100).await?;
        let corrections = changes.into_iter().map(|(.., corrected)| corrected);
        for (index, expected) in corrections.chain([Value::Null]).enumerate() {
            let id = format!("{ROUTING}-88000{index}");
            let notice = notices
                .iter()
                .find(|notice| notice["id"] == id)
                .unwrap_or(&Value::Null);
            expect_equal("listings", &id, &expected, &notice["corrected"])?;
        }
        Ok(())
    }

    async fn check_ach_returns(&mut self, run: &Run, entries: &[Records]) -> Checked {
        let mut other_amount = entries[4].clone();
        other_amount[2].replace_range(29..39, "0000001451");
        let returns = [
            // Without the entry's id, the account must be the given or the corrected one.
            response(&with_account(&entries[0], "778899"), "R01", "TRY LATER"),
            response(&with_account(&entries[1], "000880001"), "R02", ""),
            response(&entries[2], "R98", "SEE LETTER"),
            response(&with_account(&entries[3], "880004"), "R01", ""),
            response(&other_amount, "R01", ""),
            // These are disputes between banks.
            response(&entries[5], "R61", ""),
            response(&entries[5], "R70", ""),
            response(&entries[5], "R71", ""),
            response(&entries[5], "R77", ""),
            response(&entries[5], "C61", ""),
            response(&entries[5], "C69", ""),
        ];
        self.read_response("ACH returns", &returns.join("\n"), [11, 3, 8])
            .await?;
        let returned = |code| json!({"status": "returned", "reason": {"code": code}});
        let expected = json!({
            "ENTRY-0": returned("R01"), "ENTRY-1": returned("R02"), "ENTRY-2": returned("R98"),
            "ENTRY-3": status("sent"), "ENTRY-4": status("sent"), "ENTRY-5": status("sent"),
        });
        self.expect_attempts(run, "after ACH returns", expected)
            .await?;

        // A credit without references is for one return, or for all that no statement has shown.
        let day = self.file_day(run.file("ENTRY-0")).await?;
        let credits = [1_150, 2_301, 2_300].map(|amount| (amount, day, code("RRTN")));
        let content = statement(&element("Othr/Id", NUMBER), USD, &credits);
        self.read_response("credits of returns", &content, [3, 2, 1])
            .await?;
        let credited = json!({"is_credited": true});
        let expected = json!({"ENTRY-0": credited, "ENTRY-1": credited, "ENTRY-2": credited});
        self.expect_attempts(run, "after credits", expected).await?;

        // A credit may also arrive before its return.
        let content = statement(
            &element("Othr/Id", NUMBER),
            USD,
            &[(1_650, day, code("RRTN"))],
        );
        self.read_response("an early credit", &content, [1, 0, 1])
            .await?;
        self.read_response(
            "a late return",
            &response(&entries[6], "R01", ""),
            [1, 1, 0],
        )
        .await?;
        self.expect_attempts(run, "after a late return", json!({"ENTRY-6": credited}))
            .await?;

        let notices = self.api.list("/notices?", 100).await?;
        let notice = notices
            .iter()
            .find(|notice| notice["id"] == format!("{ROUTING}-880000"))
            .unwrap_or(&Value::Null);
        let expected = json!({"blocked": null, "corrected": {"account_number": "778899"}});
        expect_fields(
            "listings",
            "the notice after a return for lack of funds",
            &expected,
            notice,
        )
    }
}
