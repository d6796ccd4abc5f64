//! Statuses and the answers to recalls, whose levels inherit from each other.

use crate::{euros, fault, items, some, xml};
use holdfast_iso20022::{Level, ReasonKind, Verdict, reason};

fn report(group: &str, batch: &str) -> String {
    xml(&format!(
        "Document{{CstmrPmtStsRpt{{GrpHdr{{MsgId{{S}}}}
        OrgnlGrpInfAndSts{{OrgnlMsgId{{M}} OrgnlMsgNmId{{pain.001.001.09}} {group}}}
        OrgnlPmtInfAndSts{{OrgnlPmtInfId{{B}} {batch}}}}}}}"
    ))
}

#[test]
fn missing_transaction_status_is_inferred_from_group_status_and_reason() {
    let transactions = "TxInfAndSts{OrgnlEndToEndId{bare}}
        TxInfAndSts{OrgnlEndToEndId{coded} StsRsnInf{Rsn{Cd{AC04}}}}";
    let outcome = |group: &str| {
        let statuses = items!(Statuses, report(group, transactions));
        let show = |status: &holdfast_iso20022::Status| {
            let id = status.refs.end_to_end.as_ref()?;
            Some(format!(
                "{id} {} {}",
                status.code,
                status.reason.code.as_ref()?
            ))
        };
        let count = statuses
            .iter()
            .filter(|status| status.level == Level::Transaction)
            .count();
        let shown: Vec<String> = statuses.iter().filter_map(show).collect();
        assert_eq!(shown.len(), count);
        shown
    };
    assert_eq!(outcome("GrpSts{ACWC}"), [""; 0]);
    assert_eq!(outcome("GrpSts{PART}"), ["coded RJCT AC04"]);
    assert_eq!(
        outcome("GrpSts{RJCT} StsRsnInf{Rsn{Cd{DU01}}}"),
        ["bare RJCT DU01", "coded RJCT AC04"]
    );
}

#[test]
fn a_groups_reason_is_reported_whatever_other_groups_say() {
    let statuses = items!(
        Statuses,
        xml("Document{FIToFIPmtStsRpt{GrpHdr{MsgId{S}}
        OrgnlGrpInfAndSts{OrgnlMsgId{M1} GrpSts{ACSP}} OrgnlGrpInfAndSts{OrgnlMsgId{M2} StsRsnInf{Rsn{Cd{FF01}}}}}}")
    );
    let codes = Vec::from_iter(statuses.iter().map(|status| status.code.as_str()));
    assert_eq!(codes, ["ACSP", ""]);
}

#[test]
fn a_batchs_reason_is_reported_whatever_other_batches_say() {
    let batches = "PmtInfSts{ACSP}} OrgnlPmtInfAndSts{OrgnlPmtInfId{B2} StsRsnInf{Rsn{Cd{FF01}}}";
    let statuses = items!(Statuses, report("", batches));
    let codes = Vec::from_iter(statuses.iter().map(|status| status.code.as_str()));
    assert_eq!(codes, ["ACSP", ""]);
}

#[test]
fn interbank_transaction_status_is_matched_to_its_original_group() {
    let statuses = items!(
        Statuses,
        xml("Document{FIToFIPmtStsRpt{GrpHdr{MsgId{S}}
        OrgnlGrpInfAndSts{OrgnlMsgId{M1} GrpSts{RJCT}} OrgnlGrpInfAndSts{OrgnlMsgId{M2} GrpSts{ACSP}}
        TxInfAndSts{OrgnlGrpInf{OrgnlMsgId{M2}} OrgnlTxId{T2}}
        TxInfAndSts{OrgnlGrpInf{OrgnlMsgId{M1}} OrgnlEndToEndId{NOTPROVIDED} OrgnlTxId{T1}
            StsRsnInf{Rsn{Prtry{X1}} AddtlInf{no} AddtlInf{way}} OrgnlTxRef{IntrBkSttlmAmt@EUR{7}}}}}")
    );
    let levels: Vec<Level> = statuses.iter().map(|status| status.level).collect();
    assert_eq!(levels, [Level::Transaction, Level::Group, Level::Group]);
    let first = &statuses[0];
    assert_eq!(
        (&first.refs.transaction, &first.refs.end_to_end),
        (&some("T1"), &None)
    );
    assert_eq!(
        (&first.reason.code, &first.reason.text),
        (&some("X1"), &some("no way"))
    );
    assert_eq!(first.money, Some(euros(700)));
}

