//! Serves local files on loopback while they are checked.

use crate::report::PathMap;
use bytes::Bytes;
use holdfast_api::{Handler, HttpLimits, ReplyBody, Server, ServerStats, percent_decode};
use holdfast_host::{BoxFuture, Disk, Host, read_file};
use http::{Request, Response, StatusCode, header};
use hyper::body::Incoming;
use std::{
    fmt::Write,
    io,
    net::{Ipv4Addr, SocketAddr},
    path::{Path, PathBuf},
    sync::Arc,
    time::Duration,
};
use url::Url;

/// File extensions and media types of pages, whose links are checked.
const PAGES: [(&str, &str); 6] = [
    ("html", "text/html"),
    ("htm", "text/html"),
    ("xhtml", "application/xhtml+xml"),
    MARKDOWN,
    ("markdown", "text/markdown"),
    ("mdx", "text/markdown"),
];
const MARKDOWN: (&str, &str) = ("md", "text/markdown");
/// File extensions and media types of other files that are served with their content.
const OTHERS: [(&str, &str); 3] = [
    ("css", "text/css"),
    ("xml", "application/xml"),
    ("txt", "text/plain"),
];
/// Index files, served for their directory.
const INDEX: [&str; 2] = ["index.html", "index.htm"];
/// The file that GitHub shows for a directory.
const README: &str = "README.md";
/// Path of robots.txt, which is at the host's root even for a site in a subdirectory.
const ROBOTS: &str = "/robots.txt";
/// Directories that are skipped because they hold dependencies.
const FOREIGN: [&str; 1] = ["node_modules"];
/// Hidden directories with documents that a repository's host shows.
const SHOWN: [&str; 4] = [".forgejo", ".gitea", ".github", ".gitlab"];
/// Marks the root of a repository.
const REPOSITORY: &str = ".git";
/// The maximum number of pages per check.
const MAX_PAGES: usize = 100_000;
/// The maximum directory depth; symbolic links can form a cycle.
const MAX_DEPTH: usize = 64;
/// The maximum size of a served file, in bytes.
const MAX_BYTES: u64 = 64 << 20;
/// Path of the generated list of start pages. Files whose names begin with a dot are never pages.
const LIST: &str = ".pages-to-check.txt";

const LIMITS: HttpLimits = HttpLimits {
    max_connections: 1_024,
    max_head_bytes: 64 << 10,
    head_timeout: Duration::from_secs(60),
    write_timeout: Duration::from_secs(60),
};

/// A command-line argument and its absolute path.
pub type Named = (String, PathBuf);

/// The files of one check.
pub struct Directory {
    /// The server's root directory: the site's directory, or `/` for Markdown files, whose links may leave their
    /// directory.
    root: PathBuf,
    /// Pages to check, relative to `root`.
    pages: Vec<String>,
    /// Whether `pages` covers the whole site.
    is_whole: bool,
    /// For Markdown files: the directories in which links that begin with `/` are resolved.
    tops: Vec<PathBuf>,
}

impl Directory {
    /// Finds the pages in these files and directories. Returns `None` if none of the paths exists.
    ///
    /// # Errors
    /// Fails if only some of the paths exist, or if a file is neither HTML nor Markdown.
    pub async fn find(
        host: &Host,
        paths: &[Named],
        working: &Path,
    ) -> io::Result<Option<Directory>> {
        let paths = paths.to_vec();
        let working = working.to_owned();
        host.blocking(move |disk| find(disk, &paths, &working))
            .await
    }

    /// Serves the files under the path of `site`. Links to other paths of that host are redirected to the real site if
    /// `checks_external`.
    pub async fn serve(
        self,
        host: &Host,
        site: Option<&Url>,
        checks_external: bool,
        working: &Path,
    ) -> io::Result<Served> {
        let address = SocketAddr::from((Ipv4Addr::LOCALHOST, 0));
        let listener = host.network.listen(address).await?;
        let mut base = Url::parse(&format!("http://{}", listener.local_addr())).expect("a URL");
        let is_site = self.tops.is_empty();
        if let Some(site) = site
            && is_site
        {
            base.set_path(&format!("{}/", site.path().trim_end_matches('/')));
        }
        // Reports show file paths relative to the working directory.
        let shown = |path: &Path| {
            let path = path.strip_prefix(working).unwrap_or(path).to_string_lossy();
            match &*path {
                "" => String::new(),
                path => format!("{}/", path.trim_end_matches('/')),
            }
        };
        let (server, directory) = if is_site {
            (base.clone(), shown(&self.root))
        } else {
            (
                url(&base, &format!("{}/", below_root(working))),
                String::new(),
            )
        };
        let paths = PathMap {
            server,
            site: site.cloned(),
            directory,
            list: format!("{base}{LIST}"),
            listed: self.pages.len() as u64,
            is_whole: self.is_whole,
        };
        let handler = Files {
            host: host.clone(),
            base,
            site: site.filter(|_| checks_external).cloned(),
            directory: self,
        };
        let stats = Arc::new(ServerStats::default());
        let handler = Arc::new(handler);
        let server = Server::start(host, listener, None, LIMITS, stats, handler);
        Ok(Served { paths, server })
    }
}

