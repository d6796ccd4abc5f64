//! Turns a response into results: its links, and the page's record.

mod indexing;

use super::{
    Mode, Running,
    capture::Capture,
    exchange::location,
    memory::{Memory, sets_cookie},
    recorder::{Indexed, Outdated, Recorded},
    references,
    render::Rendering,
};
use crate::{
    command::{Found, Kind, Link, Note, Print, Read, Report, Trail, Validators, Visit, Visited},
    date, decode,
    frontier::Entry,
    rules::Rules,
    sitemap::orphans,
};
use holdfast_http::{Head, Request, Response};
use holdfast_web::{
    Limits, LinkKind, Page, Problem, charset, css, gzip, header,
    page::{self, Options},
    robots::ProductToken,
    sitemap::{self, BYTE_LIMIT, Facts, URL_LIMIT, url_hash, w3c_date},
    soft404::MIN_WORDS,
    urls, warc,
};
use http::StatusCode;
use indexing::{deletion, is_indexed_text};
use std::{
    collections::{BTreeMap, BTreeSet},
    time::UNIX_EPOCH,
};
use url::Url;

/// A page's response, with everything else that its result depends on.
pub(super) struct Fetched {
    pub request: Request,
    pub response: Response,
    /// The earlier capture, if the request was conditional.
    pub capture: Option<Capture>,
    pub rendering: Option<Rendering>,
    /// The hash of the page's text at the previous visit.
    pub previous: Option<u64>,
}

/// The percentage of its PageRank that a page distributes to its links.
const DAMPING: i64 = 85;
/// The maximum lengths of chains of near-duplicate pages and of redirects.
const ALIKE: u16 = 100;
const REDIRECTS: u8 = 20;
/// The maximum number of links per report, so that a report fits into a command.
const LINKS: usize = 500;
/// A page is fresh if a sitemap reports a change within this many milliseconds.
const FRESH: i64 = 7 * 86_400_000;
/// The number of directories above a page that must have a copy of it before its relative links count as a trap.
const COPIES: usize = 2;

/// The formats that have links.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Format {
    Html,
    Css,
    Script,
    List,
}

fn format(head: &Head, kind: Kind) -> Option<Format> {
    let may_be_list = kind.is_list() || kind == Kind::Root;
    match head.media_type().as_str() {
        _ if kind.is_list() => Some(Format::List),
        "text/html" | "application/xhtml+xml" | "" => Some(Format::Html),
        "text/css" if kind == Kind::Asset => Some(Format::Css),
        "text/javascript" | "application/javascript" if kind == Kind::Asset => Some(Format::Script),
        "text/xml" | "application/xml" | "application/rss+xml" | "application/atom+xml" => {
            Some(Format::List)
        }
        media if may_be_list && (media == "text/plain" || head.url.path().ends_with(".gz")) => {
            Some(Format::List)
        }
        _ => None,
    }
}

/// Returns whether a body may contain links, or text for the index.
pub(super) fn wants(head: &Head, kind: Kind, options: &crate::Options) -> bool {
    head.status.is_success()
        && (format(head, kind).is_some() || is_indexed_text(head, kind, options))
}

/// Returns the result for a URL that has no response.
pub(super) fn without_response(
    job: &Running,
    queue: i64,
    entry: &Entry,
    wall: i64,
    visit: Visit,
) -> Recorded {
    let document = deletion(job, entry, &visit);
    let visited = Visited {
        queue,
        url: entry.url.clone(),
        wall,
        cash: entry.cash,
        status: None,
        visit,
    };
    Recorded {
        reports: vec![Report::Visited(visited.into())],
        document,
        ..Recorded::default()
    }
}

fn header_text(head: &Head, name: &str) -> Option<String> {
    Some(String::from_utf8_lossy(head.headers.get(name)?.as_bytes()).into_owned())
}