#[test]
fn resolution_uses_the_innermost_cancellation_status() {
    let verdicts = |status: &str, details: &str| {
        let text = xml(&format!(
            "Document{{RsltnOfInvstgtn{{Assgnmt{{Id{{A}}}} RslvdCase{{Id{{C}}}} Sts{{Conf{{{status}}}}} {details}}}}}"
        ));
        let resolutions = items!(Resolutions, text);
        assert!(
            resolutions
                .iter()
                .all(|resolution| resolution.case == some("C"))
        );
        Vec::from_iter(resolutions.iter().map(|resolution| resolution.verdict))
    };
    let two = "CxlDtls{OrgnlPmtInfAndSts{OrgnlPmtInfId{B}
        TxInfAndSts{OrgnlEndToEndId{1} TxCxlSts{RJCR}} TxInfAndSts{OrgnlEndToEndId{2}}}}";
    assert_eq!(
        verdicts("CNCL", two),
        [Verdict::Rejected, Verdict::Accepted]
    );
    assert_eq!(verdicts("PECR", two), [Verdict::Rejected, Verdict::Pending]);
    assert_eq!(verdicts("RJCR", ""), [Verdict::Rejected]);
    let group = "CxlDtls{OrgnlGrpInfAndSts{OrgnlMsgId{M} GrpCxlSts{ACCR}}}";
    assert_eq!(verdicts("PDCR", group), [Verdict::Accepted]);
}

#[test]
fn returns_must_add_up_to_their_total() {
    let text = xml(
        "Document{PmtRtr{GrpHdr{MsgId{R} NbOfTxs{1} TtlRtrdIntrBkSttlmAmt@EUR{10}}
        TxInf{RtrdIntrBkSttlmAmt@EUR{9.5}}}}",
    );
    assert_eq!(
        fault(&text),
        "line 1, GrpHdr/TtlRtrdIntrBkSttlmAmt: the sum is 10, but the amounts add up to 9.50"
    );
}

#[test]
fn reason_codes_map_to_reason_kinds() {
    let kinds = ["ac04", "CNOR", "TM01", "AM05", "XX99"].map(|code| Some(reason(code)?.kind));
    use ReasonKind::*;
    assert_eq!(
        kinds,
        [
            Some(Account),
            Some(Rail),
            Some(Timing),
            Some(Duplicate),
            None
        ]
    );
}

#[test]
fn invalid_responses_name_their_element() {
    #[rustfmt::skip]
    let cases = [
        ("FIToFIPmtStsRpt{GrpHdr{MsgId{S}} TxInfAndSts{} TxInfAndSts{TxSts{ACSC} OrgnlIntrBkSttlmAmt@EUR{-1}}}", "TxInfAndSts[2]/OrgnlIntrBkSttlmAmt: `-1`"),
        ("FIToFIPmtStsRpt{GrpHdr{MsgId{S}} OrgnlGrpInfAndSts{} OrgnlGrpInfAndSts{GrpSts{ACCP} OrgnlIntrBkSttlmAmt{1}}}", "OrgnlGrpInfAndSts[2]/OrgnlIntrBkSttlmAmt: "),
        ("FIToFIPmtStsRpt{GrpHdr{MsgId{ }}}", "MsgId is missing"),
        ("Other{1}", "none of the messages"),
        ("PmtRtr{GrpHdr{MsgId{R}} TxInf{RtrdIntrBkSttlmAmt@EUR{5}}}", "NbOfTxs is missing"),
        ("PmtRtr{GrpHdr{MsgId{R} NbOfTxs{2}} TxInf{RtrdIntrBkSttlmAmt@EUR{5}}}", "GrpHdr/NbOfTxs: "),
        ("PmtRtr{GrpHdr{MsgId{R} NbOfTxs{1} CtrlSum{1}} TxInf{RtrdIntrBkSttlmAmt@EUR{5}}}", "GrpHdr/CtrlSum: "),
        ("PmtRtr{GrpHdr{MsgId{R} NbOfTxs{1} TtlRtrdIntrBkSttlmAmt@SEK{5}} TxInf{RtrdIntrBkSttlmAmt@EUR{5}}}", "GrpHdr/TtlRtrdIntrBkSttlmAmt: "),
        ("FIToFIPmtCxlReq{Assgnmt{Id{R}} CtrlData{NbOfTxs{2}} Undrlyg{TxInf{OrgnlIntrBkSttlmAmt@EUR{5}}}}", "CtrlData/NbOfTxs: the count is 2, but there are 1"),
        ("FIToFIPmtCxlReq{Assgnmt{Id{R}} CtrlData{NbOfTxs{1} CtrlSum{6}} Undrlyg{TxInf{OrgnlIntrBkSttlmAmt@EUR{5}}}}", "CtrlData/CtrlSum: "),
    ];
    for (message, expected) in cases {
        let error = fault(&xml(&format!("Document{{{message}}}")));
        assert!(error.contains(expected), "{error}");
    }
}

#[test]
fn a_report_may_have_an_old_root_and_any_number_of_transactions() {
    let transactions = "TxInfAndSts{}".repeat(2_001);
    let text = report("GrpSts{ACCP}", &transactions).replace("CstmrPmtStsRpt", "pain.002.001.02");
    assert_eq!(items!(Statuses, text).len(), 1);
}
