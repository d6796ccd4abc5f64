//! camt, MT940, BAI2 and OFX.

use crate::{error, file, options, summary};
use holdfast_statement::{Format, is_statement, read};

pub const CAMT: &str = r#"<Envelope><Document><BkToCstmrDbtCdtNtfctn><Ntfctn><Acct><Id><IBAN>NO9386011117947</IBAN></Id></Acct>
<Ntry><Amt Ccy="EUR">29.50</Amt><CdtDbtInd>CRDT</CdtDbtInd><BookgDt><Dt>2027-02-01</Dt></BookgDt><AcctSvcrRef>B1</AcctSvcrRef><NtryDtls>
<TxDtls><Refs><AcctSvcrRef>T1</AcctSvcrRef><EndToEndId>E1</EndToEndId></Refs><Amt Ccy="EUR">10</Amt><RmtInf><Ustrd>Invoice 7</Ustrd></RmtInf></TxDtls>
<TxDtls><Amt Ccy="EUR">20</Amt><RmtInf><Strd><RfrdDocInf><RfrdDocNb>8</RfrdDocNb></RfrdDocInf></Strd></RmtInf></TxDtls></NtryDtls></Ntry>
<Ntry><Amt Ccy="EUR">5</Amt><CdtDbtInd>CRDT</CdtDbtInd><Sts>PDNG</Sts></Ntry>
<Ntry><Amt Ccy="CHF">7</Amt><CdtDbtInd>DBIT</CdtDbtInd><RvslInd>true</RvslInd><BookgDt><Dt>2027-02-02</Dt></BookgDt></Ntry>
</Ntfctn></BkToCstmrDbtCdtNtfctn></Document></Envelope>"#;

pub const MT940: &str = ":20:A\n:25:1/2\n:28C:7/1\n:60F:C270201EUR100,\n:61:270201D80,NTRFNONREF//B1\n:86:116?20EREF+P-A1?21KREF+F 1?22SVWZ+Rent\n\
    :62M:C270201EUR20,\n-\n:20:A\n:25:1/2\n:28C:7/2\n:60M:C270201EUR20,\n:61:270202C80,NTRFNONREF\n:86:/RTRN/AC04/EREF/P-A1/REMI/Rent\n\
    :61:270202D101,NCHGNONREF\n:62F:D270202EUR1,\n-";

pub const BAI2: &str = "01,1,77,270201,0600,1,,,2/\n02,77,1,1,270201,,USD,2/\n03,4400,,010,100,,/\n88,015,23100,,/\n\
    16,142,24000,S,1,2,3,B1,C1,Invoice 7, 1/2\n88,and 8\n16,698,1000,D,1,0,1000,,/\n49,48200,6/\n\
    03,4401,CAD/\n16,555,5,V,270201,,B2,/\n49,5,3/\n98,48205,2,11/\n99,48205,1,13/\n";

pub const OFX: &str = "OFXHEADER:100\n\n<OFX><STMTRS><CURDEF>USD<BANKACCTFROM><ACCTID>4400</BANKACCTFROM><BANKTRANLIST><DTEND>20270202\n\
    <STMTTRN><TRNTYPE>CREDIT<DTPOSTED>20270201120000[-5:EST]<TRNAMT>240.00<FITID>9<NAME>A &amp; B & C<BANKACCTTO><ACCTID>55</BANKACCTTO><MEMO>Invoice 7</STMTTRN>\n\
    <STMTTRN><TRNTYPE>FEE</TRNTYPE><DTPOSTED>20270202</DTPOSTED><TRNAMT>-1,5</TRNAMT><ORIGCURRENCY><CURSYM>EUR</ORIGCURRENCY></STMTTRN></BANKTRANLIST>\n\
    <LEDGERBAL><BALAMT>300<DTASOF>20270202090000</LEDGERBAL><AVAILBAL><BALAMT>1</AVAILBAL></STMTRS></OFX>\n";

#[test]
fn camt_is_split_by_transaction_and_currency() {
    let file = file(CAMT);
    assert_eq!(
        summary(&file),
        "NO9386011117947 EUR ..: [1000, 2000, -50] | NO9386011117947 CHF ..: [-700]"
    );
    assert_eq!((file.format, file.skipped), (Format::Camt054, 1));

    let lines = &file.statements[0].lines;
    assert_eq!(
        (lines[0].reference.as_deref(), lines[0].text.as_str()),
        (Some("T1"), "Invoice 7")
    );
    assert_eq!(lines[0].end_to_end, ["E1"]);
    assert_eq!(
        (lines[1].reference.as_deref(), lines[1].text.as_str()),
        (Some("B1"), "8")
    );
    assert!(file.statements[1].is_provisional && file.statements[1].lines[0].returned.is_some());
}

#[test]
fn camt_lines_preserve_legacy_payout_ids() {
    let hash = xxhash_rust::xxh3::xxh3_128(
        ["NO9386011117947", "2027-02-01", "1000", "T1", "E1"]
            .join("\0")
            .as_bytes(),
    );
    let expected = format!(
        "5172{}",
        data_encoding::BASE32HEX_NOPAD.encode(&hash.to_be_bytes())
    );
    assert_eq!(file(CAMT).statements[0].lines[0].legacy_id, Some(expected));
}

