//! Sitemaps and feeds: lists of URLs that a site publishes for crawlers.
//!
//! The parser supports sitemaps.org 0.9 sitemaps and indexes with the extensions for languages (`xhtml:link`), images
//! and videos, plain-text sitemaps, RSS 2.0 and similar formats, and Atom (RFC 4287). Elements are matched by local
//! name regardless of prefix, because wrong namespaces are common and the intent is clear.
//!
//! To write a sitemap, a [`Survey`] turns the [`Facts`] of a site's pages into [`Listing`]s, or a [list](read_list)
//! provides them, and a [`Writer`] turns them into files. [`check`] validates any sitemap against the official schemas.

mod check;
mod date;
mod facts;
mod list;
mod listing;
mod replacement;
mod schema;
mod survey;
mod write;

pub use check::{Checked, Fault, check};
pub use date::w3c_date;
pub use facts::{Facts, url_hash};
pub use list::read_list;
pub use listing::{Alternate, Frequency, Listing, News, Video};
pub use replacement::{Incomplete, Replacement};
pub use survey::{Ranked, Survey};
pub use write::{File, Gzip, Omission, Omitted, Summary, Writer};

use crate::{
    Limits, Link, LinkKind, Problem, charset,
    limits::Problems,
    link::{Draft, relation_kind},
    text::{self, Cursor},
};
use quick_xml::{
    Reader,
    escape::resolve_predefined_entity,
    events::{BytesStart, Event},
};
use std::borrow::Cow;
use url::Url;

/// The maximum number of URLs in a sitemap (sitemaps.org).
pub const URL_LIMIT: usize = 50_000;
/// The maximum uncompressed size of a sitemap, in bytes (sitemaps.org).
pub const BYTE_LIMIT: usize = 50 << 20;
/// The maximum element nesting depth when parsing.
const DEPTH_LIMIT: usize = 32;
/// The maximum number of bytes kept of an element's text.
const TEXT_LIMIT_BYTES: usize = 16 << 10;
/// The maximum number of bytes kept of a date. RFC 3339 and RFC 822 dates are shorter.
const DATE_LIMIT_BYTES: usize = 64;

/// The format of a sitemap or feed.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Kind {
    /// A sitemap: `<urlset>`.
    UrlSet,
    /// A list of sitemaps: `<sitemapindex>`.
    Index,
    /// A plain-text sitemap with one URL per line.
    Text,
    /// An RSS feed.
    Rss,
    /// An Atom feed.
    Atom,
    /// An unrecognised format; nothing was parsed.
    #[default]
    Unknown,
}

/// A parsed sitemap or feed.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Sitemap {
    /// The format.
    pub kind: Kind,
    /// The URLs in order, up to [`Limits::links`].
    pub entries: Vec<Entry>,
    /// Document-level problems.
    pub problems: Vec<Problem>,
}

/// A URL in a sitemap or feed.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Entry {
    /// The URL and its position. A relative URL in a sitemap is an error.
    pub link: Link,
    /// The last modification time as written: RFC 3339 in sitemaps and Atom, RFC 822 in RSS.
    pub modified: Option<String>,
}

/// Parses a sitemap or feed in any supported format, fetched from `document`.
pub fn read(bytes: &[u8], content_type: Option<&str>, document: &Url, limits: &Limits) -> Sitemap {
    let start = bytes
        .strip_prefix(b"\xef\xbb\xbf")
        .unwrap_or(bytes)
        .trim_ascii_start();
    // Markup starts with `<`, even in UTF-16; a URL does not.
    let is_markup = matches!(
        start,
        [b'<', ..] | [0xff, 0xfe, b'<', ..] | [0xfe, 0xff, _, b'<', ..]
    );
    let decoded = if is_markup {
        charset::decode_xml(bytes, content_type)
    } else {
        charset::decode_text(bytes, content_type)
    };
    let mut sitemap = if is_markup {
        parse_xml(&decoded.text, document, limits)
    } else {
        parse_text(&decoded.text, limits)
    };
    if decoded.had_errors {
        let encoding = decoded.charset.encoding.name().to_owned();
        sitemap.problems.push(Problem::Undecodable { encoding });
    }
    sitemap
}