/// Returns `Last-Modified` in milliseconds, unless it merely shows that the page was generated for this request.
fn modified(head: &Head) -> Option<i64> {
    let time = |name| {
        let time = httpdate::parse_http_date(&header_text(head, name)?).ok()?;
        Some(time.duration_since(UNIX_EPOCH).ok()?.as_millis() as i64)
    };
    time("last-modified")
        .filter(|modified| *modified > 0 && time("date").is_none_or(|now| now - modified > 1000))
}

/// Returns the end of the day or second that a sitemap's `lastmod` names, in milliseconds, unless it is in the future.
fn changed_by(lastmod: &str, now: i64) -> Option<i64> {
    let (start, length) = if lastmod.contains('T') {
        (lastmod.parse::<jiff::Timestamp>(), 1_000)
    } else {
        (format!("{lastmod}T00:00Z").parse(), 86_400_000)
    };
    Some(start.ok()?.as_millisecond())
        .filter(|start| *start <= now)
        .map(|start| start + length)
}

/// Whether a path names a page, judging by its extension. Servers often return HTML for a missing image or script.
fn names_page(url: &Url) -> bool {
    let name = url.path().rsplit('/').next().unwrap_or_default();
    name.rsplit_once('.').is_none_or(|(_, ending)| {
        ["html", "htm", "xhtml", "php", "asp", "aspx", "jsp"].contains(&ending)
            || !ending.starts_with(char::is_alphabetic)
    })
}

/// The state for parsing one response.
pub(super) struct Reading<'a> {
    job: &'a Running,
    rules: &'a Rules,
    memory: &'a Memory,
    product: &'a ProductToken,
    queue: i64,
    entry: &'a Entry,
    wall: i64,
    /// Initially the trail that led to this page; later the trail for its links.
    trail: Trail,
    depth: u32,
    links: Vec<Link>,
    seen: BTreeSet<u64>,
    notes: BTreeMap<Note, (u64, String)>,
    /// The document for the index, and its digest.
    document: Option<(Indexed, String)>,
    outdated: Vec<(String, Outdated)>,
    /// The parameters that carry a session id in this page's links.
    session: Vec<String>,
    /// The current year, if this page has text of its own, unlike the empty pages of a calendar.
    archive_year: Option<u32>,
}

impl<'a> Reading<'a> {
    pub fn new(
        job: &'a Running,
        product: &'a ProductToken,
        queue: i64,
        entry: &'a Entry,
        wall: i64,
    ) -> Self {
        Reading {
            job,
            rules: &job.rules,
            memory: &job.memory,
            product,
            queue,
            entry,
            wall,
            trail: decode(&entry.note).unwrap_or_default(),
            depth: entry.depth + 1,
            links: Vec::new(),
            seen: BTreeSet::from([url_hash(&entry.url)]),
            notes: BTreeMap::new(),
            document: None,
            outdated: Vec::new(),
            session: Vec::new(),
            archive_year: None,
        }
    }

    fn kind(&self) -> Kind {
        Kind::of(self.entry.kind.into())
    }

