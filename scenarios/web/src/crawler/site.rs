//! The hosts and resources that one job can reach, and their representations.

use super::{
    options::{Options, PAGE_BYTES},
    robots::{PRODUCT, Robots},
};
use flate2::{Compression, write::GzEncoder};
use holdfast_sim::draw::name_hash;
use std::{collections::BTreeMap, fmt::Write as _, io::Write as _, time::Duration};

/// The host that all jobs share. The first segment of a path names the site.
pub(super) const SHARED_HOST: &str = "shared.test";

pub(super) struct Site {
    pub name: String,
    pub options: Options,
    pub start_urls: Vec<String>,
    pub hosts: BTreeMap<String, Robots>,
    /// By normalized URL. Any other URL returns 404.
    pub resources: BTreeMap<String, Resource>,
    /// The time that a response takes.
    pub latency: Duration,
}

pub(super) enum Resource {
    Page(Page),
    Redirect {
        status: u16,
        link: Link,
    },
    Error(u16),
    Image,
    Stylesheet(Link),
    Sitemap {
        format: SitemapFormat,
        urls: Vec<String>,
    },
}

#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum SitemapFormat {
    Index,
    Xml,
    Gzip,
    Text,
    Rss,
}

#[derive(Clone)]
pub(super) struct Link {
    /// The reference as it is written.
    pub href: String,
    /// The normalized URL that it refers to.
    pub target: String,
    pub element: Element,
}

#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Element {
    Anchor,
    Area,
    Nofollow,
    Canonical,
    Image,
    Stylesheet,
    /// An anchor in a comment, which is no link.
    Comment,
}

/// Where a page states `nofollow` or `noindex`.
#[derive(Clone, Copy, Default, PartialEq, Eq)]
pub(super) enum Directive {
    #[default]
    Absent,
    Meta,
    Header,
    OwnHeader,
    /// In a header for another crawler.
    ForeignHeader,
}

#[derive(Clone, Copy, Default, PartialEq, Eq)]
pub(super) enum Validator {
    #[default]
    None,
    ETag,
    LastModified,
}

/// The first responses for a page, which are errors.
#[derive(Clone, Copy, Default)]
pub(super) struct Outage {
    pub requests: usize,
    pub status: u16,
    pub retry_after: Option<Duration>,
}

#[derive(Default)]
pub(super) struct Page {
    pub links: Vec<Link>,
    pub base: Option<String>,
    pub nofollow: Directive,
    pub noindex: Directive,
    pub validator: Validator,
    pub outage: Outage,
    /// Whether all links come after the size limit.
    pub is_long: bool,
    /// Whether the text changes before every request.
    pub is_volatile: bool,
    /// Whether the page lies so far into an endless calendar that a job may stop before it.
    pub is_optional: bool,
    /// The number of times that the text has changed.
    pub edition: u64,
    pub is_gone: bool,
    pub was_ever_gone: bool,
}

pub(super) struct Reply {
    pub status: u16,
    pub headers: Vec<(&'static str, String)>,
    pub body: Vec<u8>,
}

/// Splits a normalized URL into its host, and its path and query.
pub(super) fn split(url: &str) -> (&str, &str) {
    let rest = url.trim_start_matches("http://");
    rest.split_at(rest.find('/').unwrap_or(rest.len()))
}

impl Directive {
    pub fn applies(self) -> bool {
        !matches!(self, Directive::Absent | Directive::ForeignHeader)
    }
}

impl Reply {
    pub fn empty(status: u16) -> Reply {
        Reply {
            status,
            headers: Vec::new(),
            body: Vec::new(),
        }
    }

    pub fn ok(media_type: &str, body: impl Into<Vec<u8>>) -> Reply {
        Reply {
            status: 200,
            headers: vec![("content-type", media_type.to_owned())],
            body: body.into(),
        }
    }

    pub fn with(mut self, name: &'static str, value: impl ToString) -> Reply {
        self.headers.push((name, value.to_string()));
        self
    }

    pub fn header(&self, name: &str) -> Option<&str> {
        let header = self.headers.iter().find(|(own, _)| *own == name);
        header.map(|(_, value)| value.as_str())
    }
}

impl Site {
    pub fn page(&self, url: &str) -> Option<&Page> {
        match self.resources.get(url)? {
            Resource::Page(page) => Some(page),
            _ => None,
        }
    }

    pub fn page_mut(&mut self, url: &str) -> Option<&mut Page> {
        match self.resources.get_mut(url)? {
            Resource::Page(page) => Some(page),
            _ => None,
        }
    }

