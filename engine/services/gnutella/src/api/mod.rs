//! The client API. Each operation acts on the node that receives the request.

mod file;
mod requests;

pub use file::file_path;
pub use requests::*;

use crate::{
    DownloadStatus, Error, Gnutella, LinkStatus, Magnet, PeersStatus, Role, SearchStatus, Share,
    ShareStatus, SharedEntry,
};
use holdfast_api::{
    HandlerFuture, Parts, Problem, ProblemKind as P, RequestContext, Scope, Typed, TypedResponse,
    call::cut,
    operations,
    page::{ListRequest, Page, PageRequest, Position},
    table::{Operation, Path, Reply, Routes, joined},
    typed_paths,
};
use holdfast_gnutella::Sha1;
use http::Method;
use serde::{Deserialize, Serialize};
use std::{path::PathBuf, time::Duration};

holdfast_api::export_service!(DEFINITION);

const DEFINITION: Routes = Routes {
    name: "gnutella",
    about: "This node's Gnutella service, enabled by `gnutella.listen`: file sharing, keyword search, and downloads by SHA-1.",
    paths: &joined::<{ TYPED.len() + file::PATHS.len() }>(TYPED, file::PATHS),
    page: Some(include_str!("../console.js")),
    ..Routes::BARE
};

const TYPED: &[Path] = typed_paths!("gnutella":
    Peers, AddPeer, RemovePeer;
    Shares, SharePath, Unshare;
    ShareBlob;
    Files;
    StartSearch;
    GetSearch;
    Downloads, StartDownload;
    GetDownload, RemoveDownload;
);

const READS: Scope = Scope::new("gnutella:read");
const WRITES: Scope = Scope::new("gnutella:write");
const READ_PROBLEMS: &[&[P]] = &[&[P::NotFound, P::InvalidCursor]];
const WRITE_PROBLEMS: &[&[P]] = &[&[P::NotFound, P::WrongStatus, P::QuotaReached, P::Internal]];
/// Maximum time that a request waits for a scan, search or download.
const WAIT: Duration = Duration::from_secs(1);
const FILES_PAGE: usize = 1_000;
const DOWNLOADS_PAGE: usize = 200;

impl From<Error> for Problem {
    fn from(error: Error) -> Problem {
        let kind = match error {
            Error::Invalid(_) => P::BadRequest,
            Error::NotFound(_) => P::NotFound,
            Error::NotReady(_) => P::WrongStatus,
            Error::Full(_) => P::QuotaReached,
            Error::Disk(_) => P::Internal,
        };
        Problem::new(kind, error.to_string())
    }
}

fn service(parts: &Parts) -> Result<&Gnutella, Problem> {
    let off = "Gnutella is not enabled on this node: set `gnutella.listen` in its configuration";
    parts.get().ok_or_else(|| Problem::new(P::NotFound, off))
}