/// A running server of local files.
pub struct Served {
    /// Maps the server's URLs to file names.
    pub paths: PathMap,
    /// Serves until this is dropped.
    #[expect(dead_code, reason = "it is kept, not used")]
    server: Server,
}

fn find(disk: &mut dyn Disk, paths: &[Named], working: &Path) -> io::Result<Option<Directory>> {
    let mut is_there = Vec::new();
    for (_, path) in paths {
        is_there.push(is_directory(disk, path) || is_file(disk, path));
    }
    if !is_there.contains(&true) {
        return Ok(None);
    }
    let failure = |kind, text| Err(io::Error::new(kind, text));
    if let Some(at) = is_there.iter().position(|is_there| !is_there) {
        let name = &paths[at].0;
        let text = format!(
            "file or directory `{name}` not found (files and URLs cannot be checked in the same run)"
        );
        return failure(io::ErrorKind::NotFound, text);
    }
    let mut directory = Directory {
        root: PathBuf::from("/"),
        pages: Vec::new(),
        is_whole: false,
        tops: Vec::new(),
    };
    for (name, path) in paths {
        let below = below_root(path);
        if is_directory(disk, path) {
            walk(disk, &directory.root, &below, 0, &mut directory.pages)?;
            directory.tops.push(path.clone());
        } else if media_type(&below, &PAGES).is_some() {
            directory.pages.push(below);
        } else {
            let text = format!("cannot check `{name}`: it is neither HTML nor Markdown");
            return failure(io::ErrorKind::InvalidInput, text);
        }
    }
    if directory.pages.is_empty() {
        let text = format!("no HTML or Markdown pages found in `{}`", paths[0].0);
        return failure(io::ErrorKind::NotFound, text);
    }
    if directory.pages.len() > MAX_PAGES {
        let text = format!("more than {MAX_PAGES} pages: check one subdirectory at a time");
        return failure(io::ErrorKind::InvalidInput, text);
    }
    match site_of(disk, paths, &directory.pages, working) {
        Some(site) => directory.enter(&site, paths),
        None => {
            let mut above = paths[0].1.ancestors();
            let repository = above.find(|directory| {
                let mark = directory.join(REPOSITORY);
                is_directory(disk, &mark) || is_file(disk, &mark)
            });
            directory.tops.extend(repository.map(Path::to_owned));
            directory.tops.push(working.to_owned());
        }
    }
    Ok(Some(directory))
}

/// Finds the site's root directory. Returns `None` for Markdown files, which are not a site.
fn site_of(
    disk: &mut dyn Disk,
    paths: &[Named],
    pages: &[String],
    working: &Path,
) -> Option<PathBuf> {
    if let [(_, path)] = paths
        && is_directory(disk, path)
    {
        let is_text = pages.iter().all(|page| is_markdown(page));
        return (!is_text).then(|| path.clone());
    }
    if pages.iter().any(|page| is_markdown(page)) {
        return None;
    }
    // Use the topmost directory that has an index file and contains all the paths.
    let first = paths[0].1.parent()?;
    let above = first.ancestors().take_while(|directory| {
        let is_here = first.starts_with(working);
        !is_here || directory.starts_with(working)
    });
    let has_all = |directory: &&Path| paths.iter().all(|(_, path)| path.starts_with(directory));
    let with_front: Vec<&Path> = above
        .filter(has_all)
        .filter(|directory| {
            INDEX
                .iter()
                .any(|index| is_file(disk, &directory.join(index)))
        })
        .collect();
    with_front.last().map(|directory| directory.to_path_buf())
}