#[test]
#[allow(clippy::disallowed_methods, reason = "this test reads files")]
fn public_samples_are_read_if_they_are_statements() {
    let Some(directory) = holdfast_fixtures::public("iso20022/markets") else {
        return;
    };
    for entry in std::fs::read_dir(directory).expect("a folder") {
        let path = entry.expect("an entry").path();
        let bytes = std::fs::read(&path).expect("a file");
        let body = holdfast_iso20022::read(&bytes).map(|message| message.body);
        let expected = matches!(body, Ok(holdfast_iso20022::Body::Statements(_)));
        assert_eq!(
            (is_statement(&bytes), read(&bytes, &options(&[])).is_ok()),
            (expected, expected),
            "{path:?}"
        );
    }
}

#[test]
fn mt940_pages_form_one_statement() {
    let file = file(MT940);
    assert_eq!(summary(&file), "1/2 EUR 10000..-100: [-8000, 8000, -10100]");
    assert_eq!(file.statements[0].sequence, Some(7));

    let lines = &file.statements[0].lines;
    assert_eq!(
        [&lines[0].end_to_end[0], &lines[1].end_to_end[0]],
        ["P-A1"; 2]
    );
    assert_eq!(lines[0].batch.as_deref(), Some("F 1"));
    assert_eq!(
        lines[1]
            .returned
            .as_ref()
            .and_then(|returned| returned.code.as_deref()),
        Some("AC04")
    );
    assert!(lines[2].is_charge && !lines[0].is_charge && lines[0].returned.is_none());
}

#[test]
fn mt942_is_provisional() {
    let file = file(
        ":20:A\n:25:1\n:34F:CHF0,\n:13D:2702011200+0100\n:61:270201C5,NTRFNONREF\n:90D:0CHF0,\n:90C:1CHF5,",
    );
    assert_eq!(summary(&file), "1 CHF ..: [500]");
    assert!(file.format == Format::Mt942 && file.statements[0].is_provisional);
}

#[test]
fn bai2_has_accounts_continuations_and_type_codes() {
    let read = file(BAI2);
    assert_eq!(
        summary(&read),
        "4400 USD 100..23100: [24000, -1000] | 4401 CAD ..: [-5]"
    );
    assert_eq!(
        read.statements,
        file(
            &BAI2
                .replace("1/2\n", "1/2/")
                .replace("and 8", "and 8/")
                .replace('\n', "")
        )
        .statements
    );

    assert_eq!(
        read.statements,
        file(&BAI2.replace("/\n02", "/ 02")).statements
    );

    let lines = &read.statements[0].lines;
    assert_eq!(
        (lines[0].reference.as_deref(), lines[0].text.as_str()),
        (Some("B1"), "Invoice 7, 1/2 and 8 C1")
    );
    assert!(lines[1].is_charge && read.statements[1].lines[0].returned.is_some());
    assert!(
        !read.statements[0].is_provisional
            && file(&BAI2.replace("USD,2", "USD,3")).statements[0].is_provisional
    );
}

#[test]
fn a_statement_that_does_not_add_up_is_rejected() {
    for text in [
        &MT940[..MT940.rfind(":61:").expect("an entry")],
        &MT940.replace("D80,", "D8,"),
        &MT940
            .replace("60M:C270201EUR20,", "60M:C270201EUR21,")
            .replace("D101,", "D102,"),
        &BAI2.replace("142,24000", "142,2400"),
        &BAI2.replace("16,142", "16,451"),
        &BAI2.replace("88,and 8\n", ""),
        &BAI2[..BAI2.find("99,").expect("a trailer")],
    ] {
        assert!(error(text).contains("balance"), "{text}");
    }
}

#[test]
fn ofx_has_a_closing_balance_only_within_its_period() {
    let read = file(OFX);
    assert_eq!(summary(&read), "4400 USD ..30000: [24000, -150]");
    let line = &read.statements[0].lines[0];
    assert_eq!(
        (
            line.name.as_deref(),
            line.account.as_deref(),
            line.text.as_str()
        ),
        (Some("A & B & C"), Some("55"), "Invoice 7")
    );

    for date in ["20270201", "20270203"] {
        assert_eq!(
            file(&OFX.replace("20270202090000", date)).statements[0].closing,
            None
        );
    }
    assert!(error(&OFX.replace("ORIGCURRENCY", "CURRENCY")).contains("is in EUR"));
    for end in (30..OFX.len() - 2).step_by(7) {
        assert!(error(&OFX[..end]).contains("incomplete"), "{end}");
    }
}

#[test]
fn only_statement_formats_are_sniffed() {
    assert!(
        [CAMT, MT940, BAI2, OFX]
            .iter()
            .all(|text| is_statement(text.as_bytes()))
    );
    for text in [
        "",
        "Date,Amount\n2027-02-01,5",
        "01,a,b,c,d,e",
        "101 121042882",
        "<Document><CstmrPmtStsRpt><A>camt.053</A>",
    ] {
        assert!(!is_statement(text.as_bytes()), "{text}");
    }
}

#[test]
fn bai2_is_recognised_with_any_form_of_its_creation_time() {
    for time in ["14:59:35", "14:59", "145935", "759", ""] {
        let mut fields = Vec::from_iter(BAI2.splitn(6, ','));
        fields[4] = time;
        assert_eq!(summary(&file(&fields.join(","))), summary(&file(BAI2)));
    }
}
