//! Statements in the forms in which banks send them.

use crate::{day, euros, fault, items, some, xml};
use holdfast_iso20022::{is_xml, read};

/// A statement in the style of version 2, with a batch, a return whose parties are swapped, a fee and a pending entry.
pub fn statement() -> String {
    xml("Document{BkToCstmrStmt{GrpHdr{MsgId{M}} Stmt{Id{S} Acct{Id{IBAN{OWN}}}
    Bal{Tp{CdOrPrtry{Cd{PRCD}}} Amt@EUR{10} CdtDbtInd{CRDT} Dt{Dt{2027-01-03+01:00}}}
    Bal{Tp{CdOrPrtry{Cd{CLBD}}} Amt@EUR{16.5} CdtDbtInd{DBIT} Dt{Dt{2027-01-04}}}
    TxsSummry{TtlNtries{NbOfNtries{3}} TtlDbtNtries{Sum{31.50}}}
    Ntry{Amt@EUR{30.50000} CdtDbtInd{DBIT} Sts{BOOK} BookgDt{DtTm{2027-01-04T23:30:00-05:00}}
      NtryDtls{Btch{PmtInfId{B} NbOfTxs{2}}
        TxDtls{Refs{EndToEndId{E1}} AmtDtls{TxAmt{Amt@EUR{20}}} RltdPties{Cdtr{Nm{Müller &amp; Söhne}}}}}
      NtryDtls{TxDtls{AmtDtls{InstdAmt{Amt@USD{12}}} RmtInf{Ustrd{a} Strd{CdtrRefInf{Ref{b}}}}}}}
    Ntry{Amt@EUR{5} CdtDbtInd{CRDT} Sts{BOOK} ValDt{Dt{2027-01-04}} NtryDtls{TxDtls{
      RltdPties{Dbtr{Nm{Payee}} DbtrAcct{Id{IBAN{THEIRS}}} CdtrAcct{Id{IBAN{OWN}}}} RtrInf{Rsn{Cd{AC04}}}}}}
    Ntry{Amt@EUR{1} CdtDbtInd{DBIT} Sts{BOOK} BookgDt{Dt{2027-01-04}} BkTxCd{Domn{Fmly{SubFmlyCd{CHRG}}}}}
    Ntry{Amt@EUR{99} CdtDbtInd{DBIT} Sts{PDNG}}}}}")
}

#[test]
fn entries_and_details_have_signed_amounts_and_are_classified() {
    let statement = items!(Statements, statement()).remove(0);
    assert_eq!(
        statement.opening.map(|balance| balance.date),
        Some(day("2027-01-03"))
    );
    assert_eq!(statement.closing.map(|balance| balance.amount), Some(-1650));
    let [batch, back, fee, pending] = &statement.entries[..] else {
        panic!("four entries");
    };
    assert_eq!(
        (batch.money, batch.date),
        (euros(-3050), Some(day("2027-01-04")))
    );
    assert_eq!((&batch.refs.batch, batch.count), (&some("B"), Some(2)));
    let first = &batch.details[0];
    let second = &batch.details[1];
    assert_eq!(
        (first.amount, &first.name),
        (Some(-2000), &some("Müller & Söhne"))
    );
    assert_eq!((second.amount, second.text.as_str()), (None, "a b"));
    assert!(back.is_return && !batch.is_return);
    assert_eq!(back.details[0].account, some("THEIRS"));
    assert!(fee.is_charge && !batch.is_charge);
    assert!(fee.is_booked && !pending.is_booked);
}

#[test]
fn xml_encoding_and_syntax_variants_parse_identically() {
    let plain = statement();
    let utf16 = format!("\u{feff}{plain}");
    let latin = format!("<?xml version='1.0' encoding='ISO-8859-1'?>{plain}");
    let forms: [Vec<u8>; 7] = [
        utf16.encode_utf16().flat_map(u16::to_le_bytes).collect(),
        latin.chars().map(|c| c as u8).collect(),
        format!("\u{feff}\r\n<E><AppHdr><MsgId>H</MsgId></AppHdr>{plain}<Sig/></E>").into(),
        plain.replace('<', "<n:").replace("<n:/", "</n:").into(),
        plain.replace('>', ">\r\n\t").replace("</", " </").into(),
        plain.replace("&amp;", "<![CDATA[&]]><!-- x -->").into(),
        plain.replace('ü', "&#xFC;").replace('"', "'").into(),
    ];
    for (at, form) in forms.iter().enumerate() {
        assert!(is_xml(form), "form {at}");
        assert_eq!(read(form), read(plain.as_bytes()), "form {at}");
    }
    assert!(!is_xml(b"101 021000021"));
}

