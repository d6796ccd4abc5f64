//! The validator against the official examples, unit tests and rules, and against files as people save them.
#![allow(
    clippy::disallowed_methods,
    clippy::disallowed_types,
    reason = "these tests read files and run Python"
)]

use holdfast_en16931::{Finding, MAX_BYTES, Report, Syntax, codes, validate};
use holdfast_fixtures::{public, skip};
use proptest::{collection::vec, prelude::*, sample::Index, test_runner::RngSeed};
use std::{
    collections::BTreeSet,
    env, fs,
    path::{Path, PathBuf},
    process::Command,
};

const UBL: &str = include_str!("invoice-ubl.xml");
const CII: &str = include_str!("invoice-cii.xml");

/// Returns the files in the subdirectories of a directory.
fn files(directory: &Path) -> BTreeSet<PathBuf> {
    let list = |directory: &Path| {
        fs::read_dir(directory)
            .unwrap()
            .map(|entry| entry.unwrap().path())
    };
    list(directory)
        .flat_map(|directory| list(&directory))
        .collect()
}

fn report(xml: impl AsRef<[u8]>) -> Report {
    validate(xml.as_ref()).unwrap()
}

fn error_of(xml: impl AsRef<[u8]>) -> String {
    validate(xml.as_ref()).unwrap_err().to_string()
}

/// Replaces the first occurrence of a text, which must exist.
fn edit(xml: &str, old: &str, new: &str) -> String {
    assert!(xml.contains(old), "{old}");
    xml.replacen(old, new, 1)
}

fn summary(xml: impl AsRef<[u8]>) -> Vec<String> {
    let describe = |finding: &Finding| {
        format!(
            "{} {} {}: {}",
            finding.rule, finding.line, finding.path, finding.message
        )
    };
    report(xml).findings.iter().map(describe).collect()
}

#[test]
fn official_examples_are_valid() {
    let Some(directory) = public("en16931/examples") else {
        return;
    };
    let files = files(&directory);
    assert_eq!(files.len(), 33);
    for file in files {
        let report = report(fs::read(&file).unwrap());
        assert!(report.is_valid(), "{file:?}: {:#?}", report.findings);
        assert!(
            file.parent()
                .unwrap()
                .ends_with(report.syntax.to_string().to_lowercase())
        );
    }
}

#[test]
fn official_unit_tests_give_the_expected_results() {
    let Some(directory) = public("en16931/unit-tests") else {
        return;
    };
    let mut count = 0;
    let mut mismatches = Vec::new();
    for file in files(&directory) {
        let text = fs::read_to_string(&file).unwrap();
        let set = roxmltree::Document::parse(&text).unwrap();
        for test in set.descendants().filter(|node| node.has_tag_name("test")) {
            count += 1;
            let findings = report(&text[test.last_element_child().unwrap().range()]).findings;
            for outcome in test.first_element_child().unwrap().children() {
                let expected = match outcome.tag_name().name() {
                    "success" => None,
                    "error" => Some(true),
                    "warning" => Some(false),
                    _ => continue,
                };
                let rule = outcome.text().unwrap().trim();
                if findings
                    .iter()
                    .find(|finding| finding.rule == rule)
                    .map(|finding| finding.is_fatal)
                    != expected
                {
                    mismatches.push(format!(
                        "{file:?} at {}: {rule}",
                        set.text_pos_at(test.range().start)
                    ));
                }
            }
        }
    }
    assert_eq!((count, mismatches), (586, vec![]));
}

