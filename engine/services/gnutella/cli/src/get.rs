//! `engine gnutella get` and `engine gnutella downloads`.

use super::{Failure, Node, counted, word};
use clap::Args;
use holdfast_cli::os::files::{Draft, is_directory, is_taken, real_path};
use holdfast_client::{Call, Effect};
use holdfast_gnutella::Sha1;
use holdfast_gnutella_service::{
    DownloadState, DownloadStatus, Magnet, SourceState,
    api::{
        self, DownloadName, DownloadQuery, DownloadRequest, GetDownload, RemoveDownload,
        StartDownload,
    },
    file_name,
};
use holdfast_units::{format_bytes, format_duration, parse_duration};
use http::Method;
use http_body_util::BodyExt;
use serde::Serialize;
use sha1::Digest;
use std::{
    io::{self, IsTerminal},
    path::{Path, PathBuf},
    time::Duration,
};

/// Download a file by its hash
///
/// The node downloads, verifies and keeps the file. This command then copies it to the local machine and verifies the
/// hash again.
#[derive(Debug, Args)]
pub struct Get {
    /// A SHA-1 from the search results, or a magnet link
    #[arg(value_name = "HASH")]
    file: Magnet,
    /// Output file or directory [default: the file's own name]
    #[arg(short, long, value_name = "FILE")]
    out: Option<PathBuf>,
    /// Overwrite the output file if it exists
    #[arg(long)]
    force: bool,
    /// Give up if no source sends data for this long
    #[arg(long, value_name = "DURATION", default_value = "60s", value_parser = parse_duration)]
    wait: Duration,
}

#[derive(Serialize)]
struct Got {
    hash: String,
    bytes: u64,
    file: PathBuf,
}

impl Get {
    pub(super) async fn run(self, node: &Node) -> Result<(), Failure> {
        let hash = self.file.hash;
        let out = self.out.clone().unwrap_or_default();
        let named = self.out.clone().filter(|out| !is_directory(out));
        match named.as_ref().map(|out| out.as_os_str().as_encoded_bytes()) {
            Some(b"-") => {
                return Err(Failure::Invalid(
                    "-o must be a file: the hash can only be verified after the last byte"
                        .to_owned(),
                ));
            }
            Some([.., b'/']) => {
                return Err(Failure::Invalid(format!(
                    "directory {} does not exist",
                    out.display()
                )));
            }
            _ => {}
        }
        // Report an invalid path before the download starts.
        named.as_deref().map(|file| self.draft(file)).transpose()?;
        let request = DownloadRequest {
            hash: hash.to_string(),
            name: self.file.name.clone(),
        };
        let status = node.client.ask::<StartDownload>(&request).await?;
        let status = self.follow(node, status).await?;
        for source in status
            .sources
            .iter()
            .filter(|source| source.state == SourceState::Lied)
        {
            eprintln!(
                "warning: {} sent corrupt data, which was downloaded again",
                source.address
            );
        }
        let name = [self.file.name.as_deref(), Some(&status.name)]
            .into_iter()
            .flatten()
            .find_map(file_name);
        let file = named.unwrap_or_else(|| out.join(name.unwrap_or_else(|| hash.to_string())));
        let mut draft = self.draft(&file)?;
        let bytes = copy(node, hash, &mut draft).await?;
        self.check(&file)?;
        draft.finish()?;
        let got = Got {
            hash: hash.to_string(),
            bytes,
            file,
        };
        Ok(node.print(&got, |got| {
            format!(
                "{}\t{}\t{}",
                got.file.display(),
                format_bytes(got.bytes),
                got.hash
            )
        })?)
    }

    fn check(&self, file: &Path) -> Result<(), Failure> {
        if !is_taken(file) {
            return Ok(());
        }
        let message = if real_path(file).is_none() {
            "is not a regular file: choose another path with -o"
        } else if !self.force {
            "already exists: choose another path with -o, or overwrite it with --force"
        } else {
            return Ok(());
        };
        Err(Failure::Incomplete(format!("{} {message}", file.display())))
    }

    fn draft(&self, file: &Path) -> Result<Draft, Failure> {
        self.check(file)?;
        Draft::begin_public(file)
            .map_err(|error| Failure::Incomplete(format!("{}: {error}", file.display())))
    }