/// Parses a plain-text sitemap with one URL per line.
pub fn parse_text(text: &str, limits: &Limits) -> Sitemap {
    let mut collector = Collector::new(text, Kind::Text, limits);
    let mut offset = 0;
    for line in text.split_inclusive(['\n', '\r']) {
        let url = text::trim(line);
        if !url.is_empty() {
            collector.add(LinkKind::SitemapPage, url, "", "", offset);
        }
        offset += line.len();
    }
    collector.finish(None)
}

/// Parses an XML sitemap, sitemap index or feed.
pub fn parse_xml(xml: &str, document: &Url, limits: &Limits) -> Sitemap {
    let mut collector = Collector::new(xml, Kind::Unknown, limits);
    let mut reader = Reader::from_str(xml);
    // The collector keeps its own element stack, and mismatched end tags should not stop parsing.
    reader.config_mut().check_end_names = false;
    reader.config_mut().allow_unmatched_ends = true;
    let mut start = 0;
    loop {
        let event = reader.read_event();
        let continues = match event {
            Ok(Event::Eof) => break,
            Ok(Event::Start(tag)) => {
                let is_accepted = collector.open(&tag, start);
                if !is_accepted || collector.path.len() < DEPTH_LIMIT {
                    is_accepted
                } else {
                    collector.too_deep(start);
                    false
                }
            }
            Ok(Event::Empty(tag)) => {
                let is_accepted = collector.open(&tag, start);
                collector.close();
                is_accepted
            }
            Ok(Event::End(_)) => {
                collector.close();
                true
            }
            Ok(Event::Text(text)) => {
                collector.push(&text);
                true
            }
            Ok(Event::CData(data)) => {
                collector.push(&data);
                true
            }
            Ok(Event::GeneralRef(reference)) => {
                match reference.resolve_char_ref() {
                    Ok(Some(c)) => collector.push(c.encode_utf8(&mut [0; 4])),
                    _ => {
                        let name = &*reference;
                        match resolve_predefined_entity(name) {
                            Some(text) => collector.push(text),
                            None => collector.push(&format!("&{name};")),
                        }
                    }
                }
                true
            }
            Ok(Event::Comment(_) | Event::Decl(_) | Event::PI(_) | Event::DocType(_)) => true,
            Err(error) => {
                let offset = usize::try_from(reader.error_position()).unwrap_or(usize::MAX);
                collector.malformed(offset.max(start), error.to_string());
                false
            }
        };
        if !continues {
            break;
        }
        start = usize::try_from(reader.buffer_position()).unwrap_or(usize::MAX);
    }
    if !collector.path.is_empty() && collector.problems.is_empty() {
        collector.malformed(xml.len(), "the document ends inside an element".to_owned());
    }
    collector.finish(Some(document))
}

/// The parser state that collects the entries of a sitemap or feed.
struct Collector<'a> {
    limits: &'a Limits,
    kind: Kind,
    cursor: Cursor<'a>,
    /// The stack of open elements, innermost last.
    path: Vec<Name>,
    /// The text of the innermost element, and its start offset.
    text: String,
    text_start: usize,
    /// The entries, each with its last modification time.
    drafts: Vec<(Draft, Option<String>)>,
    /// The number of entries when the open group element, such as `<url>` or `<item>`, started.
    group: usize,
    /// The first date of that element.
    modified: Option<String>,
    problems: Vec<Problem>,
}

/// The relevant elements, by local name.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Name {
    /// `<url>`, `<sitemap>`, `<item>`, `<entry>`.
    Group,
    Loc,
    Image,
    Video,
    /// `<content_loc>`, `<player_loc>`, `<thumbnail_loc>`.
    VideoLoc,
    /// `<lastmod>`, `<pubDate>`, `<updated>`, `<date>`.
    Modified,
    /// `<link>` of a feed, with the URL as its text.
    Link,
    /// A `<guid>` that is a permalink.
    Permalink,
    Other,
}

impl<'a> Collector<'a> {
    fn new(text: &'a str, kind: Kind, limits: &'a Limits) -> Self {
        Collector {
            limits,
            kind,
            cursor: Cursor::new(text),
            path: Vec::new(),
            text: String::new(),
            text_start: 0,
            drafts: Vec::new(),
            group: 0,
            modified: None,
            problems: Vec::new(),
        }
    }