#[test]
fn rule_ids_and_severities_match_the_official_schematron() {
    let Some(directory) = public("en16931/rules") else {
        return;
    };
    for (syntax, file) in [(Syntax::Ubl, "ubl.sch"), (Syntax::Cii, "cii.sch")] {
        let text = fs::read_to_string(directory.join(file)).unwrap();
        let schematron = roxmltree::Document::parse(&text).unwrap();
        let assertions = schematron
            .descendants()
            .filter(|node| node.has_tag_name("assert"));
        let official: BTreeSet<_> = assertions
            .map(|node| {
                (
                    node.attribute("id").unwrap(),
                    node.attribute("flag") == Some("fatal"),
                )
            })
            .collect();
        let ours: BTreeSet<_> = syntax.rules().collect();
        let differences: Vec<_> = official.symmetric_difference(&ours).collect();
        assert!(differences.is_empty(), "{syntax}: {differences:?}");
        assert_eq!(syntax.rules().count(), official.len());
    }
}

/// `HOLDFAST_DAMAGE="seed count"` runs a larger or another sample.
#[test]
fn corrupt_examples_break_the_same_rules_as_under_saxon() {
    if holdfast_fixtures::left_out() {
        return;
    }
    let Some(data) = public("en16931") else {
        return;
    };
    let Some(python) = env::var_os("HOLDFAST_SAXON") else {
        return skip("en16931: HOLDFAST_SAXON does not name saxonche and lxml");
    };
    let directory = tempfile::tempdir().unwrap();
    let sample = env::var("HOLDFAST_DAMAGE").unwrap_or("16931 300".to_owned());
    let output = Command::new(Path::new(&python).join("bin/python3"))
        .arg(concat!(env!("CARGO_MANIFEST_DIR"), "/tests/damage.py"))
        .args([&data, directory.path()])
        .args(sample.split(' '))
        .output()
        .expect("Python runs");
    assert!(
        output.status.success(),
        "{}",
        String::from_utf8_lossy(&output.stderr)
    );
    let verdicts = String::from_utf8(output.stdout).unwrap();
    assert_eq!(
        sample.split(' ').nth(1),
        Some(&*verdicts.lines().count().to_string())
    );
    let differences: Vec<_> = verdicts.lines().filter_map(difference_from_saxon).collect();
    assert!(
        differences.is_empty(),
        "kept in {:?}:\n{}",
        directory.keep(),
        differences.join("\n")
    );
}

/// Compares our findings with one line of the output of `damage.py`.
fn difference_from_saxon(verdict: &str) -> Option<String> {
    let [file, schema, broken] = verdict.split('\t').collect::<Vec<_>>()[..] else {
        panic!("not a verdict: {verdict}");
    };
    let report = report(fs::read(file).unwrap());
    if broken == "stopped" {
        return report
            .is_valid()
            .then(|| format!("{file}: Saxon stops, but we find it valid"));
    }
    let label = |finding: &Finding| {
        format!(
            "{} {}",
            if finding.is_fatal { "fatal" } else { "warning" },
            finding.rule
        )
    };
    let ours: BTreeSet<_> = report.findings.iter().map(label).collect();
    // The official rules assume a document that passes the XML Schema. If we name such a fault, that is enough.
    if schema == "invalid" && ours.contains("fatal XSD") {
        return None;
    }
    let official: BTreeSet<_> = broken.split_terminator(',').map(str::to_owned).collect();
    let surplus = &ours - &official;
    let missed = &official - &ours;
    (ours != official).then(|| format!("{file} ({schema}): surplus {surplus:?}, missed {missed:?}"))
}

#[test]
fn a_wrong_sum_names_the_location_and_both_values() {
    assert_eq!(
        summary(edit(
            UBL,
            ">119.00</cbc:PayableAmount>",
            ">120.00</cbc:PayableAmount>"
        )),
        [
            "BR-CO-16 39 /Invoice/LegalMonetaryTotal/PayableAmount: The amount due (BT-115) must be the total with VAT \
          (BT-112) less payments (BT-113) plus rounding (BT-114). Stated 120.00, expected 119.00."
        ]
    );
    let findings = summary(edit(
        CII,
        "<ram:BasisAmount>100.00",
        "<ram:BasisAmount>100.01",
    ));
    assert_eq!(findings.len(), 1);
    assert!(findings[0].ends_with(
        "/ApplicableTradeTax/BasisAmount: The taxable amount (BT-116) of VAT category S (standard rate) must be its \
         lines less allowances plus charges at this rate. Stated 100.01, expected 100.00."
    ));
}

