//! `engine warc`: reads web archives.

use crate::Stopped;
use clap::Args;
use holdfast_cli::{Connection, os::files::open_input, print_json};
use holdfast_http::Decoder;
use holdfast_web::warc::{Message, Reader, Record};
use http::{HeaderMap, HeaderValue, header};
use serde_json::json;
use std::{
    io::{self, Write},
    ops::ControlFlow,
    path::{Path, PathBuf},
    process::ExitCode,
};

/// The maximum size of a decoded body, in bytes.
const BODY_BYTES: usize = 512 << 20;

/// List and verify the records of web archives (WARC), or print one page.
///
/// Prints the date, type, HTTP status and URL of each record, and verifies its digests.
#[derive(Debug, Args)]
#[command(
    after_help = "Exit codes: 0 all records are intact, 1 a record is corrupt or the page was not found"
)]
pub struct Warc {
    /// WARC files of any version, optionally compressed; `-` reads standard input
    #[arg(required = true, value_name = "FILE")]
    files: Vec<PathBuf>,
    /// Print the body of the last response for this URL; a server error counts only if there is no other
    #[arg(long, value_name = "URL")]
    get: Option<String>,
}

/// Calls `visit` for every record of an archive.
pub fn read(path: &Path, mut visit: impl FnMut(Record) -> io::Result<()>) -> Result<(), Stopped> {
    let failed =
        |reason: &dyn std::fmt::Display| Stopped::Failed(format!("{}: {reason}", path.display()));
    let mut records = open_input(path)
        .and_then(Reader::new)
        .map_err(|error| failed(&error))?
        .peekable();
    records.peek().ok_or_else(|| failed(&"the file is empty"))?;
    records.try_for_each(|record| Ok(visit(record.map_err(|error| failed(&error))?)?))
}

/// Returns the body of a response with its transfer and content codings decoded.
pub fn body(message: &Message<'_>) -> io::Result<Vec<u8>> {
    let coding = message
        .header("Content-Encoding")
        .and_then(|coding| HeaderValue::from_str(coding).ok());
    let headers = HeaderMap::from_iter(coding.map(|coding| (header::CONTENT_ENCODING, coding)));
    let mut decoder = Decoder::for_headers(&headers).map_err(io::Error::other)?;
    let mut body = Vec::new();
    let mut keep = |chunk: &[u8]| {
        body.extend_from_slice(chunk);
        if body.len() > BODY_BYTES {
            ControlFlow::Break(())
        } else {
            ControlFlow::Continue(())
        }
    };
    match decoder
        .push(&message.unchunked(), &mut keep)
        .map_err(io::Error::other)?
    {
        ControlFlow::Continue(()) => Ok(body),
        ControlFlow::Break(()) => Err(io::Error::other("the body exceeds 512 MiB")),
    }
}

/// Returns whether a response says nothing about its page, because the server was failing or overloaded.
fn is_transient_error(record: &Record) -> bool {
    let status = record.message().and_then(|message| message.status);
    matches!(status, Some(408 | 429 | 500..))
}

impl Warc {
    pub fn run(self, connection: &Connection) -> ExitCode {
        Stopped::exit(match &self.get {
            Some(url) => self.get(url),
            None => self.list(connection),
        })
    }

    fn get(&self, url: &str) -> Result<(), Stopped> {
        let target_url = url::Url::parse(url).map_or(url.to_owned(), String::from);
        let mut found = None;
        for path in &self.files {
            read(path, |record| {
                if matches!(record.kind(), "response" | "resource")
                    && record
                        .target()
                        .is_some_and(|recorded| recorded == target_url || recorded == url)
                    && (!is_transient_error(&record)
                        || found.as_ref().is_none_or(is_transient_error))
                {
                    found = Some(record);
                }
                Ok(())
            })?;
        }
        let record =
            found.ok_or_else(|| Stopped::Failed(format!("no response found for {target_url}")))?;
        if let Err(error) = record.validate() {
            return Err(Stopped::Failed(format!(
                "the record for {target_url} is corrupt: {error}"
            )));
        }
        if let Some(target) = record
            .message()
            .as_ref()
            .and_then(|message| message.header("Location"))
        {
            eprintln!("the response redirects to {target}");
        }
        let decoded = record.message().map(|message| body(&message)).transpose()?;
        io::stdout().write_all(decoded.as_ref().unwrap_or(&record.block))?;
        match record.field("WARC-Truncated") {
            Some(reason) => Err(Stopped::Failed(format!(
                "the body is truncated in the archive ({reason})"
            ))),
            None => Ok(()),
        }
    }

    fn list(&self, connection: &Connection) -> Result<(), Stopped> {
        let mut faults = 0;
        for path in &self.files {
            let mut number = 0;
            read(path, |record| {
                number += 1;
                if let Err(error) = record.validate() {
                    eprintln!("{}: record {number}: {error}", path.display());
                    faults += 1;
                }
                let date = record.field("WARC-Date");
                let kind = record.kind();
                let url = record.target();
                let status = record.message().and_then(|message| message.status);
                let is_cut = record.field("WARC-Truncated").is_some();
                if connection.json {
                    return print_json(
                        &json!({"date": date, "type": kind, "status": status, "url": url, "bytes": record.block.len(), "truncated": is_cut}),
                    );
                }
                let status = status.map_or("-".to_owned(), |status| status.to_string());
                writeln!(
                    io::stdout(),
                    "{}\t{kind}\t{status}\t{}{}",
                    date.unwrap_or("-"),
                    url.unwrap_or("-"),
                    if is_cut { "\ttruncated" } else { "" }
                )
            })?;
        }
        match faults {
            0 => Ok(()),
            _ => Err(Stopped::Failed(format!("corrupt records: {faults}"))),
        }
    }
}
