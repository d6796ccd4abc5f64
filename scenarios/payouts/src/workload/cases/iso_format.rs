//! The encodings and envelopes of ISO 20022 messages, and errors that must name their line and element.

use super::{Workload, statements::statement};
use crate::{
    api::upload,
    bank::xml::{self, element, signed},
    catalog::EUR,
    json::expect_fields,
};
use holdfast_harness::expect::Checked;
use serde_json::json;

/// 1 January 2026.
const DAY: i64 = 20_454;

/// Builds a status report that says nothing.
pub(super) fn empty_report(file: &str) -> String {
    xml::pacs_002(&element("OrgnlGrpInfAndSts/OrgnlMsgId", file))
}

fn balance(kind: &str, is_intermediate: bool, amount: i64) -> String {
    let subtype = if is_intermediate {
        element("SubTp/Cd", "INTM")
    } else {
        String::new()
    };
    let kind = element("Tp", &(element("CdOrPrtry/Cd", kind) + &subtype));
    element(
        "Bal",
        &(kind + &signed(amount, EUR) + &element("Dt/DtTm", "2026-01-01T23:30:00-05:00")),
    )
}

/// Builds a statement with a credit of 7.00 for an account that is not ours. `head` precedes the entry.
fn foreign_statement(head: &str) -> String {
    let content = statement(
        &element("IBAN", "PT50000201231234567890154"),
        EUR,
        &[(700, DAY, String::new())],
    );
    content.replace("<Ntry>", &format!("{head}\n<Ntry>"))
}

fn invalid_reports() -> Vec<(String, &'static str)> {
    let amount = |text: &str| format!("<OrgnlIntrBkSttlmAmt{text}</OrgnlIntrBkSttlmAmt>");
    let second = |text| {
        xml::pacs_002(&format!(
            "\n<TxInfAndSts/>\n{}",
            xml::transaction_status(&amount(text), "ACSC", None)
        ))
    };
    let group = element(
        "OrgnlGrpInfAndSts",
        &(element("GrpSts", "ACCP") + &amount(">1")),
    );
    let report = empty_report("FILE");
    let recall = |control: &str| {
        let transaction = element("Undrlyg/TxInf", &amount(" Ccy=\"EUR\">5"));
        element(
            "Document/FIToFIPmtCxlReq",
            &(element("Assgnmt/Id", "R") + &element("CtrlData", control) + &transaction),
        )
    };
    vec![
        (
            second(" Ccy=\"EUR\">1.001"),
            "line 3, TxInfAndSts[2]/OrgnlIntrBkSttlmAmt: 1.001 has more decimals",
        ),
        (
            second(" Ccy=\"EUR\">-1"),
            "line 3, TxInfAndSts[2]/OrgnlIntrBkSttlmAmt: `-1`",
        ),
        (
            xml::pacs_002(&format!("<OrgnlGrpInfAndSts/>{group}")),
            "line 1, OrgnlGrpInfAndSts[2]/OrgnlIntrBkSttlmAmt: ",
        ),
        (
            report.replace("<MsgId>BANK</MsgId>", "<MsgId> </MsgId>"),
            "MsgId is missing",
        ),
        (element("Envelope", &report.repeat(2)), "second message"),
        (format!("<!DOCTYPE Document>{report}"), "line 1"),
        (element("Document/Other", "1"), "none of the messages"),
        (
            xml::pacs_004("", 500, EUR, "MS03").replace("<NbOfTxs>1</NbOfTxs>", ""),
            "NbOfTxs is missing",
        ),
        (
            recall("<NbOfTxs>2</NbOfTxs>"),
            "line 1, CtrlData/NbOfTxs: the count is 2, but there are 1",
        ),
        (
            recall("<NbOfTxs>1</NbOfTxs><CtrlSum>6</CtrlSum>"),
            "line 1, CtrlData/CtrlSum: ",
        ),
        (" \n".to_owned(), "empty"),
        (
            "Date,Amount\n2026-01-01,5\n".to_owned(),
            "neither an ACH file nor",
        ),
    ]
}

