//! Text, HTML and letters.

use crate::samples::{self, awkward, basis, credit_note, invoice, item, receipt};
use holdfast_invoice::{Basis, Category, Collection, Language, Supplement};
use holdfast_paper::{Occasion, exemption_words, html, letter, letter_with, text};
use insta::assert_snapshot;
use unicode_width::UnicodeWidthStr;

const LANGUAGES: [Language; 3] = [Language::En, Language::De, Language::Fr];

#[test]
fn invoice_as_text() {
    assert_snapshot!(text(&invoice(Language::En)));
}

#[test]
fn prices_with_vat_as_text() {
    assert_snapshot!(text(&receipt()));
}

#[test]
fn credit_note_as_letter() {
    let letter = letter(&credit_note(), Occasion::Issued);
    assert_snapshot!([letter.subject, letter.text, letter.html].join("\n\n"));
}

#[test]
fn subjects_and_messages() {
    let reminder = |level| Occasion::Reminder {
        level,
        open: 123_456,
    };
    let mut all = String::new();
    for language in LANGUAGES {
        for occasion in [Occasion::Issued, reminder(1), reminder(2)] {
            let letter = letter(&invoice(language), occasion);
            let (message, _) = letter
                .text
                .split_once("=====")
                .expect("the invoice follows");
            all += &format!("Subject: {}\n\n{message}", letter.subject);
        }
    }
    assert_snapshot!(all);
}

#[test]
fn no_letter_about_a_charged_invoice_asks_for_a_transfer() {
    let supplement = Supplement {
        collection: Collection::Automatic,
        ..Supplement::default()
    };
    let reminder = Occasion::Reminder { level: 2, open: 1 };
    for (language, warning, request) in [
        (Language::En, "Do not transfer", "Please pay"),
        (Language::De, "nicht überweisen", "Bitte begleichen"),
        (Language::Fr, "pas faire de virement", "Merci de procéder"),
    ] {
        for occasion in [Occasion::Issued, Occasion::Copy { open: 1 }, reminder] {
            let letter = letter_with(&invoice(language), &supplement, occasion);
            for body in [letter.text, letter.html] {
                let body = Vec::from_iter(body.split_whitespace()).join(" ");
                assert!(body.contains(warning), "{body}");
                assert!(!body.contains(request) && !body.contains("IBAN"), "{body}");
            }
        }
    }
}

#[test]
fn paid_invoice_has_no_payment_request() {
    let basis = Basis {
        prepaid: 11_900,
        ..basis(vec![item("Plan", "1", "C62", "100", "19")])
    };
    let text = letter(&samples::document(Language::En, basis), Occasion::Issued).text;
    assert!(
        text.contains("There is nothing to pay.") && !text.contains("IBAN"),
        "{text}"
    );
}

#[test]
fn amounts_have_the_decimals_of_their_currency() {
    let basis = basis(vec![item("Plan", "-1", "C62", "1234567", "10")]);
    for (currency, total) in [("JPY", "-1,358,024 JPY"), ("KWD", "-1,358,023.700 KWD")] {
        let currency = currency.parse().expect("a currency");
        let text = text(&samples::document(
            Language::En,
            Basis {
                currency,
                ..basis.clone()
            },
        ));
        assert!(text.contains(total), "{text}");
    }
}

#[test]
fn text_stays_within_78_columns() {
    let mut wider = awkward();
    wider.lines[0].unit = "U".repeat(90);
    for document in [awkward(), wider] {
        for line in letter(&document, Occasion::Issued).text.lines() {
            assert!(
                line.width() <= 78 && !line.contains(char::is_control),
                "{line:?}"
            );
        }
    }
}

#[test]
fn markup_and_control_characters_are_sanitized() {
    let letter = letter(&awkward(), Occasion::Reminder { level: 1, open: 1 });
    assert!(
        letter
            .subject
            .starts_with("Payment reminder: Invoice <i>1 Bcc: {seller} from")
    );
    for page in [letter.html, html(&awkward())] {
        assert!(page.contains("&lt;b&gt;&quot;bold&quot;&lt;/b&gt;"));
        for raw in ["<script", "<i>", "<b>", "\0", "\u{202e}"] {
            assert!(!page.contains(raw), "{raw:?}");
        }
    }
}

#[test]
fn exactly_the_categories_that_need_a_reason_have_one() {
    for language in LANGUAGES {
        for category in Category::ALL {
            let needs_reason = !category.has_rate() && category != Category::Zero;
            assert_eq!(exemption_words(category, language).is_some(), needs_reason);
        }
    }
}

#[test]
fn a_copy_asks_only_for_the_open_amount() {
    let copy = |open| {
        let text = letter(&invoice(Language::En), Occasion::Copy { open }).text;
        text.split_whitespace().collect::<Vec<_>>().join(" ")
    };
    let part = copy(1_050);
    let paid = copy(0);
    assert!(
        part.contains("Please pay €10.50 by") && part.contains("IBAN"),
        "{part}"
    );
    assert!(
        paid.contains("nothing to pay") && !paid.contains("IBAN"),
        "{paid}"
    );
}

#[test]
fn a_foreign_invoice_shows_its_type_its_payee_and_its_direct_debit() {
    let Some(examples) = holdfast_fixtures::public("en16931/examples") else {
        return;
    };
    for (file, code) in [
        ("ubl/ubl-tc434-example5.xml", "389"),
        ("cii/CII_example5.xml", "386"),
    ] {
        let xml = std::fs::read_to_string(examples.join(file)).expect("a file");
        let xml = xml.replace("TypeCode>380<", &format!("TypeCode>{code}<"));
        // The example in CII is paid by transfer.
        let xml = xml
            .replace("TypeCode>58<", "TypeCode>59<")
            .replace("TypeCode>30<", "TypeCode>59<");
        let text = text(&holdfast_invoice::read(xml.as_bytes()).expect("a document"));
        let title = if code == "389" {
            "Self-billed invoice"
        } else {
            "Prepayment invoice"
        };
        for part in [title, "Payee", "direct debit", "Debit mandate"] {
            assert!(text.contains(part), "no `{part}` in: {text}");
        }
        assert!(!text.contains("bank transfer"), "{text}");
    }
}