    /// Handles a start tag. Returns `false` if parsing should stop.
    fn open(&mut self, tag: &BytesStart<'_>, start: usize) -> bool {
        let local = tag.local_name();
        let local = local.as_ref();
        self.text.clear();
        self.text_start = start;
        if self.path.is_empty() && self.kind == Kind::Unknown {
            self.kind = match local {
                "urlset" => Kind::UrlSet,
                "sitemapindex" => Kind::Index,
                "rss" | "RDF" => Kind::Rss,
                "feed" => Kind::Atom,
                _ => {
                    let root = text::prefix(local, 64).to_owned();
                    self.problems.push(Problem::UnknownRoot { root });
                    return false;
                }
            };
            self.path.push(Name::Other);
            return true;
        }
        let name = self.name(local, tag);
        if name == Name::Group {
            self.group = self.drafts.len();
            self.modified = None;
        }
        self.path.push(name);
        if matches!(local, "link" | "enclosure") {
            self.link_element(tag, local, start);
        }
        true
    }

    fn name(&self, local: &str, tag: &BytesStart<'_>) -> Name {
        match (self.kind, local) {
            (Kind::UrlSet, "url") | (Kind::Index, "sitemap") => Name::Group,
            (Kind::Rss, "item") | (Kind::Atom, "entry") => Name::Group,
            (Kind::UrlSet | Kind::Index, "loc") => Name::Loc,
            (Kind::UrlSet | Kind::Index, "lastmod") => Name::Modified,
            (Kind::UrlSet, "image") => Name::Image,
            (Kind::UrlSet, "video") => Name::Video,
            (Kind::UrlSet, "content_loc" | "player_loc" | "thumbnail_loc") => Name::VideoLoc,
            (Kind::Rss, "pubDate" | "date") | (Kind::Atom, "updated") => Name::Modified,
            (Kind::Rss, "link") => Name::Link,
            (Kind::Rss, "guid") => {
                // A guid is a permalink by default. It is used only if the item has no link.
                match attribute(tag, "isPermaLink").as_deref() {
                    Some("false") => Name::Other,
                    _ => Name::Permalink,
                }
            }
            _ => Name::Other,
        }
    }

    /// Handles a link in an attribute: Atom's `<link href>`, `<xhtml:link rel=alternate hreflang href>`, or
    /// `<enclosure url>`.
    fn link_element(&mut self, tag: &BytesStart<'_>, local: &str, start: usize) {
        if local == "enclosure" {
            if let (Kind::Rss, Some(url)) = (self.kind, attribute(tag, "url")) {
                self.add(LinkKind::Media, &url, "enclosure", "url", start);
            }
            return;
        }
        let Some(href) = attribute(tag, "href") else {
            return;
        };
        let rel = attribute(tag, "rel");
        let is_alternate = rel
            .as_deref()
            .is_none_or(|rel| rel.eq_ignore_ascii_case("alternate"));
        let kind = match self.kind {
            Kind::UrlSet => LinkKind::Alternate,
            Kind::Atom | Kind::Rss if is_alternate => LinkKind::Feed,
            Kind::Atom | Kind::Rss => match rel.as_deref().and_then(relation_kind) {
                Some(kind) => kind,
                None => return,
            },
            _ => return,
        };
        let hreflang = attribute(tag, "hreflang");
        if self.add(kind, &href, "link", "href", start)
            && let Some((draft, _)) = self.drafts.last_mut()
        {
            draft.link.hreflang = hreflang.map(|lang| text::prefix(&lang, 64).to_owned());
        }
    }

    fn push(&mut self, chunk: &str) {
        let remaining = TEXT_LIMIT_BYTES.saturating_sub(self.text.len());
        self.text.push_str(text::prefix(chunk, remaining));
    }