impl Directory {
    /// Makes `site` the root and the pages relative to it.
    fn enter(&mut self, site: &Path, paths: &[Named]) {
        let below = below_root(site);
        for page in &mut self.pages {
            if let Ok(below_site) = Path::new(page).strip_prefix(&below) {
                *page = below_site.to_string_lossy().into_owned();
            }
        }
        self.root = site.to_owned();
        self.tops.clear();
        self.is_whole = matches!(paths, [(_, path)] if path == site);
    }
}

/// Strips the leading `/` from an absolute path.
fn below_root(path: &Path) -> String {
    let path = path.strip_prefix("/").unwrap_or(path);
    path.to_string_lossy().into_owned()
}

fn is_markdown(page: &str) -> bool {
    media_type(page, &PAGES) == Some(MARKDOWN.1)
}

/// Adds all pages under a directory, recursively.
fn walk(
    disk: &mut dyn Disk,
    root: &Path,
    directory: &str,
    depth: usize,
    pages: &mut Vec<String>,
) -> io::Result<()> {
    for name in disk.list(&root.join(directory))? {
        let is_hidden = name.starts_with('.') && !SHOWN.contains(&&*name);
        if is_hidden || FOREIGN.contains(&&*name) || pages.len() > MAX_PAGES {
            continue;
        }
        let path = match directory {
            "" => name,
            directory => format!("{directory}/{name}"),
        };
        if media_type(&path, &PAGES).is_some() {
            pages.push(path);
        } else if depth < MAX_DEPTH && is_directory(disk, &root.join(&path)) {
            walk(disk, root, &path, depth + 1, pages)?;
        }
    }
    Ok(())
}

fn is_directory(disk: &mut dyn Disk, path: &Path) -> bool {
    disk.list(path).is_ok()
}

fn is_file(disk: &mut dyn Disk, path: &Path) -> bool {
    let opened = disk.open(path, holdfast_host::OpenMode::Read);
    opened.is_ok_and(|file| {
        disk.close(file);
        !is_directory(disk, path)
    })
}

