//! The ISO 20022 messages that the bank writes. They are built by hand so that they cannot share a bug with the engine.

use crate::payouts::{
    calendar::date,
    catalog::{Account, Currency},
    model::Statement,
};

pub(crate) use holdfast_node_harness::xml::element;

pub fn document(name: &str, root: &str, body: &str) -> String {
    let count = if root == "PmtRtr" {
        "<NbOfTxs>1</NbOfTxs>"
    } else {
        ""
    };
    let content = element(
        root,
        &format!("<GrpHdr><MsgId>BANK</MsgId>{count}</GrpHdr>{body}"),
    );
    format!(r#"<Document xmlns="urn:iso:std:iso:20022:tech:xsd:{name}">{content}</Document>"#)
}

pub fn money(name: &str, amount: i64, currency: Currency) -> String {
    format!(
        r#"<{name} Ccy="{}">{}</{name}>"#,
        currency.code,
        currency.format(amount.abs())
    )
}

pub fn signed(amount: i64, currency: Currency) -> String {
    money("Amt", amount, currency) + &element("CdtDbtInd", if amount < 0 { "DBIT" } else { "CRDT" })
}

pub fn reason(name: &str, code: Option<&str>) -> String {
    code.map(|code| element(&format!("{name}/Rsn/Cd"), code))
        .unwrap_or_default()
}

/// Builds the status of one transfer. `original` identifies it.
pub fn transaction_status(original: &str, status: &str, code: Option<&str>) -> String {
    element(
        "TxInfAndSts",
        &format!(
            "{original}<TxSts>{status}</TxSts>{}",
            reason("StsRsnInf", code)
        ),
    )
}

pub fn pacs_002(transactions: &str) -> String {
    document("pacs.002.001.10", "FIToFIPmtStsRpt", transactions)
}

/// Builds a pain.002 with a status for the whole message, and optionally those of transactions.
pub fn group_status(file: &str, status: &str, code: Option<&str>, transactions: &str) -> String {
    let group = format!(
        "<OrgnlMsgId>{file}</OrgnlMsgId><GrpSts>{status}</GrpSts>{}",
        reason("StsRsnInf", code)
    );
    let mut body = element("OrgnlGrpInfAndSts", &group);
    if !transactions.is_empty() {
        body += &element(
            "OrgnlPmtInfAndSts",
            &(element("OrgnlPmtInfId", file) + transactions),
        );
    }
    document("pain.002.001.10", "CstmrPmtStsRpt", &body)
}

/// Builds a pain.002 with a status for the file's only batch.
pub(super) fn batch_status(file: &str, status: &str, code: Option<&str>) -> String {
    let batch = format!(
        "<OrgnlPmtInfId>{file}</OrgnlPmtInfId><PmtInfSts>{status}</PmtInfSts>{}",
        reason("StsRsnInf", code)
    );
    let body =
        element("OrgnlGrpInfAndSts/OrgnlMsgId", file) + &element("OrgnlPmtInfAndSts", &batch);
    document("pain.002.001.03", "CstmrPmtStsRpt", &body)
}

pub fn pacs_004(original: &str, amount: i64, currency: Currency, code: &str) -> String {
    let returned = money("RtrdIntrBkSttlmAmt", amount, currency) + &reason("RtrRsnInf", Some(code));
    document(
        "pacs.004.001.09",
        "PmtRtr",
        &element("TxInf", &format!("{original}{returned}")),
    )
}

pub fn camt_029(end_to_end: &str, status: &str) -> String {
    let transaction = element("OrgnlEndToEndId", end_to_end) + &element("TxCxlSts", status);
    let body = element("Assgnmt/Id", "BANK") + &element("CxlDtls/TxInfAndSts", &transaction);
    let content = element("RsltnOfInvstgtn", &body);
    format!(
        r#"<Document xmlns="urn:iso:std:iso:20022:tech:xsd:camt.029.001.09">{content}</Document>"#
    )
}

/// Builds the details of an entry that refer to a transfer.
pub fn details(end_to_end: &str, amount: i64, currency: Currency, code: Option<&str>) -> String {
    let content = element("Refs/EndToEndId", end_to_end)
        + &signed(amount, currency)
        + &reason("RtrInf", code);
    element("TxDtls", &content)
}

/// An entry of a statement or a notification.
#[derive(Default)]
pub(super) struct Entry {
    /// The bank's unique reference. It is empty in a notification.
    pub reference: String,
    pub amount: i64,
    pub details: String,
    pub text: &'static str,
    pub is_charge: bool,
    pub is_pending: bool,
}

impl Entry {
    pub fn to_xml(&self, currency: Currency, day: i64) -> String {
        let optional = |path: &str, content: &str| match content.trim() {
            "" => String::new(),
            content => element(path, content),
        };
        let parts = [
            signed(self.amount, currency),
            element("Sts/Cd", if self.is_pending { "PDNG" } else { "BOOK" }),
            element("BookgDt/Dt", &date(day)),
            optional("AcctSvcrRef", &self.reference),
            element(
                "BkTxCd/Domn/Fmly/SubFmlyCd",
                if self.is_charge { "CHRG" } else { "OTHR" },
            ),
            element("NtryDtls", &self.details),
            optional("AddtlNtryInf", &format!("{} {}", self.text, self.reference)),
        ];
        element("Ntry", &parts.concat())
    }
}

fn account_id(account: &Account) -> String {
    let path = match account.holder.iban_country() {
        Some(_) => "Acct/Id/IBAN",
        None => "Acct/Id/Othr/Id",
    };
    element(path, account.holder.account)
}

pub(super) fn camt_054(account: &Account, entries: &str) -> String {
    let body = element(
        "Ntfctn",
        &format!("<Id>N</Id>{}{entries}", account_id(account)),
    );
    document("camt.054.001.08", "BkToCstmrDbtCdtNtfctn", &body)
}

pub(super) fn camt_052(account: &Account, entries: &str) -> String {
    let body = element(
        "Rpt",
        &format!("<Id>R</Id>{}{entries}", account_id(account)),
    );
    document("camt.052.001.08", "BkToCstmrAcctRpt", &body)
}

/// Builds a statement. `booked` has the amounts of the entries that are not pending.
pub(super) fn camt_053(statement: &Statement, day: i64, booked: &[i64], entries: &str) -> String {
    let sum = |name: &str, sign: i64| {
        let total = booked.iter().map(|amount| (sign * amount).max(0)).sum();
        element(
            &format!("{name}/Sum"),
            &statement.account.currency.format(total),
        )
    };
    let count = element("TtlNtries/NbOfNtries", &booked.len().to_string());
    let summary = count + &sum("TtlCdtNtries", 1) + &sum("TtlDbtNtries", -1);
    let balance = |kind, amount| {
        let amount = signed(amount, statement.account.currency);
        element(
            "Bal",
            &(element("Tp/CdOrPrtry/Cd", kind) + &amount + &element("Dt/Dt", &date(day))),
        )
    };
    let parts = [
        format!(
            "<Id>S{0}</Id><ElctrncSeqNb>{0}</ElctrncSeqNb>",
            statement.number
        ),
        account_id(&statement.account),
        balance("OPBD", statement.opening),
        balance("CLBD", statement.closing),
        element("TxsSummry", &summary),
        entries.to_owned(),
    ];
    document(
        "camt.053.001.08",
        "BkToCstmrStmt",
        &element("Stmt", &parts.concat()),
    )
}
