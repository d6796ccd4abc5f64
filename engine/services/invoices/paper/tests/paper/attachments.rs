//! The XML in PDFs that others wrote or changed.

use crate::{samples::credit_note, tools::Scratch};
use holdfast_paper::{Extras, PaperError, attachment, pdf};
use proptest::{collection::vec, prelude::*, sample::Index, test_runner::RngSeed};
use std::{assert_matches, fs, sync::LazyLock};

const XML: &str =
    "<invoice>An attachment that is long enough to be compressed, compressed.</invoice>";

fn ours(cii: Option<&str>) -> Vec<u8> {
    pdf(
        &credit_note(),
        &Extras {
            cii,
            ..Extras::default()
        },
    )
    .expect("a PDF")
}

/// Returns our PDF after qpdf rewrote it with these options.
fn rewritten(options: &str) -> Option<Vec<u8>> {
    let scratch = Scratch::with(&ours(Some(XML)));
    scratch.run(&format!("qpdf {options} in.pdf out.pdf"))?;
    Some(scratch.read("out.pdf"))
}

/// Returns a PDF without cross-references whose name tree has this root, which is object 3.
fn with_tree(root: &str) -> Vec<u8> {
    let objects = [
        "<</Type/Catalog/Pages 2 0 R/Names<</EmbeddedFiles 3 0 R>>>>",
        "<</Type/Pages/Kids[]/Count 0>>",
        root,
        "<</Length 4>>\nstream\n<a/>\nendstream",
    ];
    let objects = objects
        .iter()
        .zip(1..)
        .map(|(body, id)| format!("{id} 0 obj\n{body}\nendobj\n"));
    format!(
        "%PDF-1.7\n{}trailer\n<</Root 1 0 R/Size 5>>\n%%EOF\n",
        objects.collect::<String>()
    )
    .into()
}

#[test]
fn all_public_samples_give_their_xml() {
    let Some(directory) = holdfast_fixtures::public("factur-x/pdf") else {
        return;
    };
    let files: Vec<_> = fs::read_dir(directory)
        .expect("a folder")
        .flatten()
        .collect();
    assert_eq!(files.len(), 8);
    for file in files {
        let bytes = fs::read(file.path()).expect("a file");
        let xml = attachment(&bytes).unwrap_or_else(|error| panic!("{file:?}: {error}"));
        assert!(
            String::from_utf8_lossy(&xml)
                .trim_end()
                .ends_with("CrossIndustryInvoice>")
        );
        let scratch = Scratch::with(&bytes);
        if scratch.run("pdfdetach -saveall in.pdf").is_some() {
            let is_xrechnung = file.file_name() == "XRECHNUNG_Einfach.pdf";
            assert!(
                xml == scratch.read(if is_xrechnung {
                    "xrechnung.xml"
                } else {
                    "factur-x.xml"
                })
            );
        }
    }
}

#[test]
fn xml_is_extracted_from_restructured_pdfs() {
    for options in [
        "--object-streams=generate",
        "--linearize",
        "--stream-data=uncompress",
    ] {
        let Some(bytes) = rewritten(options) else {
            return;
        };
        assert_eq!(
            attachment(&bytes).as_deref(),
            Ok(XML.as_bytes()),
            "{options}"
        );
    }
}

#[test]
fn a_name_tree_is_searched_even_if_it_has_a_cycle() {
    let leaf = "<</Names[(a)<</F(ZUGFeRD-invoice.xml)/EF<</F 4 0 R>>>>]>>";
    let found = attachment(&with_tree(&format!("<</Kids[3 0 R {leaf}]>>")));
    assert_eq!(found.as_deref(), Ok(&b"<a/>"[..]));
    assert_eq!(
        attachment(&with_tree("<</Kids[3 0 R 3 0 R]>>")),
        Err(PaperError::NoAttachment)
    );
}

#[test]
fn each_failure_has_its_own_error() {
    assert_eq!(attachment(b"<invoice/>"), Err(PaperError::NotPdf));
    assert_eq!(attachment(&ours(None)), Err(PaperError::NoAttachment));
    let mut bytes = ours(Some(XML));
    assert_matches!(attachment(&bytes[..300]), Err(PaperError::Corrupt(_)));
    assert!(attachment(&with_tree(&"[".repeat(100_000))).is_err());

    let find =
        |bytes: &[u8], word: &[u8]| bytes.windows(word.len()).position(|window| window == word);
    let start = find(&bytes, b"/Params").expect("the attachment");
    let end = start + find(&bytes[start..], b"\nendstream").expect("its end");
    bytes[end - 10] ^= 1;
    assert_matches!(attachment(&bytes), Err(PaperError::Corrupt(_)));

    if let Some(locked) = rewritten("--encrypt user owner 256 --") {
        assert_eq!(attachment(&locked), Err(PaperError::Encrypted));
    }
}

#[test]
fn decompressed_attachment_size_is_limited() {
    let limit = 32 << 20;
    let bytes = ours(Some(&" ".repeat(limit + 1)));
    assert_eq!(attachment(&bytes), Err(PaperError::TooLarge { limit }));
}

static INTACT: LazyLock<Vec<Vec<u8>>> = LazyLock::new(|| {
    let packed = rewritten("--object-streams=generate");
    packed.into_iter().chain([ours(Some(XML))]).collect()
});

proptest! {
    #![proptest_config(ProptestConfig {
        cases: 300,
        rng_seed: RngSeed::Fixed(1),
        failure_persistence: None,
        ..ProptestConfig::default()
    })]

    #[test]
    fn corruption_never_panics(
        original: Index,
        changes in vec((any::<Index>(), prop_oneof![any::<u8>(), b'0'..=b'9']), 1..40),
        cut: Option<Index>,
    ) {
        let mut bytes = original.get(&INTACT).clone();
        for (at, byte) in changes {
            *at.get_mut(&mut bytes) = byte;
        }
        bytes.truncate(cut.map_or(usize::MAX, |cut| cut.index(bytes.len())));
        // This is the answer to a panic in the parser.
        let panicked = PaperError::Corrupt("it cannot be parsed".to_owned());
        prop_assert_ne!(attachment(&bytes), Err(panicked));
    }
}

#[test]
fn the_profile_minimum_shows_its_vat_and_the_amount_due() {
    let Some(directory) = holdfast_fixtures::public("factur-x/pdf") else {
        return;
    };
    let bytes = fs::read(directory.join("Facture_FR_MINIMUM.pdf")).expect("a file");
    let document = holdfast_invoice::read(&attachment(&bytes).expect("XML")).expect("a document");
    let text = holdfast_paper::text(&document);
    for (label, amount) in [("VAT", "46.25"), ("Amount due", "470.15")] {
        let shows = |line: &str| line.trim().starts_with(label) && line.ends_with(amount);
        assert!(text.lines().any(shows), "{text}");
    }
}
