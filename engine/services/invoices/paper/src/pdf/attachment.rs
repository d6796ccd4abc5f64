//! Extracts the invoice XML from a third-party PDF.

use super::FILE_NAME;
use crate::PaperError;
use flate2::read::ZlibDecoder;
use lopdf::{DecompressError, Dictionary, Document, LoadOptions, Object, Stream};
use std::{io::Read, panic};

/// The attachment names used by Factur-X, ZUGFeRD 1 and 2.0, and the XRechnung profile, in lower case.
const NAMES: [&str; 3] = [FILE_NAME, "zugferd-invoice.xml", "xrechnung.xml"];
const LARGEST_XML: usize = 32 << 20;
/// The maximum decompressed size of one object stream or cross-reference stream.
const LARGEST_STRUCTURE: usize = 4 << 20;
/// The maximum total decompressed size of all such streams.
const ALL_STRUCTURES: usize = 64 << 20;
/// The maximum number of name tree nodes to visit. A corrupt tree may have cycles.
const MAX_NODES: usize = 1024;

pub(crate) fn attachment(pdf: &[u8]) -> Result<Vec<u8>, PaperError> {
    // The input is untrusted, and lopdf does not guarantee that it never panics.
    panic::catch_unwind(|| extract(pdf)).unwrap_or_else(|_| Err(corrupt("it cannot be parsed")))
}

fn extract(pdf: &[u8]) -> Result<Vec<u8>, PaperError> {
    let document = load(pdf)?;
    let catalog = document
        .catalog()
        .map_err(|_| corrupt("it has no catalog"))?;
    let files = files(&document, catalog);
    let named = |name| files.iter().find(|file| has_name(&document, file, name));
    let file = NAMES
        .into_iter()
        .find_map(named)
        .ok_or(PaperError::NoAttachment)?;
    let stream = content(&document, file).ok_or_else(|| corrupt("its attachment is missing"))?;
    unpack(stream)
}

fn load(pdf: &[u8]) -> Result<Document, PaperError> {
    if !pdf.windows(5).take(1024).any(|start| start == b"%PDF-") {
        return Err(PaperError::NotPdf);
    }
    // Lopdf limits each stream but not their sum, so the streams share a budget. Each has the keywords `stream` and `endstream`.
    let streams = pdf
        .windows(6)
        .filter(|word| word == b"stream")
        .count()
        .div_ceil(2);
    let limit = LARGEST_STRUCTURE.min(ALL_STRUCTURES / streams.max(1));
    let options = LoadOptions::with_max_decompressed_size(limit);
    let document = Document::load_mem_with_options(pdf, options).map_err(explain)?;
    // Lopdf removes this entry if the empty password opens the file.
    if document.trailer.has(b"Encrypt") {
        return Err(PaperError::Encrypted);
    }
    Ok(document)
}

/// Returns the file specifications of the associated files, followed by those in the embedded files name tree.
fn files<'a>(document: &'a Document, catalog: &'a Dictionary) -> Vec<&'a Dictionary> {
    let mut files: Vec<_> = children(document, catalog, b"AF").collect();
    let names = children(document, catalog, b"Names");
    let mut nodes: Vec<_> = names
        .flat_map(|names| children(document, names, b"EmbeddedFiles"))
        .collect();
    for _ in 0..MAX_NODES {
        let Some(node) = nodes.pop() else { break };
        files.extend(children(document, node, b"Names").take(MAX_NODES));
        nodes.extend(children(document, node, b"Kids").take(MAX_NODES));
    }
    files
}

/// Returns the dictionary under a key, or the dictionaries in the array there.
fn children<'a>(
    document: &'a Document,
    parent: &'a Dictionary,
    key: &[u8],
) -> impl Iterator<Item = &'a Dictionary> + use<'a> {
    let objects = match parent.get_deref(key, document) {
        Ok(Object::Array(items)) => items.as_slice(),
        Ok(object) => std::slice::from_ref(object),
        Err(_) => &[],
    };
    objects
        .iter()
        .filter_map(|object| document.dereference(object).ok()?.1.as_dict().ok())
}

fn has_name(document: &Document, file: &Dictionary, name: &str) -> bool {
    ["UF", "F"].into_iter().any(|key| {
        let found = file
            .get_deref(key.as_bytes(), document)
            .and_then(lopdf::decode_text_string);
        found.is_ok_and(|found| found.eq_ignore_ascii_case(name))
    })
}

fn content<'a>(document: &'a Document, file: &'a Dictionary) -> Option<&'a Stream> {
    let streams = children(document, file, b"EF").next()?;
    let stream = |key: &str| {
        streams
            .get_deref(key.as_bytes(), document)
            .ok()?
            .as_stream()
            .ok()
    };
    stream("F").or_else(|| stream("UF"))
}

fn unpack(stream: &Stream) -> Result<Vec<u8>, PaperError> {
    let is_deflated = stream
        .filters()
        .is_ok_and(|filters| filters == [b"FlateDecode"]);
    let xml = if is_deflated && !stream.dict.has(b"DecodeParms") {
        inflate(&stream.content)?
    } else {
        stream
            .get_plain_content_with_limit(LARGEST_XML)
            .map_err(explain)?
    };
    match xml.len() {
        0 => Err(corrupt("its attachment is empty")),
        1..=LARGEST_XML => Ok(xml),
        _ => Err(PaperError::TooLarge { limit: LARGEST_XML }),
    }
}

/// Decompresses a Flate stream and verifies its checksum. Lopdf would return the readable part of a corrupt one.
fn inflate(packed: &[u8]) -> Result<Vec<u8>, PaperError> {
    let mut xml = Vec::new();
    let mut reader = ZlibDecoder::new(packed).take(LARGEST_XML as u64 + 1);
    reader
        .read_to_end(&mut xml)
        .map_err(|_| corrupt("its attachment cannot be decompressed"))?;
    Ok(xml)
}

fn explain(error: lopdf::Error) -> PaperError {
    use lopdf::Error::*;
    match error {
        Decompress(DecompressError::MemoryLimitExceeded { limit }) => {
            PaperError::TooLarge { limit }
        }
        Decryption(_) | InvalidPassword | UnsupportedSecurityHandler(_) => PaperError::Encrypted,
        other => PaperError::Corrupt(other.to_string()),
    }
}

fn corrupt(reason: &str) -> PaperError {
    PaperError::Corrupt(reason.to_owned())
}