fn invalid_statements() -> Vec<(String, &'static str)> {
    let plain = foreign_statement("");
    let opening = balance("OPBD", false, 100);
    let page = [
        opening.clone(),
        balance("OPBD", true, 200),
        balance("CLBD", false, 800),
    ];
    let in_dollars = balance("CLBD", false, 800).replace("EUR", "USD");
    vec![
        (plain.replace("BookgDt", "Other"), "line 2, Stmt/Ntry[1]: "),
        (
            plain.replace("2026-01-01", "2026-01-011"),
            "line 2, Stmt/Ntry[1]/BookgDt/Dt: ",
        ),
        (
            plain.replace("2026-01-01", "2026/01-01"),
            "line 2, Stmt/Ntry[1]/BookgDt/Dt: ",
        ),
        (
            plain.replace("</Ntry>", "<RvslInd>maybe</RvslInd></Ntry>"),
            "line 2, Stmt/Ntry[1]/RvslInd: ",
        ),
        (foreign_statement(&page.concat()), "line 1, Stmt/Bal[3]: "),
        (
            foreign_statement(&(balance("ITBD", false, 100) + &balance("ITBD", false, 801))),
            "line 1, Stmt/Bal[2]: ",
        ),
        (
            foreign_statement(&(opening.clone() + &in_dollars)),
            "line 1, Stmt/Bal: ",
        ),
        (
            foreign_statement(&(opening + &balance("CLBD", false, 800)).replace("EUR", "USD")),
            "line 1, Stmt/Bal: ",
        ),
        (
            foreign_statement(
                &(element("StmtPgntn", "<PgNb>1</PgNb><LastPgInd>1</LastPgInd>") + &summary()),
            ),
            "line 1, Stmt/TxsSummry/TtlNtries/NbOfNtries: ",
        ),
    ]
}

/// Builds a summary that counts two entries.
fn summary() -> String {
    element("TxsSummry/TtlNtries/NbOfNtries", "2")
}

fn valid_statements() -> [(&'static str, String); 4] {
    let page = |content| foreign_statement(&(element("StmtPgntn", content) + &summary()));
    let pending = element("Ntry", &(signed(900, EUR) + &element("Sts", "PDNG")));
    let balances = balance("PRCD", false, -100) + &balance("CLBD", false, 600);
    let report =
        foreign_statement(&(balance("ITBD", false, 1) + &balance("ITBD", false, 2) + &summary()));
    let report = report
        .replace("BkToCstmrStmt", "BkToCstmrAcctRpt")
        .replace("Stmt>", "Rpt>");
    [
        (
            "a first page",
            page("<PgNb>1</PgNb><LastPgInd>false</LastPgInd>"),
        ),
        (
            "a last page",
            page("<PgNb>2</PgNb><LastPgInd>true</LastPgInd>"),
        ),
        (
            "a pending entry",
            foreign_statement(&(balances + &summary() + &pending)),
        ),
        ("a report", report.replace("camt.053", "camt.052")),
    ]
}

impl Workload {
    pub(super) async fn check_iso_format(&mut self) -> Checked {
        for (content, error) in invalid_reports().into_iter().chain(invalid_statements()) {
            self.expect_error(upload("/inbox", &content), error).await?;
        }
        // The only record is the finding about the account.
        for (subject, content) in valid_statements() {
            self.read_response(subject, &content, [1, 0, 1]).await?;
        }

        let report = xml::group_status("Fïle", "ACCP", None, "");
        let wide = format!("\u{feff}{report}");
        let header = element("AppHdr/BizMsgIdr", "HEADER");
        let forms: [(&str, Vec<u8>); 5] = [
            (
                "UTF-16",
                wide.encode_utf16().flat_map(u16::to_le_bytes).collect(),
            ),
            (
                "Latin-1",
                report.chars().map(|letter| letter as u8).collect(),
            ),
            (
                "an envelope",
                format!("\n{}\n\u{1a}", element("Envelope", &(header + &report))).into(),
            ),
            (
                "an old root",
                report.replace("CstmrPmtStsRpt", "pain.002.001.02").into(),
            ),
            // The limit of 2,000 children does not apply to transactions.
            (
                "many transactions",
                xml::group_status("FILE", "ACCP", None, &"<TxInfAndSts/>".repeat(2_001)).into(),
            ),
        ];
        for (subject, content) in forms {
            let reply = self.send_response(subject, &content).await?.json();
            expect_fields(
                "answers-read",
                subject,
                &json!({"format": "pain.002", "facts": 1, "unmatched": 0}),
                &reply,
            )?;
        }
        Ok(())
    }
}
