//! `engine gnutella share`.

use super::{Failure, Node, counted};
use clap::Args;
use holdfast_blobs::BlobId;
use holdfast_cli::{os::files::absolute, progress::Progress};
use holdfast_gnutella_service::{
    ShareStatus, SharedEntry,
    api::{
        BlobRequest, Files, Nothing, PathRequest, ShareBlob, SharePath, Shares, Unshare,
        UnshareRequest,
    },
};
use holdfast_units::format_bytes;
use std::{
    path::{Path, PathBuf},
    time::Duration,
};

const LOOK_EVERY: Duration = Duration::from_millis(250);
const REPORT_INTERVAL: Duration = Duration::from_secs(5);

/// Share a directory, file or blob with the whole network, or list the shares
#[derive(Debug, Args)]
pub struct Share {
    /// A directory or file on the node's machine
    #[arg(value_name = "PATH", group = "what")]
    path: Option<PathBuf>,
    /// Share a blob stored on the node
    #[arg(long, value_name = "ID", group = "what")]
    blob: Option<BlobId>,
    /// File name under which the blob appears in searches
    #[arg(long, requires = "blob", conflicts_with_all = ["remove", "path"])]
    name: Option<String>,
    /// Stop sharing the path or blob
    #[arg(long, requires = "what")]
    remove: bool,
    /// List the shared files with their hashes and indexes
    #[arg(long, conflicts_with = "what")]
    files: bool,
}

impl Share {
    pub(super) async fn run(self, node: &Node) -> Result<(), Failure> {
        let client = &node.client;
        let path = self.path.as_deref().map(text_of).transpose()?;
        let status = match (path, self.blob.map(|id| id.to_string())) {
            (path, blob) if self.remove => {
                return Ok(client
                    .ask::<Unshare>(&UnshareRequest { path, blob })
                    .await?);
            }
            (Some(path), _) => client.ask::<SharePath>(&PathRequest { path }).await?,
            (None, Some(blob)) => {
                let unnamed = || {
                    Failure::Invalid(
                        "sharing a blob requires --name, the file name that searches match"
                            .to_owned(),
                    )
                };
                let name = self.name.ok_or_else(unnamed)?;
                client.ask::<ShareBlob>(&BlobRequest { blob, name }).await?
            }
            (None, None) if self.files => {
                let line = |file: &SharedEntry| {
                    format!(
                        "{}\t{}\t{}\t{}",
                        file.name,
                        format_bytes(file.size),
                        file.hash,
                        file.index
                    )
                };
                return node
                    .print_all::<Files, _>("NAME\tSIZE\tHASH\tINDEX", line)
                    .await;
            }
            (None, None) => {
                let all = client.ask::<Shares>(&Nothing {}).await?.items;
                return Ok(all
                    .iter()
                    .try_for_each(|status| node.print(status, lines))?);
            }
        };
        Ok(node.print(&scanned(node, status).await?, lines)?)
    }
}

fn text_of(path: &Path) -> Result<String, Failure> {
    let text = absolute(path)?.into_os_string().into_string();
    text.map_err(|_| Failure::Invalid(format!("path {} is not valid UTF-8", path.display())))
}

/// Waits until the node has hashed the files of a share.
async fn scanned(node: &Node, mut status: ShareStatus) -> Result<ShareStatus, Failure> {
    let host = node.client.host();
    let mut progress = Progress::every(host, REPORT_INTERVAL);
    while status.is_scanning {
        host.sleep(LOOK_EVERY).await;
        let all = node.client.ask::<Shares>(&Nothing {}).await?.items;
        let same = all
            .into_iter()
            .find(|share| (&share.path, &share.blob) == (&status.path, &status.blob));
        status = same.ok_or_else(|| {
            Failure::Incomplete("the share was removed during the scan".to_owned())
        })?;
        progress.report(format_args!(
            "{} left to hash",
            format_bytes(status.unhashed_bytes)
        ));
    }
    Ok(status)
}

fn lines(status: &ShareStatus) -> String {
    let mut text = match (&status.blob, &status.name) {
        (Some(blob), Some(name)) => format!("blob {blob} as {name}"),
        _ => status.path.clone().unwrap_or_default(),
    };
    text += &format!(
        "\t{}\t{}",
        counted(status.files, "file"),
        format_bytes(status.bytes)
    );
    if status.is_scanning {
        text += &format!(
            "\tscanning, {} left to hash",
            format_bytes(status.unhashed_bytes)
        );
    }
    if status.skipped > 0 {
        text += &format!("\t{} skipped", status.skipped);
    }
    text.extend(
        status
            .reasons
            .iter()
            .map(|reason| format!("\n  skipped {reason}")),
    );
    text
}