    /// Returns the response to an unconditional request, outside any outage.
    pub fn reply(&self, url: &str) -> Reply {
        match self.resources.get(url) {
            None => Reply::empty(404),
            Some(Resource::Page(page)) if page.is_gone => Reply::empty(410),
            Some(Resource::Page(page)) => page.reply(url),
            Some(Resource::Redirect { status, link }) => {
                Reply::empty(*status).with("location", &link.href)
            }
            // The links of an error page must not be followed.
            Some(Resource::Error(status)) => Reply {
                status: *status,
                ..Reply::ok("text/html", "<a href=\"/from-an-error\"></a>")
            },
            Some(Resource::Image) => Reply::ok("image/png", "<a href=\"/from-an-image\"></a>"),
            Some(Resource::Stylesheet(link)) => Reply::ok(
                "text/css",
                format!("p {{ background: url(\"{}\") }}", link.href),
            ),
            Some(Resource::Sitemap { format, urls }) => sitemap(*format, urls),
        }
    }
}

pub(super) fn title(url: &str, edition: u64) -> String {
    format!("{:x} edition {edition:05}", name_hash(url))
}

impl Page {
    fn reply(&self, url: &str) -> Reply {
        let mut html = format!("<!doctype html><title>{}</title>", title(url, self.edition));
        let mut headers = Vec::new();
        for (name, directive) in [("nofollow", self.nofollow), ("noindex", self.noindex)] {
            match directive {
                Directive::Absent => {}
                Directive::Meta => {
                    html += &format!("<meta name=\"robots\" content=\"noarchive, {name}\">")
                }
                Directive::Header => headers.push(("x-robots-tag", name.to_owned())),
                Directive::OwnHeader => {
                    headers.push(("x-robots-tag", format!("{PRODUCT}: {name}")))
                }
                Directive::ForeignHeader => {
                    headers.push(("x-robots-tag", format!("otherbot: {name}")))
                }
            }
        }
        html.extend(
            self.base
                .as_ref()
                .map(|base| format!("<base href=\"{base}\">")),
        );

        let (head, body): (Vec<&Link>, Vec<&Link>) = self
            .links
            .iter()
            .partition(|link| link.element == Element::Canonical);
        html.extend(head.into_iter().map(Link::html));
        html += "<p>";
        for index in 0..12 {
            let _ = write!(
                html,
                "w{:x} ",
                name_hash(&format!("{index}{url}{}", self.edition)) | 1 << 63
            );
        }
        html += "</p>";
        if self.is_long {
            html += &" ".repeat(PAGE_BYTES);
        }
        html.extend(body.into_iter().map(Link::html));

        let mut reply = Reply::ok("text/html; charset=utf-8", html);
        reply.headers.extend(headers);
        match self.validator {
            Validator::None => reply,
            Validator::ETag => reply.with("etag", format!("\"{}\"", self.edition)),
            Validator::LastModified => {
                let time = format!("00:{:02}:{:02}", self.edition / 60 % 60, self.edition % 60);
                reply.with("last-modified", format!("Wed, 01 Jan 2020 {time} GMT"))
            }
        }
    }
}

impl Link {
    /// Returns an anchor with an absolute reference.
    pub fn to(target: &str) -> Link {
        Link {
            href: target.to_owned(),
            target: target.to_owned(),
            element: Element::Anchor,
        }
    }

    fn html(&self) -> String {
        let href = self.href.replace('&', "&amp;");
        match self.element {
            Element::Anchor => format!("<a href=\"{href}\"></a>"),
            Element::Area => format!("<map><AREA HREF='{href}'></map>"),
            Element::Nofollow => format!("<a rel=\"noopener nofollow\" href=\"{href}\"></a>"),
            Element::Canonical => format!("<link rel=\"canonical\" href=\"{href}\">"),
            Element::Image => format!("<img src=\"{href}\">"),
            Element::Stylesheet => format!("<link rel=\"stylesheet\" href=\"{href}\">"),
            Element::Comment => format!("<!-- <a href=\"{href}\"></a> -->"),
        }
    }
}

fn sitemap(format: SitemapFormat, urls: &[String]) -> Reply {
    let entries = |open: &str, close: &str| {
        String::from_iter(urls.iter().map(|url| format!("{open}{url}{close}")))
    };
    let xml = |root: &str, entry: &str| {
        let entries = entries(&format!("<{entry}><loc>"), &format!("</loc></{entry}>"));
        format!(
            "<?xml version=\"1.0\"?><{root} xmlns=\"http://www.sitemaps.org/schemas/sitemap/0.9\">{entries}</{root}>"
        )
    };
    match format {
        SitemapFormat::Index => Reply::ok("application/xml", xml("sitemapindex", "sitemap")),
        SitemapFormat::Xml => Reply::ok("text/xml", xml("urlset", "url")),
        SitemapFormat::Text => Reply::ok("text/plain", entries("", "\n")),
        SitemapFormat::Rss => {
            let items = entries("<item><link>", "</link></item>");
            Reply::ok(
                "application/rss+xml",
                format!("<rss version=\"2.0\"><channel>{items}</channel></rss>"),
            )
        }
        SitemapFormat::Gzip => {
            let mut encoder = GzEncoder::new(Vec::new(), Compression::fast());
            let written = encoder.write_all(xml("urlset", "url").as_bytes());
            let bytes = written.and_then(|()| encoder.finish());
            Reply::ok(
                "application/gzip",
                bytes.expect("memory accepts every write"),
            )
        }
    }
}