/// Turns a function of the Gnutella node into a handler.
fn on_node<'a, Q: Send + 'a, R, T: Into<TypedResponse<R>>, E: Into<Problem>, F>(
    run: impl FnOnce(&'a Gnutella, Q) -> F + Send + 'a,
) -> impl FnOnce(RequestContext<'a>, Q) -> HandlerFuture<'a, R>
where
    F: Future<Output = Result<T, E>> + Send,
{
    |context, request| {
        Box::pin(async move {
            let result = run(service(context.parts)?, request).await;
            result.map(T::into).map_err(E::into)
        })
    }
}

const fn get<T: Typed>(id: &'static str, summary: &'static str) -> Operation {
    Operation::read::<T>(id, READS, summary, "The current state.").with_errors(READ_PROBLEMS)
}

const fn post<T: Typed>(id: &'static str, scope: Scope, summary: &'static str) -> Operation {
    let reply = Reply::json::<T::Reply>("The state after the change.");
    let operation = Operation::change::<T>(Method::POST, id, scope, summary, reply);
    operation
        .with_body::<T>("The request.")
        .taking(&[])
        .with_errors(WRITE_PROBLEMS)
}

const fn delete<T: Typed>(id: &'static str, summary: &'static str) -> Operation {
    let reply = Reply::nothing("The resource was removed.");
    let operation = Operation::change::<T>(Method::DELETE, id, WRITES, summary, reply);
    operation.taking(&[]).with_errors(WRITE_PROBLEMS)
}

operations! {
    Peers: Nothing => PeersStatus, at "/v1/gnutella/peers", by on_node(peers),
        get::<Self>("gnutellaPeers", "List connections, recent disconnects and failed connection attempts");

    AddPeer: PeerRequest => PeersStatus, at "/v1/gnutella/peers", by on_node(add_peer),
        post::<Self>("gnutellaAddPeer", WRITES, "Add a persistent peer");

    RemovePeer: PeerRequest => (), at "/v1/gnutella/peers", by on_node(remove_peer),
        delete::<Self>("gnutellaRemovePeer", "Remove a persistent peer");

    Shares: Nothing => Page<ShareStatus>, at "/v1/gnutella/shares", by on_node(shares),
        get::<Self>("gnutellaShares", "List shares");

    // Requires the admin scope, because it exposes server files to untrusted peers.
    SharePath: PathRequest => ShareStatus, at "/v1/gnutella/shares", by on_node(share_path),
        post::<Self>("gnutellaSharePath", Scope::ADMIN, "Share or rescan a directory or file on the node");

    ShareBlob: BlobRequest => ShareStatus, at "/v1/gnutella/shares/blobs", by on_node(share_blob),
        post::<Self>("gnutellaShareBlob", WRITES, "Share a blob under a file name");

    Unshare: UnshareRequest => (), at "/v1/gnutella/shares", by on_node(unshare),
        delete::<Self>("gnutellaUnshare", "Remove a share");

    Files: ListRequest => Page<SharedEntry>, at "/v1/gnutella/files", by on_node(files),
        get::<Self>("gnutellaFiles", "List shared files");

    StartSearch: SearchRequest => SearchStatus, at "/v1/gnutella/searches", by on_node(start_search),
        post::<Self>("gnutellaStartSearch", WRITES, "Start a search");

    GetSearch: SearchName => SearchStatus, at "/v1/gnutella/searches/{id}", by on_node(get_search),
        get::<Self>("gnutellaGetSearch", "Show a search and its results");

    Downloads: ListRequest => Page<DownloadStatus>, at "/v1/gnutella/downloads", by on_node(downloads),
        get::<Self>("gnutellaDownloads", "List downloads");

    StartDownload: DownloadRequest => DownloadStatus, at "/v1/gnutella/downloads", by on_node(start_download),
        post::<Self>("gnutellaStartDownload", WRITES, "Start a download, or resume a failed one");

    GetDownload: DownloadQuery => DownloadStatus, at "/v1/gnutella/downloads/{hash}", by on_node(get_download),
        get::<Self>("gnutellaGetDownload", "Show a download and its sources");

    RemoveDownload: DownloadName => (), at "/v1/gnutella/downloads/{hash}", by on_node(remove_download),
        delete::<Self>("gnutellaRemoveDownload", "Cancel a download and delete its file");
}

async fn peers(node: &Gnutella, _: Nothing) -> Result<PeersStatus, Error> {
    Ok(node.peers())
}

/// Waits briefly for a newly added peer to connect and exchange routing tables.
async fn settle(node: &Gnutella) {
    let is_settled = |status: PeersStatus| {
        let is_ready =
            |link: &LinkStatus| link.has_table || link.seconds > 0 || status.role == Role::Leaf;
        (status.configured.is_empty() || !status.links.is_empty())
            && status.links.iter().all(is_ready)
    };
    let host = &node.shared().host;
    let settled = async {
        while !is_settled(node.peers()) {
            host.sleep(WAIT / 50).await;
        }
    };
    let _ = host.timeout(WAIT, settled).await;
}

async fn add_peer(node: &Gnutella, request: PeerRequest) -> Result<PeersStatus, Error> {
    node.add_peer(&request.address).await?;
    settle(node).await;
    Ok(node.peers())
}

async fn remove_peer(node: &Gnutella, request: PeerRequest) -> Result<(), Error> {
    node.remove_peer(&request.address).await
}

async fn shares(node: &Gnutella, _: Nothing) -> Result<Page<ShareStatus>, Error> {
    Ok(Page {
        items: node.shares(),
        next: None,
    })
}

async fn share(
    node: &Gnutella,
    share: Share,
    is_it: impl Fn(&ShareStatus) -> bool,
) -> Result<ShareStatus, Error> {
    node.share(share).await?;
    let _ = node.shared().host.timeout(WAIT, node.scanned()).await;
    let status = node.shares().into_iter().find(is_it);
    status.ok_or_else(|| Error::NotFound("the share was removed during the scan".to_owned()))
}

async fn share_path(node: &Gnutella, request: PathRequest) -> Result<ShareStatus, Error> {
    let path = PathBuf::from(request.path);
    if !path.is_absolute() {
        return Err(Error::Invalid("`path` must be absolute".to_owned()));
    }
    share(node, Share::Path(path.clone()), |status| {
        status
            .path
            .as_ref()
            .is_some_and(|candidate| path == std::path::Path::new(candidate))
    })
    .await
}

async fn share_blob(
    node: &Gnutella,
    BlobRequest { blob, name }: BlobRequest,
) -> Result<ShareStatus, Error> {
    let id = blob.to_ascii_lowercase();
    share(
        node,
        Share::Blob {
            id: id.clone(),
            name,
        },
        |status| status.blob.as_ref() == Some(&id),
    )
    .await
}

async fn unshare(node: &Gnutella, request: UnshareRequest) -> Result<(), Error> {
    node.unshare(match (request.path, request.blob) {
        (Some(path), None) => Share::Path(path.into()),
        (None, Some(id)) => Share::Blob {
            id: id.to_ascii_lowercase(),
            name: String::new(),
        },
        _ => return Err(Error::Invalid("specify either `path` or `blob`".to_owned())),
    })
    .await
}

#[derive(Serialize, Deserialize)]
struct AfterFile(u32);

impl Position for AfterFile {
    const LIST: u8 = 29;
}

async fn files(
    node: &Gnutella,
    request: ListRequest,
) -> Result<TypedResponse<Page<SharedEntry>>, Problem> {
    let PageRequest { limit, from } = request.page::<AfterFile>(FILES_PAGE)?;
    let mut found = node.files(from.map_or(0, |after| after.0 as usize + 1), limit + 1);
    let next = cut(&mut found, limit, |last| AfterFile(last.index as u32));
    Ok(Page::response((found, next)))
}

async fn start_search(node: &Gnutella, request: SearchRequest) -> Result<SearchStatus, Error> {
    settle(node).await;
    node.search(&request.words)
}

async fn get_search(
    node: &Gnutella,
    SearchName { id, wait }: SearchName,
) -> Result<SearchStatus, Error> {
    if wait
        && let Ok(ended) = node
            .shared()
            .host
            .timeout(WAIT, node.search_ended(&id))
            .await
    {
        return ended;
    }
    node.search_status(&id)
}

#[derive(Serialize, Deserialize)]
struct AfterDownload(String);

impl Position for AfterDownload {
    const LIST: u8 = 30;
}

fn hash_of(text: &str) -> Result<Sha1, Error> {
    Ok(text.parse::<Magnet>()?.hash)
}

async fn downloads(
    node: &Gnutella,
    request: ListRequest,
) -> Result<TypedResponse<Page<DownloadStatus>>, Problem> {
    let PageRequest { limit, from } = request.page::<AfterDownload>(DOWNLOADS_PAGE)?;
    let mut found = node.downloads(from.map(|after| hash_of(&after.0)).transpose()?, limit + 1);
    let next = cut(&mut found, limit, |last| AfterDownload(last.hash.clone()));
    Ok(Page::response((found, next)))
}

async fn start_download(
    node: &Gnutella,
    request: DownloadRequest,
) -> Result<DownloadStatus, Error> {
    let Magnet { hash, name } = request.hash.parse()?;
    node.download(hash, request.name.or(name).as_deref()).await
}

async fn get_download(node: &Gnutella, request: DownloadQuery) -> Result<DownloadStatus, Error> {
    let hash = hash_of(&request.hash)?;
    if request.wait
        && let Ok(ended) = node
            .shared()
            .host
            .timeout(WAIT, node.download_ended(hash))
            .await
    {
        return ended;
    }
    node.download_status(hash)
}

async fn remove_download(node: &Gnutella, request: DownloadName) -> Result<(), Error> {
    node.remove_download(hash_of(&request.hash)?).await
}