    /// Returns the results, with the page's own result last.
    pub fn response(mut self, fetched: &Fetched) -> Vec<Recorded> {
        let head = &fetched.response.head;
        let status = fetched.response.head.status;
        let visit = match status {
            StatusCode::NOT_MODIFIED if self.entry.page.is_some() => Visit::Unchanged,
            _ if status.is_success() => self.body(fetched),
            _ if status.is_redirection() => self.redirect(head),
            _ if status.is_server_error() || matches!(status.as_u16(), 408 | 429) => {
                Visit::Missed(status.to_string())
            }
            _ => Visit::Failed(status.to_string()),
        };
        let Reading {
            entry,
            trail,
            depth,
            links,
            ..
        } = self;
        let cash = (entry.cash - entry.spent).max(0) * DAMPING / 100 / links.len().max(1) as i64;
        let found = |links: &[Link]| Recorded {
            reports: vec![Report::Found(Found {
                depth,
                cash,
                trail,
                links: links.to_vec(),
            })],
            ..Recorded::default()
        };
        let mut all: Vec<Recorded> = links.chunks(LINKS).map(found).collect();
        // Only a page's first visit reports its notes.
        let notes = self.notes.into_iter().filter(|_| entry.page.is_none());
        let noted = |(note, (count, example))| Report::Noted {
            note,
            count,
            example,
        };
        let mut reports: Vec<Report> = notes.map(noted).collect();
        let document = self
            .document
            .map(|(document, _)| document)
            .or_else(|| deletion(self.job, entry, &visit));
        let url = entry.url.clone();
        let status = Some(status.as_u16());
        let visited = Visited {
            queue: self.queue,
            url,
            wall: self.wall,
            cash: entry.cash,
            status,
            visit,
        };
        reports.push(Report::Visited(visited.into()));
        all.push(Recorded {
            reports,
            document,
            outdated: self.outdated,
            ..Recorded::default()
        });
        all
    }

    fn note(&mut self, note: Note, example: &str) {
        let example = &example[..example.floor_char_boundary(300)];
        self.notes
            .entry(note)
            .or_insert_with(|| (0, example.to_owned()))
            .0 += 1;
    }

    fn follow(&mut self, url: &Url, kind: Kind) -> Option<&mut Link> {
        let plain = (!self.session.is_empty())
            .then(|| Url::parse(&urls::canonical(url, &self.session)).ok());
        let url = plain.as_ref().and_then(Option::as_ref).unwrap_or(url);
        match self
            .rules
            .link_of_archive(url, kind, self.depth, self.archive_year)
        {
            Ok(link) if self.seen.insert(url_hash(&link.url)) => Some(self.links.push_mut(link)),
            Ok(_) => None,
            Err(note) => {
                self.note(note, url.as_str());
                None
            }
        }
    }

    /// Follows a link to a view of a single-page application, such as `/#/guide`.
    fn follow_route(&mut self, url: &Url, route: &str) {
        let link = self
            .rules
            .link(url, Kind::Page, self.depth)
            .map(|link| Link {
                url: format!("{}#{route}", link.url),
                ..link
            });
        match link {
            Ok(link) if !self.rules.admits(&link.url, Kind::Page) => {
                self.note(Note::Excluded, &link.url)
            }
            Ok(link) if self.seen.insert(url_hash(&link.url)) => self.links.push(link),
            Ok(_) => {}
            Err(note) => self.note(note, url.as_str()),
        }
    }

    fn redirect(&mut self, head: &Head) -> Visit {
        let location = location(head);
        let target = urls::resolve(&location, &head.url, Limits::default().url_bytes).ok();
        let Some(url) = target
            .as_ref()
            .and_then(|target| target.url())
            .filter(|_| !location.is_empty())
        else {
            return Visit::Failed(format!("{} without a valid redirect URL", head.status));
        };
        let target = urls::canonical(url, &self.rules.options.ignore_parameters);
        if target == self.entry.url {
            let error = "the URL redirects to itself".to_owned();
            // A retry has the cookie.
            return if sets_cookie(head) {
                Visit::Missed(error)
            } else {
                Visit::Failed(error)
            };
        }
        if sets_cookie(head) {
            self.outdated.push((target.clone(), Outdated::IfRedirected));
        }
        (self.depth, self.trail.redirects) =
            (self.entry.depth, self.trail.redirects.saturating_add(1));
        if self.trail.redirects > REDIRECTS {
            self.note(Note::TrapRedirects, &target);
        } else {
            self.follow(url, self.kind());
        }
        Visit::Redirected(target)
    }

