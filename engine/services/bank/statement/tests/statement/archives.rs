//! ZIP and gzip.

use crate::{formats, options, tables};
use flate2::{Compression, write::GzEncoder};
use holdfast_statement::{Format, StatementError, is_statement, read};
use std::io::{Cursor, Write};
use zip::{ZipWriter, write::SimpleFileOptions};

fn zip(members: &[(&str, &str)]) -> Vec<u8> {
    let mut writer = ZipWriter::new(Cursor::new(Vec::new()));
    for (name, content) in members {
        writer
            .start_file(*name, SimpleFileOptions::DEFAULT)
            .expect("a member");
        writer.write_all(content.as_bytes()).expect("its content");
    }
    writer.finish().expect("an archive").into_inner()
}

#[test]
fn archive_yields_one_file_per_statement_member() {
    let bytes = zip(&[
        ("a.pdf", "%PDF-1.4"),
        ("a.xml", formats::CAMT),
        ("__MACOSX/._b.csv", "x"),
        ("b.csv", tables::KBC),
        ("readme", "Hello"),
    ]);
    let formats: Vec<Format> = read(&bytes, &options(&[]))
        .expect("files")
        .iter()
        .map(|file| file.format)
        .collect();
    assert_eq!(formats, [Format::Camt054, Format::Csv]);
    assert!(is_statement(&bytes) && !is_statement(&zip(&[("b.csv", tables::KBC)])));
    assert_eq!(
        read(&zip(&[("a.pdf", "%PDF-1.4")]), &options(&[])),
        Err(StatementError::NoStatement)
    );
}

#[test]
fn a_bad_member_rejects_the_archive() {
    for (name, content) in [
        ("b.xml", &formats::CAMT[..300]),
        ("b.csv", "x,y\n1,2"),
        ("b.xml", "<Document><CstmrPmtStsRpt/></Document>"),
        ("b.ach", "101 121042882"),
    ] {
        let error = read(
            &zip(&[("a", formats::MT940), (name, content)]),
            &options(&[]),
        )
        .expect_err(name);
        assert!(error.to_string().starts_with(name), "{error}");
    }
}

#[test]
fn gzip_is_unpacked() {
    let mut encoder = GzEncoder::new(Vec::new(), Compression::fast());
    encoder
        .write_all(formats::MT940.as_bytes())
        .expect("content");
    let bytes = encoder.finish().expect("gzip");
    assert!(is_statement(&bytes));
    assert_eq!(
        read(&bytes, &options(&[])),
        Ok(vec![crate::file(formats::MT940)])
    );
    assert!(read(&bytes[..bytes.len() - 5], &options(&[])).is_err());
}
