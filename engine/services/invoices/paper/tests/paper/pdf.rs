//! The PDFs that we write.

use crate::{
    samples::{self, awkward, basis, credit_note, invoice, item, receipt},
    tools::Scratch,
};
use holdfast_invoice::{Document, Language};
use holdfast_paper::{Extras, Logo, attachment, pdf};
use std::sync::LazyLock;

const PNG: &[u8] = include_bytes!("logos/logo.png");
const JPEG: &[u8] = include_bytes!("logos/logo.jpg");
const XML: &str = "<?xml version=\"1.0\"?>\r\n<invoice>Söhne €</invoice>\n";
static LOGO: LazyLock<Logo> = LazyLock::new(|| Logo::new(PNG).expect("a logo"));

fn extras() -> Extras<'static> {
    Extras {
        logo: Some(&LOGO),
        cii: Some(XML),
        is_void: false,
        open: None,
    }
}

fn print(document: &Document, extras: &Extras<'_>) -> Scratch {
    Scratch::with(&pdf(document, extras).expect("a PDF"))
}

#[track_caller]
fn assert_has(text: &str, parts: &[&str]) {
    for part in parts {
        assert!(text.contains(part), "no `{part}` in: {text}");
    }
}

fn with_lines(count: usize) -> Document {
    let items = (1..=count).map(|at| item(&format!("Part no. {at}."), "1", "H87", "10", "19"));
    samples::document(Language::En, basis(items.collect()))
}

#[test]
fn pdfs_pass_qpdf_check() {
    let logo = Logo::new(JPEG).expect("a logo");
    let jpeg = Extras {
        logo: Some(&logo),
        is_void: true,
        ..extras()
    };
    for document in [
        invoice(Language::En),
        credit_note(),
        awkward(),
        with_lines(0),
    ] {
        for extras in [extras(), jpeg, Extras::default()] {
            print(&document, &extras).run("qpdf --check in.pdf");
        }
    }
}

#[test]
fn embedded_xml_round_trips() {
    let bytes = pdf(&invoice(Language::En), &extras()).expect("a PDF");
    assert_eq!(attachment(&bytes).as_deref(), Ok(XML.as_bytes()));
    let scratch = Scratch::with(&bytes);
    if scratch.run("pdfdetach -saveall in.pdf").is_some() {
        assert_eq!(scratch.read("factur-x.xml"), XML.as_bytes());
    }
}

#[test]
fn the_metadata_declares_factur_x_if_there_is_xml() {
    let mut document = invoice(Language::En);
    document.seller.name = "</rdf:RDF> <?xpacket begin <<\nendstream\nxref\n".to_owned();
    let metadata = |extras| print(&document, &extras).run("pdfinfo -meta in.pdf");
    let (Some(with), Some(without)) = (metadata(extras()), metadata(Extras::default())) else {
        return;
    };
    assert_has(
        &with,
        &[
            "<pdfaid:part>3<",
            "<pdfaid:conformance>U<",
            "<xmp:CreateDate>2027-01-31T",
            "<fx:DocumentType>INVOICE<",
            "<fx:DocumentFileName>factur-x.xml<",
            "<fx:Version>1.0<",
            "<fx:ConformanceLevel>EN 16931<",
            "<pdfaSchema:namespaceURI>urn:factur-x:pdfa:CrossIndustryDocument:invoice:1p0#<",
            "<pdfaProperty:name>ConformanceLevel<",
        ],
    );
    assert_eq!(with.matches("<pdfaExtension:schemas>").count(), 1);
    assert!(!without.contains("factur-x"));
}

#[test]
fn pdf_output_is_deterministic() {
    let document = invoice(Language::De);
    let first = pdf(&document, &extras()).expect("a PDF");
    assert!(pdf(&document, &extras()).as_ref() == Ok(&first));
    let logo = Logo::new(PNG).expect("a logo");
    assert!(
        pdf(
            &document,
            &Extras {
                logo: Some(&logo),
                ..extras()
            }
        ) == Ok(first)
    );
}

#[test]
fn the_figures_are_printed_in_each_language() {
    let cases = [
        (
            invoice(Language::En),
            [
                "2 days €1,200.00 19% €2,160.00",
                "VAT 7% on €99.60 €6.97",
                "Amount due €3,519.29",
            ],
        ),
        (
            invoice(Language::De),
            [
                "125.000 0,0004 € 19 % 50,00 €",
                "Bereits gezahlt −500,00 €",
                "fällig am 14.02.2027",
            ],
        ),
        (
            receipt(),
            ["59,90 CHF", "Enthält USt. 8,1 %", "Zahlbetrag 74,60 CHF"],
        ),
        (
            credit_note(),
            [
                "Rectifie la facture 2026-0977 du 01/12/2026",
                "Autoliquidation",
                "Belgique",
            ],
        ),
    ];
    for (document, parts) in cases {
        let Some(pages) = print(&document, &extras()).pages() else {
            return;
        };
        assert_eq!(pages.len(), 1);
        assert_has(&pages[0], &parts);
    }
}

#[test]
fn long_table_repeats_its_header_and_prints_every_line() {
    let Some(pages) = print(&with_lines(1000), &extras()).pages() else {
        return;
    };
    for (page, number) in pages.iter().zip(1..) {
        assert_has(
            page,
            &[&format!("Page {number} of {}", pages.len()), "DE123456789"],
        );
        assert_eq!(
            page.contains("Unit price"),
            page.contains("Part no."),
            "{page}"
        );
    }
    let all = pages.concat();
    assert!((1..=1000).all(|at| all.matches(&format!("Part no. {at}. ")).count() == 1));
    let totals = pages.iter().find(|page| page.contains("Total €11,900.00"));
    assert_has(totals.expect("a page has the totals"), &["Part no. 1000."]);
}