    fn body(&mut self, fetched: &Fetched) -> Visit {
        let response = &fetched.response;
        let head = &response.head;
        let body = &response.body[..];
        let short = |name| header_text(head, name).filter(|text| text.len() < 256);
        let mut read = Read {
            media: head.media_type().chars().take(100).collect(),
            bytes: body.len() as u64,
            content: Facts::digest_of(body),
            validators: Validators {
                etag: short("etag"),
                last_modified: short("last-modified"),
            },
            modified: modified(head),
            ..Read::default()
        };
        let content_type = header_text(head, "content-type");
        let format = format(head, self.kind());
        if response.is_truncated && (format.is_some() || self.rules.options.archive) {
            self.note(Note::Truncated, &self.entry.url);
        }
        let before = std::mem::take(&mut self.trail);
        let is_standalone = self.job.mode == Mode::Standalone;
        match format {
            Some(Format::Html) => self.html(fetched, content_type.as_deref(), before, &mut read),
            Some(Format::Css) => {
                let text = charset::decode_css(body, content_type.as_deref()).text;
                for link in css::parse(&text, &head.url, &Limits::default()).links {
                    self.link(&link, Kind::Asset);
                }
            }
            Some(Format::Script) => {
                for url in references::imports(&String::from_utf8_lossy(body))
                    .filter_map(|import| head.url.join(import).ok())
                {
                    self.follow(&url, Kind::Asset);
                }
            }
            Some(Format::List) if self.list(head, body, content_type.as_deref()) => {
                read.facts = is_standalone.then(|| orphans::list_facts(&self.entry.url));
            }
            Some(Format::List) if self.kind().is_list() => {
                return Visit::Failed("not a valid sitemap".to_owned());
            }
            None if self.kind() != Kind::Asset => {
                read.facts =
                    Facts::of_document(&read.media, self.robots(head, Default::default()).noindex);
            }
            Some(Format::List) | None => {}
        }
        if let Some(facts) = read.facts.as_mut().filter(|_| is_standalone) {
            let pages = self.links.iter().filter(|link| link.kind == Kind::Page);
            orphans::add_links(facts, pages.map(|link| url_hash(&link.url)));
        }
        // A list of URLs is not content.
        if is_indexed_text(head, self.kind(), &self.rules.options) && self.links.is_empty() {
            self.index_text(response, content_type.as_deref());
        }

        if let Some(rendering) = &fetched.rendering {
            // The data that the page loads may change while the page does not.
            (read.validators, read.modified) = (Validators::default(), None);
            read.bytes += rendering.bytes;
        }
        let record = (self.rules.options.archive).then(|| (date(self.wall), warc::sha1(body)));
        let digest = self.document.as_ref().map(|(_, digest)| digest.clone());
        Capture::new(self.job, record, digest).store(&mut read.validators);
        Visit::Read(read)
    }

    fn robots(&self, head: &Head, mut robots: header::RobotsMeta) -> header::RobotsMeta {
        for value in head.headers.get_all("x-robots-tag") {
            for name in self.product.names() {
                robots.add_header(&String::from_utf8_lossy(value.as_bytes()), name);
            }
        }
        robots
    }

    fn link(&mut self, link: &holdfast_web::Link, kind: Kind) -> Option<&mut Link> {
        match &link.target {
            Ok(target) => self.follow(target.url()?, kind),
            Err(_) => {
                self.note(
                    Note::BadLink,
                    &format!("`{}` on {}", link.raw, self.entry.url),
                );
                None
            }
        }
    }

    fn problems(&mut self, problems: &[Problem]) {
        let is_charset = |problem: &Problem| matches!(problem, Problem::Undecodable { .. });
        for (note, expected) in [(Note::Charset, true), (Note::Markup, false)] {
            if let Some(problem) = problems
                .iter()
                .find(|problem| is_charset(problem) == expected)
            {
                self.note(note, &format!("{} ({problem})", self.entry.url));
            }
        }
    }