    /// Handles an end tag.
    fn close(&mut self) {
        let Some(name) = self.path.pop() else { return };
        let text = std::mem::take(&mut self.text);
        let value = text::trim(&text);
        let start = self.text_start;
        match name {
            Name::Loc => {
                let (kind, element) = match (self.kind, self.path.last()) {
                    (_, Some(Name::Image)) => (LinkKind::SitemapImage, "image:loc"),
                    (Kind::Index, _) => (LinkKind::Sitemap, "loc"),
                    _ => (LinkKind::SitemapPage, "loc"),
                };
                self.add(kind, value, element, "", start);
            }
            Name::VideoLoc if self.path.last() == Some(&Name::Video) => {
                self.add(LinkKind::SitemapVideo, value, "video:loc", "", start);
            }
            Name::Link if !value.is_empty() => {
                self.add(LinkKind::Feed, value, "link", "", start);
            }
            // Some feeds put a non-URL id here without setting `isPermaLink` to false.
            Name::Permalink
                if self.drafts.len() == self.group
                    && (value.starts_with("http:") || value.starts_with("https:")) =>
            {
                self.add(LinkKind::Feed, value, "guid", "", start);
            }
            Name::Modified if self.path.contains(&Name::Group) && self.modified.is_none() => {
                self.modified = Some(text::prefix(value, DATE_LIMIT_BYTES).to_owned());
            }
            Name::Group => {
                let modified = self.modified.take();
                for (draft, date) in &mut self.drafts[self.group..] {
                    let is_entry = matches!(
                        draft.link.kind,
                        LinkKind::SitemapPage | LinkKind::Sitemap | LinkKind::Feed
                    );
                    if is_entry {
                        date.clone_from(&modified);
                    }
                }
                self.group = self.drafts.len();
            }
            _ => {}
        }
        self.text = text;
        self.text.clear();
    }

    /// Adds a URL. Returns `false` if the limit is reached.
    fn add(
        &mut self,
        kind: LinkKind,
        reference: &str,
        element: &'static str,
        attribute: &'static str,
        offset: usize,
    ) -> bool {
        if self.drafts.len() >= self.limits.links {
            let problem = Problem::TooManyLinks {
                limit: self.limits.links,
            };
            if !self.problems.contains(&problem) {
                self.problems.push(problem);
            }
            return false;
        }
        let mut draft = Draft::new(
            kind,
            reference,
            Cow::Borrowed(element),
            attribute,
            self.limits,
        );
        draft.link.ordinal = self.drafts.len() as u32;
        (draft.link.line, draft.link.column) = self.cursor.at(offset);
        self.drafts.push((draft, None));
        true
    }

    fn malformed(&mut self, offset: usize, reason: String) {
        let (line, _) = self.cursor.at(offset);
        let reason = text::prefix(&reason, 200).to_owned();
        self.problems.push(Problem::MalformedXml { line, reason });
    }

    fn too_deep(&mut self, offset: usize) {
        let (line, _) = self.cursor.at(offset);
        self.problems.push(Problem::ElementsTooDeep {
            line,
            limit: DEPTH_LIMIT,
        });
    }

    /// Resolves the entries. `document` is the base for a feed's URLs; sitemap URLs must be absolute and have no base.
    fn finish(self, document: Option<&Url>) -> Sitemap {
        let is_feed = matches!(self.kind, Kind::Rss | Kind::Atom);
        let base = document.filter(|_| is_feed);
        let entries = self.drafts.into_iter().map(|(draft, modified)| Entry {
            link: match base {
                Some(base) => draft.resolve(base, self.limits),
                None => draft.resolve_absolute(self.limits),
            },
            modified,
        });
        let mut problems = Problems::default();
        for problem in self.problems {
            problems.add(problem, self.limits);
        }
        Sitemap {
            kind: self.kind,
            entries: entries.collect(),
            problems: problems.into_vec(),
        }
    }
}

/// Returns the value of an attribute by local name, or `None` if it is missing or malformed.
fn attribute(tag: &BytesStart<'_>, name: &str) -> Option<String> {
    let mut attributes = tag.attributes();
    let attributes = attributes.with_checks(false);
    for attribute in attributes.flatten() {
        if attribute.key.local_name().as_ref() == name {
            let raw = text::prefix(&attribute.value, TEXT_LIMIT_BYTES);
            let value = quick_xml::escape::unescape(raw);
            return Some(value.map_or_else(|_| raw.to_owned(), Cow::into_owned));
        }
    }
    None
}