#[test]
fn tolerance_boundary_matches_saxon() {
    // In floating point 101.10 - 1 is just below 100.10, so a difference of exactly 1 passes there, but not at 101.00.
    let breaks = |line: &str, taxable: &str| {
        let xml = edit(&edit(UBL, ">60.00<", line), ">100.00<", taxable);
        report(xml)
            .findings
            .iter()
            .any(|finding| finding.rule == "BR-S-08")
    };
    assert!(!breaks(">60.00<", ">100.99<"));
    assert!(breaks(">60.00<", ">101.00<"));
    assert!(!breaks(">60.10<", ">101.10<"));
}

#[test]
fn a_negative_zero_is_rejected_as_under_saxon() {
    let findings = summary(edit(
        UBL,
        ">40.00</cbc:PriceAmount>",
        ">-0.00</cbc:PriceAmount>",
    ));
    assert!(
        findings[0].starts_with("BR-27 ")
            && findings[0].ends_with("Stated -0.00; write zero without a minus sign.")
    );
}

#[test]
fn fatal_findings_come_before_warnings() {
    let xml = edit(
        UBL,
        "<cbc:IssueDate>",
        "<cbc:UUID>1</cbc:UUID><cbc:IssueDate>",
    );
    assert!(report(&xml).is_valid());
    assert_eq!(
        summary(edit(
            &xml,
            "<cbc:PriceAmount currencyID=\"EUR\">40.00</cbc:PriceAmount>",
            ""
        )),
        [
            "BR-27 51 /Invoice/InvoiceLine[2]: The net price (BT-146) must be 0 or more; to give money back, make the \
             quantity negative. It is missing.",
            "BR-26 59 /Invoice/InvoiceLine[2]/Price: The line lacks its net price (BT-146).",
            "UBL-CR-005 7 /Invoice/UUID: Invoice should not contain UUID, which EN 16931 does not use here.",
        ]
    );
}

#[test]
fn a_malformed_value_is_one_fatal_finding() {
    for (xml, old, new, location) in [
        (
            UBL,
            ">60.00<",
            ">60,00<",
            "/InvoiceLine[1]/LineExtensionAmount",
        ),
        (
            UBL,
            ">60.00<",
            ">6e1<",
            "/InvoiceLine[1]/LineExtensionAmount",
        ),
        (
            UBL,
            ">60.00<",
            ">1000000000000000000<",
            "/InvoiceLine[1]/LineExtensionAmount",
        ),
        (UBL, "2026-02-28", "2026-02-29", "/Invoice/IssueDate"),
        (
            UBL,
            "<cbc:ID>R-1</cbc:ID>",
            "<cbc:ID>R-1</cbc:ID><cbc:ID>R-2</cbc:ID>",
            "/Invoice/ID[2]",
        ),
        (
            CII,
            "<ram:GrandTotalAmount>119.00",
            "<ram:GrandTotalAmount>much",
            "/GrandTotalAmount",
        ),
    ] {
        let findings = report(edit(xml, old, new)).findings;
        let [
            Finding {
                rule: "XSD",
                is_fatal: true,
                path,
                ..
            },
        ] = &findings[..]
        else {
            panic!("{new}: {findings:#?}");
        };
        assert!(path.ends_with(location), "{path}");
    }
}