    /// Reports a page whose text may be garbled, because only a default determined its encoding.
    fn check_charset(&mut self, body: &[u8], content_type: Option<&str>) {
        if str::from_utf8(body).is_ok() {
            return;
        }
        let charset = charset::decode_html(body, content_type).charset;
        if charset.source == charset::Source::Guess && charset.encoding.is_single_byte() {
            let name = charset.encoding.name();
            let example = format!(
                "{} (no charset is declared; read as {name})",
                self.entry.url
            );
            self.note(Note::Charset, &example);
        }
    }

    /// Reads a sitemap or a feed. Returns false if it is neither.
    fn list(&mut self, head: &Head, body: &[u8], content_type: Option<&str>) -> bool {
        let (body, _) = gzip::unzipped(body, BYTE_LIMIT as u64);
        let limits = Limits {
            links: 10 * URL_LIMIT,
            ..Limits::default()
        };
        let list = sitemap::read(&body, content_type, &head.url, &limits);
        let has_urls = list.entries.iter().any(|entry| entry.link.target.is_ok());
        if list.kind == sitemap::Kind::Unknown || (list.kind == sitemap::Kind::Text && !has_urls) {
            return false;
        }
        self.problems(&list.problems);
        let lately = date(self.wall - FRESH);
        for entry in &list.entries {
            let kind = match entry.link.kind {
                LinkKind::Sitemap => Kind::List,
                kind if kind.is_navigation() => Kind::Page,
                _ => continue,
            };
            let modified = entry
                .modified
                .as_deref()
                .and_then(w3c_date)
                .filter(|date| *date > lately);
            let changed = modified
                .as_deref()
                .and_then(|date| changed_by(date, self.wall))
                .filter(|_| self.rules.options.revisit.is_some());
            if let Some(link) = self.link(&entry.link, kind) {
                link.is_fresh = modified.is_some();
                let url = link.url.clone();
                self.outdated
                    .extend(changed.map(|time| (url, Outdated::IfBefore(time))));
            }
        }
        true
    }

    fn html(
        &mut self,
        Fetched {
            response,
            rendering,
            previous,
            ..
        }: &Fetched,
        content_type: Option<&str>,
        before: Trail,
        read: &mut Read,
    ) {
        let head = &response.head;
        let url = &response.head.url;
        let options = &self.rules.options;
        let parse_options = Options {
            fingerprint: true,
            ..Options::default()
        };
        let rendered = rendering.as_ref().map(|rendering| &rendering.page);
        let (body, content_type) = match rendered {
            Some(rendered) => (rendered.html.as_bytes(), Some("text/html; charset=utf-8")),
            None => (&response.body[..], content_type),
        };
        let mut page = page::read_with_content(body, content_type, url, &parse_options);
        page.robots = self.robots(head, page.robots);
        for value in head.headers.get_all("link") {
            page.links.extend(header::links(
                &String::from_utf8_lossy(value.as_bytes()),
                url,
                0,
                &parse_options.limits,
            ));
        }
        let navigation =
            rendered.and_then(|rendered| Some(format!("0; url={}", rendered.navigation.as_ref()?)));
        let refresh = navigation.or_else(|| header_text(head, "refresh"));
        page.links.extend(
            refresh.and_then(|value| header::refresh_link(&value, url, 0, &parse_options.limits)),
        );
        self.problems(&page.problems);
        self.check_charset(body, content_type);
        let omission = match rendered {
            Some(rendered) => rendered.omission.as_deref(),
            None => (page.is_shell && !self.job.renders).then_some("use --render"),
        };
        if let Some(omission) = omission {
            self.note(Note::Scripted, &format!("{} ({omission})", self.entry.url));
        }
        // A page that is prefetched or embedded is often linked too, but each URL is fetched only once.
        let is_page = names_page(url) && self.rules.link(url, Kind::Page, self.entry.depth).is_ok();
        if self.kind() == Kind::Asset && !is_page {
            return;
        }
        if sets_cookie(head) {
            self.session = references::session_parameters(&page);
        }
        let facts = Facts::of(
            &page,
            body,
            url,
            &[&options.ignore_parameters[..], &self.session].concat(),
        );
        let (main, full_text) = page
            .content
            .as_ref()
            .map_or(("", ""), |content| (content.main_text(), &content.text));
        let title = url_hash(page.title.as_deref().unwrap_or_default());
        let digest = match main {
            "" => facts.digest,
            // The rotation keeps a text from cancelling an equal title.
            _ => Facts::digest_of(main.as_bytes()) ^ title.rotate_left(1),
        };
        // A stored hash of the full text must not count as a change.
        let is_unchanged =
            |previous: &u64| *previous == Facts::digest_of(full_text.as_bytes()) ^ title;
        read.content = previous.filter(is_unchanged).unwrap_or(digest);
        let shape = facts
            .images
            .iter()
            .fold(facts.links.len() as u64, |sum, image| sum ^ url_hash(image))
            as u16;
        read.print = page.fingerprint.map(|print| Print {
            simhash: print.simhash.cast_signed(),
            words: print.words,
            shape,
        });
        let is_alike = read
            .print
            .zip(before.print)
            .is_some_and(|(print, other)| print.shape == other.shape && print.has_words_of(other));
        self.trail = Trail {
            print: read.print,
            alike: if is_alike {
                before.alike.saturating_add(1)
            } else {
                0
            },
            redirects: 0,
        };
        let has_own_text = read.print.is_some_and(|print| {
            print.words >= MIN_WORDS && !before.print.is_some_and(|other| print.has_words_of(other))
        });
        self.archive_year = date(self.wall)[..4].parse().ok().filter(|_| has_own_text);
        if !options.follow_traps {
            self.drop_multiplying_links(&mut page, url, facts.digest);
        }
        if self.trail.alike >= ALIKE && !options.follow_traps {
            self.note(Note::TrapAlike, url.as_str());
        } else {
            self.page_links(&page);
        }
        if options.index.is_some() {
            self.index_page(head, &page, &facts, digest);
        }
        read.facts = Some(facts);
    }