#[test]
fn awkward_texts_are_printed_in_full_and_within_the_margins() {
    let mut document = awkward();
    document.seller.legal = Some("Legalese ".repeat(2000));
    let scratch = print(&document, &extras());
    let Some(all) = scratch.pages().map(|pages| pages.join(" ")) else {
        return;
    };
    assert_has(
        &all,
        &[
            "Zażółć gęślą jaźń",
            "Café",
            "Τιμολόγιο, Счёт, Ґїєђљ",
            "��� � <b>",
        ],
    );
    assert_eq!(all.matches("fills").count(), 200);
    assert_eq!(all.matches("Legalese").count(), 2000);
    let boxes = scratch
        .run("pdftotext -bbox in.pdf -")
        .expect("it ran before");
    for (edge, limit) in [("xMax=\"", 540.0), ("yMax=\"", 820.0)] {
        for rest in boxes.split(edge).skip(1) {
            let (value, _) = rest.split_once('"').expect("a closing quote");
            assert!(value.parse::<f32>().expect("a number") < limit, "{rest}");
        }
    }
}

#[test]
fn unusual_unicode_characters_produce_a_valid_pdf() {
    let all: String = ('\0'..='\u{3000}')
        .chain('\u{f8f0}'..='\u{10010}')
        .collect();
    let mut document = invoice(Language::En);
    document.seller.name = all.clone();
    document.notes = vec![all];
    print(&document, &extras()).run("qpdf --check in.pdf");
}

#[test]
fn draft_and_void_invoices_are_marked() {
    let draft = Document {
        number: None,
        ..invoice(Language::En)
    };
    let void = print(
        &invoice(Language::En),
        &Extras {
            is_void: true,
            ..extras()
        },
    );
    let (Some(draft), Some(void)) = (print(&draft, &extras()).pages(), void.pages()) else {
        return;
    };
    assert_has(&draft[0], &["DRAFT", "has not been issued"]);
    assert_has(&void[0], &["VOID", "do not pay"]);
    assert!(!draft[0].contains("Scan") && !void[0].contains("IBAN"));
}

#[test]
fn the_qr_code_is_a_sepa_transfer() {
    let start =
        "BCD\n002\n1\nSCT\nCOBADEFFXXX\nNordwind Söhne\nDE89370400440532013000\nEUR3519.29\n\n";
    for (reference, end) in [
        (None, "\n2027-0042"),
        (Some("RF18 5390 0754 7034"), "RF18539007547034"),
        (Some("RF19 5390 0754 7034"), "\nRF19 5390 0754 7034"),
    ] {
        let mut document = invoice(Language::En);
        document.payment.account_name = Some("Nordwind\nSöhne".to_owned());
        document.payment.reference = reference.map(str::to_owned);
        let scratch = print(&document, &extras());
        let image = scratch.run("pdftoppm -r 150 -gray -singlefile in.pdf page");
        let scan = "zbarimg --quiet --raw --oneshot --nodbus -Sbinary page.pgm";
        let Some(text) = image.and_then(|_| scratch.run(scan)) else {
            return;
        };
        assert_eq!(text, format!("{start}{end}"));
    }
}

#[test]
fn the_qr_code_asks_for_the_open_amount() {
    let with = |open| {
        print(
            &invoice(Language::De),
            &Extras {
                open: Some(open),
                ..extras()
            },
        )
    };
    let scratch = with(1_050);
    let image = scratch.run("pdftoppm -r 150 -gray -singlefile in.pdf page");
    let scan = "zbarimg --quiet --raw --oneshot --nodbus -Sbinary page.pgm";
    if let Some(text) = image.and_then(|_| scratch.run(scan)) {
        assert_has(&text, &["\nEUR10.50\n"]);
    }
    if let Some(pages) = with(0).pages() {
        assert!(!pages.concat().contains("GiroCode"));
    }
}

#[test]
fn only_an_amount_to_pay_in_euros_gets_a_qr_code() {
    let refund = samples::document(
        Language::De,
        basis(vec![item("Pfand", "-1", "C62", "5", "19")]),
    );
    let credit_note = Document {
        language: Language::De,
        ..credit_note()
    };
    for (document, has_code) in [
        (invoice(Language::De), true),
        (receipt(), false),
        (refund, false),
        (credit_note, false),
    ] {
        let Some(pages) = print(&document, &extras()).pages() else {
            return;
        };
        assert_eq!(pages.concat().contains("GiroCode"), has_code);
    }
}

#[test]
fn invalid_logo_is_rejected_with_a_reason() {
    let mut huge = PNG.to_vec();
    huge[16..24].copy_from_slice(&[0, 0, 0x27, 0x10, 0, 0, 0x27, 0x10]);
    let cases: [(&[u8], &str); 8] = [
        (b"<?xml version=\"1.0\"?><svg/>", "is an SVG"),
        (b"GIF89a", "neither a PNG nor a JPEG"),
        (&PNG[..10], "is corrupt"),
        (&PNG[..PNG.len() / 2], "is corrupt"),
        (&JPEG[..JPEG.len() / 2], "is corrupt"),
        (&huge, "too many pixels (10000 × 10000)"),
        (include_bytes!("logos/cmyk.jpg"), "CMYK"),
        (&vec![0; 3 << 20], "more than 2 MiB"),
    ];
    for (bytes, reason) in cases {
        assert_has(&Logo::new(bytes).expect_err(reason).to_string(), &[reason]);
    }
}