#[test]
fn encodings_and_equivalent_xml_forms_give_the_same_findings() {
    // The finding quotes a letter beyond ASCII and names a line, so it shows whether both were read correctly.
    let xml = edit(UBL, ">DE<", ">Ö<");
    let expected = summary(&xml);
    assert!(
        expected[0].starts_with("BR-CL-14 12 ") && expected[0].ends_with("Found \"Ö\"."),
        "{expected:?}"
    );
    let utf16 = |xml: &str, bytes: fn(u16) -> [u8; 2]| {
        xml.encode_utf16().flat_map(bytes).collect::<Vec<_>>()
    };
    let latin1 = |label| {
        edit(&xml, "UTF-8", label)
            .chars()
            .map(|letter| letter as u8)
            .collect()
    };
    let wide = edit(&xml, "UTF-8", "UTF-16");
    let variants: [Vec<u8>; _] = [
        format!("\u{feff}{xml}").into(),
        utf16(&format!("\u{feff}{wide}"), u16::to_le_bytes),
        utf16(&wide, u16::to_be_bytes),
        wide.clone().into(),
        latin1("ISO-8859-1"),
        latin1("windows-1252"),
        xml.replace('\n', "\r\n").into(),
        xml.replace('\n', "\r").into(),
        xml.replace("cbc:", "b:")
            .replace("xmlns:cbc", "xmlns:b")
            .into(),
        edit(&xml, "Ö", "&#xD6;").into(),
        edit(&xml, "Ö", "<!-- a > b --><![CDATA[Ö]]><?note ?>").into(),
        edit(&xml, "currencyID=\"EUR\"", "currencyID = '&#69;UR'").into(),
        edit(&xml, "<Invoice", "<!DOCTYPE Invoice><Invoice").into(),
    ];
    for (number, variant) in variants.iter().enumerate() {
        assert_eq!(summary(variant), expected, "variant {number}");
    }
    assert_eq!(report(format!("\n\n{xml}")).findings[0].line, 14);
}

#[test]
fn an_envelope_is_unwrapped() {
    let invoice = edit(UBL.split_once("?>").unwrap().1, "<cbc:ID>R-1</cbc:ID>", "");
    let envelope = format!(
        "<StandardBusinessDocument xmlns='urn:envelope'><StandardBusinessDocumentHeader><TotalAmount>1.234\
         </TotalAmount></StandardBusinessDocumentHeader>{invoice}</StandardBusinessDocument>"
    );
    assert_eq!(
        summary(envelope),
        ["BR-02 2 /Invoice: The invoice number (BT-1) is missing."]
    );
}

#[test]
fn other_input_is_rejected_with_its_cause_and_line() {
    for (input, expected) in [
        (" \n".to_owned(), "line 1: the file is empty"),
        ("{}".to_owned(), "line 1: the file is not XML"),
        ("%PDF-1.7".to_owned(), "line 1: the file is a PDF"),
        (
            "<!DOCTYPE html><p>".to_owned(),
            "line 1: the file is an HTML page",
        ),
        (
            "<html><br></html>".to_owned(),
            "line 1: the file is an HTML page",
        ),
        ("\n<Order/>".to_owned(), "line 2: the document is <Order>"),
        (
            "<CrossIndustryDocument/>".to_owned(),
            "line 1: the file is ZUGFeRD 1",
        ),
        (
            "<Invoice/>".to_owned(),
            "line 1: the root element must be in the namespace urn:oasis",
        ),
        (
            "<StandardBusinessDocument/>".to_owned(),
            "line 1: the StandardBusinessDocument envelope contains no",
        ),
        (
            "<!DOCTYPE a [<!ENTITY b 'c'>]><a/>".to_owned(),
            "line 1: the document type declaration defines",
        ),
        (
            edit(UBL, "UTF-8", "EBCDIC"),
            "line 1: the encoding \"EBCDIC\" is unknown",
        ),
    ] {
        let message = error_of(input);
        assert!(message.starts_with(expected), "{message}");
    }
    assert!(error_of(b"<a>\n\xd6</a>").starts_with("line 2: the text is not valid UTF-8"));
    assert_eq!(
        error_of(vec![0; MAX_BYTES + 1]),
        "line 1: the file is larger than 64 MiB"
    );
}