    /// Removes the links into subdirectories from a page that the server also returns for the directories above it.
    fn drop_multiplying_links(&mut self, page: &mut Page, url: &Url, digest: u64) {
        let directory = &url.path()[..url.path().rfind('/').map_or(0, |at| at + 1)];
        let leads_down = |link: &holdfast_web::Link| {
            let target = link.target.as_ref().ok().and_then(|target| target.url());
            let rest = target.and_then(|target| target.path().strip_prefix(directory));
            !link.raw.starts_with('/')
                && !link.raw.contains(':')
                && rest.is_some_and(|rest| rest.contains('/'))
        };
        if page.links.iter().any(leads_down) && self.memory.copies_above(url, digest) >= COPIES {
            page.links.retain(|link| !leads_down(link));
            self.note(Note::TrapShape, url.as_str());
        }
    }

    fn page_links(&mut self, page: &Page) {
        use LinkKind::{
            Css, CssImport, Embed, Icon, Image, Manifest, Media, Poster, Preload, Script,
            Stylesheet, Svg,
        };
        let options = &self.rules.options;
        let routes = self.job.renders.then(|| references::Routes::of(page));
        for link in &page.links {
            let is_nofollow = (page.robots.nofollow || link.rel.nofollow) && !options.ignore_robots;
            match link.kind {
                kind if kind.is_navigation() && is_nofollow => self.note(Note::Nofollow, &link.raw),
                kind if kind.is_navigation() => {
                    match routes.as_ref().and_then(|routes| routes.find(link)) {
                        Some((url, route)) => self.follow_route(url, route),
                        None => drop(self.link(link, Kind::Page)),
                    }
                }
                Css | CssImport | Embed | Icon | Image | Manifest | Media | Poster | Preload
                | Script | Stylesheet | Svg
                    if options.assets =>
                {
                    self.link(link, Kind::Asset);
                }
                _ => {}
            }
        }
    }
}
