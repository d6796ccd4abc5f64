//! The files that the bank writes. They are built by hand so that they cannot share a bug with the engine.

use super::bank::{Account, Transfer};
use holdfast_money::{Currency, Date};

fn document(name: &str, root: &str, body: &str) -> String {
    let count = if root == "PmtRtr" {
        "<NbOfTxs>1</NbOfTxs>"
    } else {
        ""
    };
    format!(
        r#"<Document xmlns="urn:iso:std:iso:20022:tech:xsd:{name}"><{root}><GrpHdr><MsgId>BANK</MsgId>{count}</GrpHdr>{body}</{root}></Document>"#
    )
}

fn amount(tag: &str, amount: i64, currency: Currency) -> String {
    format!(
        r#"<{tag} Ccy="{currency}">{}</{tag}>"#,
        currency.major(amount.abs())
    )
}

fn signed(minor: i64, currency: Currency) -> String {
    format!(
        "{}<CdtDbtInd>{}</CdtDbtInd>",
        amount("Amt", minor, currency),
        if minor < 0 { "DBIT" } else { "CRDT" }
    )
}

fn reason(tag: &str, code: Option<&str>) -> String {
    code.map(|code| format!("<{tag}><Rsn><Cd>{code}</Cd></Rsn></{tag}>"))
        .unwrap_or_default()
}

/// Builds a pain.002 status report for a whole file.
pub(super) fn file_status(file: &str, status: &str, code: Option<&str>) -> String {
    let group = format!(
        "<OrgnlGrpInfAndSts><OrgnlMsgId>{file}</OrgnlMsgId><GrpSts>{status}</GrpSts>{}</OrgnlGrpInfAndSts>",
        reason("StsRsnInf", code)
    );
    document("pain.002.001.10", "CstmrPmtStsRpt", &group)
}

/// Builds a pacs.002 status report for one transfer.
pub(super) fn status(it: &Transfer, status: &str, code: Option<&str>) -> String {
    let own = format!(
        "<TxInfAndSts><OrgnlEndToEndId>{}</OrgnlEndToEndId><TxSts>{status}</TxSts>{}</TxInfAndSts>",
        it.echoed_reference(),
        reason("StsRsnInf", code)
    );
    document("pacs.002.001.10", "FIToFIPmtStsRpt", &own)
}

/// Builds a pacs.004 or an ACH return.
pub(super) fn returned(it: &Transfer, code: &str) -> String {
    if it.ach.is_some() {
        return ach(it, it.amount, &format!("99{code}"), "");
    }
    let (back, why) = (
        amount("RtrdIntrBkSttlmAmt", it.amount, Currency::EUR),
        reason("RtrRsnInf", Some(code)),
    );
    document(
        "pacs.004.001.09",
        "PmtRtr",
        &format!(
            "<TxInf><OrgnlEndToEndId>{}</OrgnlEndToEndId>{back}{why}</TxInf>",
            it.echoed_reference()
        ),
    )
}

/// Builds a camt.029 that rejects a recall.
pub(super) fn recall_refused(end_to_end: &str) -> String {
    let own = format!(
        "<CxlDtls><TxInfAndSts><OrgnlEndToEndId>{end_to_end}</OrgnlEndToEndId><TxCxlSts>RJCR</TxCxlSts></TxInfAndSts></CxlDtls>"
    );
    format!(
        r#"<Document xmlns="urn:iso:std:iso:20022:tech:xsd:camt.029.001.09"><RsltnOfInvstgtn><Assgnmt><Id>BANK</Id></Assgnmt>{own}</RsltnOfInvstgtn></Document>"#
    )
}

/// Builds a notification of change with a corrected account number.
pub(super) fn correction(it: &Transfer, account: &str) -> String {
    ach(it, 0, "98C01", account)
}

/// Builds an ACH file with one response. Every second one omits the entry's id.
fn ach(it: &Transfer, amount: i64, kind: &str, data: &str) -> String {
    let [header, batch, entry] = it.ach.as_ref().expect("it is an ACH entry");
    let (bank, trace) = (&entry[3..11], &entry[79..]);
    let (id, class) = (
        if trace.ends_with(['0', '2', '4', '6', '8']) {
            &entry[39..54]
        } else {
            ""
        },
        if amount == 0 { "COR" } else { &batch[50..53] },
    );
    let sums = format!("00{bank}{:012}{amount:012}", 0);
    let lines = [
        header.clone(),
        format!("{}{class}{}", &batch[..50], &batch[53..]),
        format!(
            "6{}1{}{amount:010}{id:15}{}1{trace}",
            &entry[1..2],
            &entry[3..29],
            &entry[54..78]
        ),
        format!("7{kind}{trace}      {bank}{data:44}{trace}"),
        format!(
            "8{}000002{sums}{}{:25}{}",
            &batch[1..4],
            &batch[40..50],
            "",
            &batch[79..]
        ),
        format!("900000100000100000002{sums}"),
    ];
    lines.join("\n")
}

/// Builds the transaction details of an entry that references a transfer.
pub(super) fn detail(it: &Transfer, minor: i64, code: Option<&str>) -> String {
    format!(
        "<TxDtls><Refs><EndToEndId>{}</EndToEndId></Refs>{}{}</TxDtls>",
        it.echoed_reference(),
        signed(minor, Currency::EUR),
        reason("RtrInf", code)
    )
}

/// Builds the details of an entry that references only a file.
pub(super) fn batch(file: &str) -> String {
    format!("<Btch><PmtInfId>{file}</PmtInfId></Btch>")
}

/// Builds an entry for a statement or a notification.
pub(super) fn entry(
    number: usize,
    day: Date,
    (minor, currency): (i64, Currency),
    details: &str,
    text: &str,
) -> String {
    let head = format!(
        "{}<Sts><Cd>BOOK</Cd></Sts><BookgDt><Dt>{day}</Dt></BookgDt><AcctSvcrRef>B{number}</AcctSvcrRef>",
        signed(minor, currency)
    );
    format!("<Ntry>{head}<NtryDtls>{details}</NtryDtls><AddtlNtryInf>{text}</AddtlNtryInf></Ntry>")
}

/// Builds a camt.054 notification.
pub(super) fn notification(account: &Account, entry: &str) -> String {
    document(
        "camt.054.001.08",
        "BkToCstmrDbtCdtNtfctn",
        &format!(
            "<Ntfctn><Id>N</Id><Acct><Id>{}</Id></Acct>{entry}</Ntfctn>",
            account.xml
        ),
    )
}

/// Builds a camt.053 statement with the entries since the previous one.
pub(super) fn statement(account: &Account, day: Date) -> String {
    let balance = |kind: &str, minor| {
        format!(
            "<Bal><Tp><CdOrPrtry><Cd>{kind}</Cd></CdOrPrtry></Tp>{}<Dt><Dt>{day}</Dt></Dt></Bal>",
            signed(minor, account.currency)
        )
    };
    let (opening, closing) = (
        balance("OPBD", account.stated),
        balance("CLBD", account.balance),
    );
    let body = format!(
        "<Stmt><Id>S</Id><Acct><Id>{}</Id></Acct>{opening}{closing}{}</Stmt>",
        account.xml, account.entries
    );
    document("camt.053.001.08", "BkToCstmrStmt", &body)
}