#[test]
fn malformed_xml_is_rejected_with_its_cause_and_line() {
    let number = |text: &str| edit(UBL, "R-1", text);
    for (input, expected) in [
        (
            number("A & B"),
            "line 6: the XML is not well-formed: \"&\" must be written as \"&amp;\"",
        ),
        (
            number("&nbsp;"),
            "line 6: the XML is not well-formed: &nbsp; is not",
        ),
        (
            number("\u{1}"),
            "line 6: the XML is not well-formed: the character U+0001",
        ),
        (
            number("<b>"),
            "line 6: the XML is not well-formed: expected </b>, found </cbc:ID>",
        ),
        (
            number("<x:b/>"),
            "line 6: the XML is not well-formed: the prefix \"x\" is not declared",
        ),
        (
            number("<b c='' c=''/>"),
            "line 6: the XML is not well-formed: the attribute c occurs twice",
        ),
        (
            number(&"<b>".repeat(1000)),
            "line 6: the XML has more than 100 levels",
        ),
        (
            edit(UBL, "</Invoice>\n", ""),
            "line 61: the XML is not well-formed: the file ends before </Invoice>",
        ),
        (
            format!("{UBL}<more/>"),
            "line 62: the XML is not well-formed: there is content",
        ),
    ] {
        let message = error_of(input);
        assert!(message.starts_with(expected), "{message}");
    }
}

/// Anything quadratic would take minutes here.
#[test]
fn many_lines_and_breakdowns_give_a_short_report() {
    for (xml, names) in [
        (UBL, ["cac:InvoiceLine", "cac:TaxSubtotal"]),
        (
            CII,
            [
                "ram:IncludedSupplyChainTradeLineItem",
                "ram:ApplicableTradeTax",
            ],
        ),
    ] {
        let xml = names.iter().fold(xml.to_owned(), |xml, name| {
            let start = xml.rfind(&format!("<{name}>")).unwrap();
            let end = xml.rfind(&format!("</{name}>")).unwrap();
            let element = &xml[start..end + name.len() + 3];
            format!(
                "{}{}{}",
                &xml[..start],
                element.repeat(20_000),
                &xml[start..]
            )
        });
        let findings = report(xml).findings;
        assert_eq!(
            findings
                .iter()
                .filter(|finding| finding.rule == "BR-S-08")
                .count(),
            20
        );
    }
}

#[test]
fn codes_are_valid_only_if_both_syntaxes_accept_them() {
    assert!(codes::is_country("DE") && !codes::is_country("de") && !codes::is_country("EL"));
    assert!(!codes::is_country("SS") && !codes::is_country("AN"));
    assert!(codes::is_vat_prefix("EL") && codes::is_vat_prefix("XI") && !codes::is_vat_prefix("D"));
    assert!(codes::is_currency("EUR") && !codes::is_currency(""));
    assert!(codes::is_unit("C62") && !codes::is_unit("piece"));
    assert!(codes::is_exemption_reason("VATEX-EU-AE") && !codes::is_exemption_reason("AE"));
}

fn splinter() -> impl Strategy<Value = Vec<u8>> {
    let markup = [
        "<",
        ">",
        "</",
        "/>",
        "&",
        "&#",
        ";",
        "\"",
        ":",
        "<!--",
        "<![CDATA[",
        "<?",
        "é",
        "\r",
        "-",
        ".",
    ];
    prop_oneof![
        vec(any::<u8>(), 0..3),
        prop::sample::select(markup.to_vec()).prop_map(Vec::from),
        (1..30usize).prop_map(|digits| vec![b'9'; digits]),
    ]
}