    /// Waits until the node has the file.
    async fn follow(
        &self,
        node: &Node,
        mut status: DownloadStatus,
    ) -> Result<DownloadStatus, Failure> {
        let host = node.client.host();
        let is_watched = io::stderr().is_terminal();
        let query = DownloadQuery {
            hash: status.hash.clone(),
            wait: true,
        };
        let mut active_at = host.now();
        let mut has_notified = false;
        while !status.state.is_over() && host.now().since(active_at) < self.wait {
            if is_watched {
                eprint!("\r\x1b[K{}", progress(&status));
            }
            let before = received(&status);
            status = node.client.ask::<GetDownload>(&query).await?;
            if status.state == DownloadState::Queued
                && !is_watched
                && !std::mem::replace(&mut has_notified, true)
            {
                eprintln!("queued behind other downloads on the node");
            }
            if received(&status) != before
                || matches!(
                    status.state,
                    DownloadState::Queued | DownloadState::Checking
                )
            {
                active_at = host.now();
            }
        }
        if is_watched {
            eprint!("\r\x1b[K");
        }
        if status.state == DownloadState::Done {
            return Ok(status);
        }
        let notes = status.sources.iter().filter_map(|source| {
            Some(format!("\n  {}: {}", source.address, source.note.as_ref()?))
        });
        let notes = String::from_iter(notes.take(10));
        let reason = if !status.sources.is_empty() {
            "no source sent any data"
        } else {
            let peers = node.client.ask::<api::Peers>(&api::Nothing {}).await?;
            if peers.links.is_empty() {
                "the node has no peers, so no source was found"
            } else {
                "no source was found"
            }
        };
        Err(Failure::Incomplete(status.error.clone().unwrap_or_else(|| {
            let wait = format_duration(self.wait);
let hash = &status.hash;
            format!("{reason} in {wait}. The node keeps trying: rerun this command, or cancel with `engine gnutella downloads \
             --remove {hash}`{notes}")
        })))
    }
}

fn received(status: &DownloadStatus) -> u64 {
    status.sources.iter().map(|source| source.bytes).sum()
}

/// Copies a finished download from the node and verifies its hash. Returns its length.
async fn copy(node: &Node, hash: Sha1, draft: &mut Draft) -> Result<u64, Failure> {
    let client = &node.client;
    let mut opened = client
        .open(&Call::new(Method::GET, api::file_path(hash), Effect::Read))
        .await?;
    let broken = || {
        Failure::Incomplete(
            "the transfer from the node was interrupted: run the command again".to_owned(),
        )
    };
    let mut hasher = sha1::Sha1::new();
    let mut bytes = 0;
    let silence = client.config().attempt_timeout;
    while let Some(frame) = client
        .host()
        .timeout(silence, opened.body.frame())
        .await
        .map_err(|_| broken())?
    {
        let chunk = frame.map_err(|_| broken())?.into_data().unwrap_or_default();
        hasher.update(&chunk);
        draft.write(&chunk)?;
        bytes += chunk.len() as u64;
    }
    if Sha1(hasher.finalize().into()) != hash {
        let remedy =
            format!("run `engine gnutella downloads --remove {hash}` and download it again");
        return Err(Failure::Incomplete(format!(
            "the node's copy of the file has changed: {remedy}"
        )));
    }
    Ok(bytes)
}

fn progress(status: &DownloadStatus) -> String {
    let amount = match status.size {
        Some(size) if status.state == DownloadState::Done => format_bytes(size),
        Some(size) => format!("{} of {}", format_bytes(status.bytes), format_bytes(size)),
        None => "size unknown".to_owned(),
    };
    let state = word(status.state);
    if status.state.is_over() {
        return format!("{state}\t{amount}");
    }

    let sources = status.sources.iter();
    let ready = sources.filter(|source| source.state == SourceState::Ready);
    format!(
        "{state}\t{amount}, {}",
        counted(ready.count() as u64, "source")
    )
}

/// List the node's downloads, or remove one
#[derive(Debug, Args)]
pub struct Downloads {
    /// Cancel this download and delete its file on the node
    #[arg(long, value_name = "HASH")]
    remove: Option<Magnet>,
}

impl Downloads {
    pub(super) async fn run(self, node: &Node) -> Result<(), Failure> {
        if let Some(Magnet { hash, .. }) = self.remove {
            return Ok(node
                .client
                .ask::<RemoveDownload>(&DownloadName {
                    hash: hash.to_string(),
                })
                .await?);
        }
        let line = |status: &DownloadStatus| {
            let error = status
                .error
                .as_ref()
                .map(|error| format!("\t{error}"))
                .unwrap_or_default();
            format!(
                "{}\t{}\t{}{error}",
                status.name,
                progress(status),
                status.hash
            )
        };
        node.print_all::<api::Downloads, _>("NAME\tSTATE\tPROGRESS\tHASH\tERROR", line)
            .await
    }
}