#[test]
fn interim_balances_are_validated_but_not_returned_as_closing() {
    let closing = "<Cd>CLBD</Cd></CdOrPrtry>";
    for interim in [
        "<Cd>CLBD</Cd></CdOrPrtry><SubTp><Cd>INTM</Cd></SubTp>",
        "<Cd>ITBD</Cd></CdOrPrtry>",
    ] {
        let page = statement().replace(closing, interim);
        let read = items!(Statements, page).remove(0);
        assert!(read.opening.is_some() && read.closing.is_none());
        assert!(fault(&page.replace("16.5", "16.6")).contains("closing balance"));
    }
}

#[test]
fn errors_identify_the_line_element_and_rule() {
    #[rustfmt::skip]
    let cases = [
        (">16.5<", ">16.4<", "line 3, Stmt/Bal[2]: the opening balance of 10.00 EUR and booked entries of -26.50 EUR do not give the closing balance of -16.40 EUR"),
        (">1<", ">1.001<", "line 11, Stmt/Ntry[3]/Amt: 1.001 has more decimals than EUR, which has 2"),
        (">1<", ">-1<", "line 11, Stmt/Ntry[3]/Amt: `-1` is no amount such as 1234.50, with a point and no sign"),
        (">3<", ">5<", "line 4, Stmt/TxsSummry/TtlNtries/NbOfNtries: the count is 5, but there are 4"),
        ("EUR\">1<", "USD\">1<", "line 2, Stmt/Bal: the balances and the booked entries are not all in EUR"),
        ("PDNG", "BOOK", "line 12, Stmt/Ntry[4]: a booked entry needs BookgDt or ValDt"),
        ("2027-01-03", "03.01.2027", "line 2, Stmt/Bal/Dt/Dt: `03.01.2027+01:00` is no date such as 2027-01-31"),
        ("</Stmt></BkToCstmrStmt></Document>", "", "line 12, Stmt: the file ends inside this element"),
        ("<Document>", "<!DOCTYPE d><Document>", "line 1: a document type declaration is not allowed"),
    ];
    for (from, to, expected) in cases {
        assert_eq!(fault(&statement().replace(from, to)), expected);
    }
    assert!(fault(&statement().repeat(2)).ends_with("a second message"));
}

#[test]
fn invalid_values_and_sums_name_their_element() {
    #[rustfmt::skip]
    let cases = [
        ("<ValDt><Dt>2027-01-04", "<ValDt><Dt>2027-01-041", "Stmt/Ntry[2]/ValDt/Dt: "),
        ("<ValDt><Dt>2027-01-04", "<ValDt><Dt>2027/01-04", "Stmt/Ntry[2]/ValDt/Dt: "),
        ("<ValDt>", "<RvslInd>maybe</RvslInd><ValDt>", "Stmt/Ntry[2]/RvslInd: "),
        ("DBIT</CdtDbtInd> <Sts>", "DEBT</CdtDbtInd> <Sts>", "Stmt/Ntry[1]/CdtDbtInd: "),
        ("EUR\">5<", "QEUR\">5<", "Stmt/Ntry[2]/Amt: "),
        ("EUR\">16.5<", "USD\">16.5<", "Stmt/Bal: "),
        (">31.50<", ">31.51<", "TtlDbtNtries/Sum: "),
        ("</TxsSummry>", "<TtlCdtNtries><Sum>6</Sum></TtlCdtNtries></TxsSummry>", "TtlCdtNtries/Sum: "),
    ];
    let pending = xml("Ntry{Amt@EUR{99} CdtDbtInd{DBIT} Sts{PDNG}}");
    for (from, to, expected) in cases {
        let error = fault(&statement().replace(&pending, "").replace(from, to));
        assert!(error.contains(expected), "{error}");
    }
}

#[test]
fn a_summary_is_checked_only_if_the_statement_is_complete() {
    let miscounted = statement().replace(">3<", ">5<");
    for (number, is_last, is_valid) in [(1, true, false), (1, false, true), (2, true, true)] {
        let page = xml(&format!(
            "StmtPgntn{{PgNb{{{number}}} LastPgInd{{{is_last}}}}}"
        ));
        let text = miscounted.replace("<Acct>", &(page + "<Acct>"));
        assert_eq!(read(text.as_bytes()).is_ok(), is_valid, "{text}");
    }

    let report = miscounted.replace("BkToCstmrStmt", "BkToCstmrAcctRpt");
    assert_eq!(items!(Statements, report.replace("Stmt>", "Rpt>")).len(), 1);
    // A summary may count the pending entries too.
    let with_pending = statement().replace(">3<", ">4<").replace("31.50", "130.50");
    assert_eq!(items!(Statements, with_pending).len(), 1);
}

#[test]
fn an_intermediate_opening_balance_must_lead_to_the_closing_one() {
    let balance = xml(
        "Bal{Tp{CdOrPrtry{Cd{OPBD}} SubTp{Cd{INTM}}} Amt@EUR{2} CdtDbtInd{CRDT} Dt{Dt{2027-01-04}}}",
    );
    let page = statement().replace("<TxsSummry>", &(balance + "<TxsSummry>"));
    assert!(fault(&page).contains("Stmt/Bal[2]: the opening balance of 2.00 EUR"));
}