proptest! {
    #![proptest_config(ProptestConfig {
        cases: 3000,
        rng_seed: RngSeed::Fixed(16931),
        failure_persistence: None,
        ..ProptestConfig::default()
    })]

    #[test]
    fn corrupt_bytes_never_panic(
        is_ubl: bool,
        edits in vec((any::<Index>(), 0..4usize, splinter()), 1..4),
        cut: Index,
    ) {
        let mut bytes = Vec::from(if is_ubl { UBL } else { CII });
        for (position, removed, inserted) in edits {
            let start = position.index(bytes.len() - removed);
            bytes.splice(start..start + removed, inserted);
        }
        let _ = validate(&bytes);
        let _ = validate(&bytes[..cut.index(bytes.len())]);
    }

    #[test]
    fn extreme_numbers_never_panic(is_ubl: bool, amount in extreme_number(), rate in extreme_number()) {
        let xml = if is_ubl { UBL } else { CII };
        report(xml.replace(">100.00<", &format!(">{amount}<")).replace(">19<", &format!(">{rate}<")));
    }
}

fn extreme_number() -> impl Strategy<Value = String> {
    let parts = (
        prop::sample::select(vec!["", "-"]),
        0..20usize,
        0..35usize,
        0..3usize,
    );
    parts.prop_map(|(sign, integer_digits, zeros, last)| {
        format!(
            "{sign}{}.{}{}",
            "9".repeat(integer_digits),
            "0".repeat(zeros),
            "9".repeat(last)
        )
    })
}

#[test]
fn factur_x_extended_has_its_own_sums_and_sub_lines() {
    let rules = |xml: &str| {
        let verdict = holdfast_en16931::validate_claimed(xml.as_bytes()).unwrap();
        let findings = verdict.report.findings.into_iter();
        Vec::from_iter(findings.map(|finding| finding.rule))
    };
    let claim = "2017#conformant#urn:factur-x.eu:1p0:extended<";
    let extended = edit(CII, "2017<", claim);
    let off_by = |xml: &str, amount| {
        edit(
            xml,
            "<ram:LineTotalAmount>100.00",
            &format!("<ram:LineTotalAmount>{amount}"),
        )
    };
    assert!(rules(&off_by(CII, "100.01")).contains(&"BR-CO-10"));
    assert!(rules(&off_by(&extended, "100.01")).is_empty());
    assert_eq!(
        BTreeSet::from_iter(rules(&off_by(&extended, "100.02"))),
        ["BR-FXEXT-CO-10", "BR-FXEXT-CO-13", "BR-FXEXT-S08b"].into()
    );

    // A group needs no quantity or price, and does not count twice.
    let group = |id: &str, amount: &str| {
        let sub_line = "<ram:LineID>0</ram:LineID><ram:LineStatusReasonCode>GROUP</ram:LineStatusReasonCode>
            </ram:AssociatedDocumentLineDocument>
            <ram:SpecifiedTradeProduct><ram:Name>Set</ram:Name></ram:SpecifiedTradeProduct>
            <ram:SpecifiedLineTradeSettlement><ram:SpecifiedTradeSettlementLineMonetarySummation>
              <ram:LineTotalAmount>AMOUNT</ram:LineTotalAmount>
            </ram:SpecifiedTradeSettlementLineMonetarySummation></ram:SpecifiedLineTradeSettlement>
            </ram:IncludedSupplyChainTradeLineItem><ram:IncludedSupplyChainTradeLineItem><ram:AssociatedDocumentLineDocument>
            <ram:LineID>1</ram:LineID><ram:ParentLineID>PARENT</ram:ParentLineID>
            <ram:LineStatusReasonCode>DETAIL</ram:LineStatusReasonCode>";
        let sub_line = sub_line.replace("AMOUNT", amount).replace("PARENT", id);
        rules(&edit(&extended, "<ram:LineID>1</ram:LineID>", &sub_line))
    };
    assert_eq!(group("0", "100.00"), [""; 0]);
    assert_eq!(group("0", "100.01"), ["BR-FXEXT-08"]);
    assert_eq!(group("7", "0.00"), ["BR-FXEXT-11"]);
}
