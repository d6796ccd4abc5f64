//! The bank's WebDAV directories: the six methods that the service uses, without locks or stored properties.
//!
//! They reject a missing parent, a `Depth` other than 1, a relative `Destination`, and overwriting with `Overwrite: F`.

use bytes::Bytes;
use http::{StatusCode, Uri, request::Parts};
use std::collections::{BTreeMap, BTreeSet};

pub(super) const URL: &str = "http://bank:80";
/// A directory in the inbox, which the service must ignore.
pub(super) const SUBDIRECTORY: &str = "/in/archive";
/// The statuses with which servers reject the renaming of a missing file.
pub(super) const MISSING_SOURCE: [StatusCode; 4] = [
    StatusCode::NOT_FOUND,
    StatusCode::NOT_FOUND,
    StatusCode::FORBIDDEN,
    StatusCode::INTERNAL_SERVER_ERROR,
];

pub(super) type Reply = (StatusCode, Bytes);

pub(super) struct WebDav {
    /// Whether listings have a namespace prefix, properties and directories, as those of most servers do.
    has_full_listings: bool,
    /// Whether the bank takes files out of the outbox.
    pub is_collecting: bool,
    /// The files, by path.
    pub files: BTreeMap<String, Bytes>,
    /// The files that the bank has collected from the outbox and not yet parsed, with their names.
    pub collected: Vec<(String, Bytes)>,
    /// The paths of the directories, each with a trailing slash.
    pub directories: BTreeSet<String>,
    missing_source: StatusCode,
}

impl WebDav {
    pub fn new(missing_source: StatusCode, has_full_listings: bool) -> WebDav {
        WebDav {
            has_full_listings,
            is_collecting: true,
            files: BTreeMap::new(),
            collected: Vec::new(),
            directories: ["/in/", "/out/"].map(str::to_owned).into(),
            missing_source,
        }
    }

    pub fn execute(&mut self, head: &Parts, body: Bytes) -> Reply {
        let path = head.uri.path().to_owned();
        let status = match head.method.as_str() {
            "GET" if let Some(bytes) = self.files.get(&path) => {
                return (StatusCode::OK, bytes.clone());
            }
            "PROPFIND" if head.headers.get("depth").is_none_or(|depth| depth != "1") => {
                StatusCode::FORBIDDEN
            }
            "PROPFIND" if self.directories.contains(&path) => {
                return (StatusCode::MULTI_STATUS, self.list(&path));
            }
            "DELETE" if self.files.remove(&path).is_some() => StatusCode::NO_CONTENT,
            "GET" | "PROPFIND" | "DELETE" => StatusCode::NOT_FOUND,
            "MKCOL" if self.directories.contains(&path) => StatusCode::METHOD_NOT_ALLOWED,
            "MKCOL" | "PUT" if !self.has_parent(&path) => StatusCode::CONFLICT,
            "MKCOL" => {
                self.directories.insert(path);
                StatusCode::CREATED
            }
            "PUT" => self.store(&path, body),
            "MOVE" => self.rename(&path, head),
            _ => StatusCode::METHOD_NOT_ALLOWED,
        };
        (status, Bytes::new())
    }

    fn has_parent(&self, path: &str) -> bool {
        let parent = path.trim_end_matches('/').rsplit_once('/');
        parent.is_some_and(|(parent, _)| self.directories.contains(&format!("{parent}/")))
    }

    /// The bank collects a file as soon as it is in the outbox, whether it is complete or not.
    fn store(&mut self, path: &str, bytes: Bytes) -> StatusCode {
        let name = path.strip_prefix("/out/");
        match name.filter(|name| self.is_collecting && !name.contains('/')) {
            Some(name) => self.collected.push((name.to_owned(), bytes)),
            None => drop(self.files.insert(path.to_owned(), bytes)),
        }
        StatusCode::CREATED
    }

    fn rename(&mut self, path: &str, head: &Parts) -> StatusCode {
        let target = head.headers.get("destination");
        let target = target.and_then(|target| Uri::try_from(target.as_bytes()).ok());
        let Some(target) = target.filter(|target| target.host().is_some()) else {
            return StatusCode::BAD_REQUEST;
        };
        if !self.has_parent(target.path()) {
            return StatusCode::CONFLICT;
        }
        let is_protected = head
            .headers
            .get("overwrite")
            .is_some_and(|value| value == "F");
        if is_protected && self.files.contains_key(target.path()) {
            return StatusCode::PRECONDITION_FAILED;
        }
        match self.files.remove(path) {
            Some(bytes) => self.store(target.path(), bytes),
            None => self.missing_source,
        }
    }

    fn list(&self, directory: &str) -> Bytes {
        let is_child = |path: &&String| {
            path.strip_prefix(directory)
                .is_some_and(|name| !name.contains('/'))
        };
        let children = self.files.keys().filter(is_child);
        if self.has_full_listings {
            return full_listing(directory, children);
        }
        let listing: String = children
            .map(|path| format!("<response><href>{path}</href></response>"))
            .collect();
        format!(r#"<multistatus xmlns="DAV:">{listing}</multistatus>"#).into()
    }
}

fn full_listing<'a>(directory: &str, files: impl Iterator<Item = &'a String>) -> Bytes {
    let response = |path: &str, kind: &str| {
        let properties = format!("<D:prop><D:resourcetype>{kind}</D:resourcetype></D:prop>");
        format!(
            "<D:response><D:href>\n{URL}{path}\n</D:href><D:propstat>{properties}</D:propstat></D:response>"
        )
    };
    let mut listing = response(directory, "<D:collection/>");
    if directory == "/in/" {
        listing += &response(SUBDIRECTORY, "<D:collection/>");
    }
    listing.extend(files.map(|path| response(path, "")));
    format!(r#"<?xml version="1.0"?><D:multistatus xmlns:D="DAV:">{listing}</D:multistatus>"#)
        .into()
}