fn media_type(path: &str, known: &[(&str, &'static str)]) -> Option<&'static str> {
    let name = path.rsplit('/').next()?;
    let (_, ending) = name.rsplit_once('.')?;
    let found = known
        .iter()
        .find(|(extension, _)| extension.eq_ignore_ascii_case(ending));
    found.map(|(_, media)| *media)
}

/// Returns the URL of a file under `base`. An index file has the URL of its directory.
fn url(base: &Url, path: &str) -> Url {
    let mut url = base.clone();
    let (directory, name) = path.rsplit_once('/').unwrap_or(("", path));
    let name = if INDEX.contains(&name) { "" } else { name };
    if let Ok(mut segments) = url.path_segments_mut() {
        segments.pop_if_empty();
        segments.extend(directory.split('/').filter(|part| !part.is_empty()));
        segments.push(name);
    }
    url
}

/// A request handler that behaves like common static web servers.
struct Files {
    host: Host,
    base: Url,
    /// The published site, if links outside the directory may be redirected there.
    site: Option<Url>,
    directory: Directory,
}

/// The result of looking up a path.
enum Found {
    File(Bytes, &'static str),
    /// A redirect to this URL or path.
    At(String),
    Nothing,
}

impl Handler for Files {
    fn handle(
        &self,
        request: Request<Incoming>,
        _: SocketAddr,
    ) -> BoxFuture<'_, Response<ReplyBody>> {
        Box::pin(async move {
            let referer = request.headers().get(header::REFERER);
            // Links in Markdown are resolved as on GitHub.
            let is_source = referer
                .and_then(|url| url.to_str().ok())
                .is_some_and(is_markdown);
            let (status, name, value, body) = match self.resolve(request.uri(), is_source).await {
                Found::File(body, media) => {
                    (StatusCode::OK, header::CONTENT_TYPE, media.to_owned(), body)
                }
                // Use a temporary redirect: the published site may serve the file without one.
                Found::At(url) => (StatusCode::FOUND, header::LOCATION, url, Bytes::new()),
                Found::Nothing => {
                    let text = "text/plain".to_owned();
                    let body = Bytes::from_static(b"there is no such file");
                    (StatusCode::NOT_FOUND, header::CONTENT_TYPE, text, body)
                }
            };
            let response = Response::builder().status(status).header(name, value);
            response.body(ReplyBody::full(body)).expect("a response")
        })
    }
}

impl Files {
    async fn resolve(&self, uri: &http::Uri, is_source: bool) -> Found {
        let path = uri.path();
        match path.strip_prefix(self.base.path()) {
            Some(LIST) => return Found::File(self.list().into(), "text/plain"),
            // GitHub's plain view has an anchor for each line instead of each heading.
            Some(path) if is_source && uri.query() == Some("plain=1") => {
                return match self.lookup(path, true).await {
                    Found::File(body, _) => Found::File(body, "text/plain"),
                    other => other,
                };
            }
            Some(path) => return self.lookup(path, is_source).await,
            None if path == ROBOTS => return self.lookup(&path[1..], false).await,
            None => {}
        }
        if format!("{path}/") == self.base.path() {
            return Found::At(self.base.to_string());
        }
        let published = self.site.as_ref().and_then(|site| site.join(path).ok());
        published.map_or(Found::Nothing, |mut url| {
            url.set_query(uri.query());
            Found::At(url.into())
        })
    }

    fn list(&self) -> String {
        let mut list = String::new();
        for page in &self.directory.pages {
            // Writing to a String does not fail.
            let _ = writeln!(list, "{}", url(&self.base, page));
        }
        list
    }

    async fn lookup(&self, path: &str, is_source: bool) -> Found {
        let Ok(path) = percent_decode(path) else {
            return Found::Nothing;
        };
        let Ok(path) = String::from_utf8(path.to_vec()) else {
            return Found::Nothing;
        };
        if path.split('/').any(|part| part == "..") || path.starts_with('/') || path.contains('\0')
        {
            return Found::Nothing;
        }
        let root = self.directory.root.clone();
        let tops = self.directory.tops.clone();
        let read = move |disk: &mut dyn Disk| match lookup(disk, &root, &path, is_source) {
            Found::Nothing => {
                let mut tops = tops.iter().map(|top| below_root(&top.join(&path)));
                let found = tops.find(|other| {
                    let full = root.join(other);
                    *other != path && (is_file(disk, &full) || is_directory(disk, &full))
                });
                found.map_or(Found::Nothing, Found::At)
            }
            found => found,
        };
        match self.host.blocking(read).await {
            Found::At(path) => Found::At(url(&self.base, &path).into()),
            found => found,
        }
    }
}

/// Looks up a path below `root`.
fn lookup(disk: &mut dyn Disk, root: &Path, path: &str, is_source: bool) -> Found {
    let full = root.join(path);
    if path.is_empty() || path.ends_with('/') {
        for index in INDEX {
            if let found @ Found::File(..) = file(disk, &full.join(index)) {
                return found;
            }
        }
        return match is_directory(disk, &full) && is_source {
            true if is_file(disk, &full.join(README)) => Found::At(format!("{path}{README}")),
            // GitHub shows a directory listing.
            true => Found::File(Bytes::new(), "text/plain"),
            false => Found::Nothing,
        };
    }
    let (directory, name) = path.rsplit_once('/').unwrap_or(("", path));
    if INDEX.contains(&name) && is_file(disk, &full) {
        return Found::At(match directory {
            "" => String::new(),
            directory => format!("{directory}/"),
        });
    }
    // Static hosts serve `blog.html` for `/blog`, even beside a directory `blog` without an index file.
    let page = format!("{path}.html");
    let has_index =
        |disk: &mut dyn Disk| INDEX.iter().any(|index| is_file(disk, &full.join(index)));
    if !is_source && is_file(disk, &root.join(&page)) && !is_file(disk, &full) && !has_index(disk) {
        return Found::At(page);
    }
    if is_directory(disk, &full) {
        return Found::At(format!("{path}/"));
    }
    file(disk, &full)
}

/// Reads a file. The content is left empty if only its existence matters.
fn file(disk: &mut dyn Disk, path: &Path) -> Found {
    let name = path.to_string_lossy();
    let media = media_type(&name, &PAGES).or_else(|| media_type(&name, &OTHERS));
    match media {
        Some(media) => match read_file(disk, path, MAX_BYTES) {
            Ok(bytes) => Found::File(bytes.into(), media),
            Err(_) => Found::Nothing,
        },
        None if is_file(disk, path) => Found::File(Bytes::new(), "application/octet-stream"),
        None => Found::Nothing,
    }
}
