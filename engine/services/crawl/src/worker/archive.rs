//! Writes a job's requests and responses into a WARC file.
//!
//! The log records the length of each node's file. A node truncates its file to that length before appending, which
//! removes torn records and records of requests that will be repeated.

use super::{Running, Worker, capture::Capture, error::OutputError};
use crate::{date, millis};
use holdfast_host::{Disk, OpenMode, write_all_at};
use holdfast_http::{Request, Response};
use holdfast_web::{
    urls::path_and_query,
    warc::{NOT_MODIFIED, Record, record_id},
};
use http::{HeaderMap, StatusCode, header};
use std::{io, path::PathBuf};

/// The location of WARC files.
#[derive(Clone, Debug)]
pub enum Archives {
    /// A directory with one file per job, named after the job id.
    Directory(PathBuf),
    /// The file of the only job. It is compressed unless its name ends in `.warc` or `.warc.partial`.
    File(PathBuf),
}

impl Archives {
    /// Returns the path of a job's archive.
    pub fn path(&self, job: &str) -> PathBuf {
        match self {
            Archives::Directory(directory) => directory.join(format!("{job}.warc.gz")),
            Archives::File(file) => file.clone(),
        }
    }

    fn encode(&self, record: &Record) -> Vec<u8> {
        let is_plain = |name: &str| name.trim_end_matches(".partial").ends_with(".warc");
        match self {
            Archives::File(file) if is_plain(&file.to_string_lossy()) => record.to_bytes(),
            _ => record.to_gzip(),
        }
    }
}

/// A job's file on this node.
pub(super) struct Archive {
    path: PathBuf,
    pub length: u64,
    /// The `warcinfo` record that starts a new file. Consumed by the first write.
    info: Option<Vec<u8>>,
}

impl Archive {
    pub fn new(worker: &Worker, job: &Running, length: u64) -> Archive {
        let options = &job.rules.options;
        let fields = format!(
            "software: holdfast/{}\r\nformat: WARC File Format 1.1\r\nisPartOf: {}\r\nrobots: {}\r\nhttp-header-user-agent: {}\r\n",
            env!("CARGO_PKG_VERSION"),
            job.id,
            if options.ignore_robots {
                "ignore"
            } else {
                "obey"
            },
            worker.client.config().user_agent,
        );
        let id = record_id(worker.draw());
        let now = date(millis(worker.host.unix_time()));
        let info = Record::new(
            "warcinfo",
            &id,
            &now,
            "application/warc-fields",
            fields.into(),
        );
        let archives = &worker.settings.archives;
        Archive {
            path: archives.path(&job.id),
            length,
            info: Some(archives.encode(&info)),
        }
    }

    /// Appends records and fsyncs the file.
    pub fn append(mut self, disk: &mut dyn Disk, records: &[u8]) -> Result<Archive, OutputError> {
        match self.write(disk, records) {
            Ok(()) => Ok(self),
            Err(cause) => Err(OutputError::Archive {
                path: self.path,
                cause,
            }),
        }
    }

    fn write(&mut self, disk: &mut dyn Disk, records: &[u8]) -> io::Result<()> {
        let directory = self.path.parent().map(PathBuf::from).unwrap_or_default();
        let info = self.info.take();
        if info.is_some() {
            disk.create_dir(&directory)?;
        }
        let file = disk.open(&self.path, OpenMode::Create)?;
        let written = (|| {
            if let Some(info) = info {
                // If the file is shorter than recorded, the original was moved away and a new one starts.
                self.length = self.length.min(disk.len(file)?);
                disk.set_len(file, self.length)?;
                disk.sync_dir(&directory)?;
                if self.length == 0 {
                    write_all_at(disk, file, 0, &info)?;
                    self.length = info.len() as u64;
                }
            }
            write_all_at(disk, file, self.length, records)?;
            self.length += records.len() as u64;
            disk.sync(file)
        })();
        disk.close(file);
        written
    }
}

fn push_headers(block: &mut Vec<u8>, headers: &HeaderMap, length: usize) {
    // The body is stored decoded, so these headers would be wrong.
    let replaced = [
        header::CONTENT_ENCODING,
        header::TRANSFER_ENCODING,
        header::CONTENT_LENGTH,
    ];
    for (name, value) in headers {
        let is_right = name == header::CONTENT_LENGTH && value == length.to_string().as_str();
        let prefix = if replaced.contains(name) && !is_right {
            "x-crawler-"
        } else {
            ""
        };
        block.extend(
            [
                prefix.as_bytes(),
                name.as_ref(),
                b": ",
                value.as_bytes(),
                b"\r\n",
            ]
            .concat(),
        );
    }
}

/// Returns the records of one exchange, excluding credentials from the node's configuration.
pub(super) fn records(
    worker: &Worker,
    request: &Request,
    response: &Response,
    earlier: Option<Capture>,
    wall: i64,
) -> Vec<u8> {
    let url = &request.url;
    let head = &response.head;
    let config = worker.client.config();
    let id = record_id(worker.draw());
    let now = date(wall);
    // WARC tools only parse HTTP/1.1, so HTTP/2 responses are written that way too.
    let reason = head.status.canonical_reason().unwrap_or_default();
    let mut block = format!("HTTP/1.1 {} {reason}\r\n", head.status.as_u16()).into_bytes();
    push_headers(&mut block, &head.headers, response.body.len());
    block.extend_from_slice(b"\r\n");
    block.extend_from_slice(&response.body);
    let record =
        |kind, block| Record::new(kind, &id, &now, "application/http;msgtype=response", block);
    let mut response_record = match earlier.and_then(|capture| capture.record) {
        // Replay tools find the original by its digest, and would serve a 304 in the block as it is.
        Some((date, digest)) if head.status == StatusCode::NOT_MODIFIED => {
            record("revisit", Vec::new())
                .with("WARC-Profile", NOT_MODIFIED)
                .with("WARC-Refers-To-Target-URI", url.as_str())
                .with("WARC-Refers-To-Date", &date)
                .with("WARC-Payload-Digest", &digest)
        }
        _ => record("response", block).with_payload(&response.body),
    };
    response_record = response_record
        .with("WARC-Target-URI", url.as_str())
        .with("WARC-IP-Address", &response.remote.ip().to_string());
    if response.is_truncated {
        response_record = response_record.with("WARC-Truncated", "length");
    }
    let mut block = format!(
        "GET {} HTTP/1.1\r\nhost: {}\r\nuser-agent: {}\r\naccept: {}\r\naccept-encoding: {}\r\n",
        path_and_query(url),
        url.authority(),
        config.user_agent,
        config.accept,
        config.accept_encoding
    )
    .into_bytes();
    push_headers(&mut block, request.headers(), 0);
    block.extend_from_slice(b"\r\n");
    let question = Record::new(
        "request",
        &record_id(worker.draw()),
        &now,
        "application/http;msgtype=request",
        block,
    )
    .with("WARC-Target-URI", url.as_str())
    .with("WARC-Concurrent-To", &id);
    [response_record, question]
        .map(|record| worker.settings.archives.encode(&record))
        .concat()
}
