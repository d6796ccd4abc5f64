//! Writes sitemaps and their index. The same listings in the same order give the same bytes.

use super::{Alternate, BYTE_LIMIT, Listing, News, URL_LIMIT, Video, schema, url_hash, w3c_date};
use crate::{gzip, text, urls};
use holdfast_xml::{Style, Writer as Xml};
use rustc_hash::FxHashSet;
use std::{
    collections::{BTreeMap, BTreeSet},
    fmt,
};
use url::Url;

/// The XML style. The protocol requires both quote characters to be escaped.
const STYLE: Style = {
    let mut style = Style::COMPACT;
    style.escape = |letter| match letter {
        '"' => Some("&quot;"),
        '\'' => Some("&apos;"),
        ..' ' => Some(" "),
        _ => None,
    };
    style
};
/// An upper bound on the size of a file's header and footer.
const FRAME_BYTES: usize = 512;
/// The maximum numbers of news articles per file, and of images per page, that search engines accept.
const NEWS_LIMIT: usize = 1000;
const IMAGE_LIMIT: usize = 1000;
/// The maximum number of videos written per page.
const VIDEO_LIMIT: usize = 100;

/// The files to compress. `sitemap.xml` is never compressed, so that robots.txt can always refer to it.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Gzip {
    /// Compresses the parts of a multi-file sitemap.
    #[default]
    Parts,
    /// Writes even a small sitemap as an index and a compressed part.
    Always,
    /// Compresses nothing.
    Never,
}

/// The reason why a page, or one of its properties, is omitted from the sitemap.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, thiserror::Error)]
#[expect(missing_docs, reason = "the messages say it")]
pub enum Omission {
    #[error("redirects")]
    Redirect,
    #[error("pages marked noindex")]
    Noindex,
    #[error("pages disallowed by robots.txt")]
    Forbidden,
    #[error("pages with a different canonical URL")]
    NotCanonical,
    #[error("duplicates of another page")]
    Duplicate,
    #[error("repeated URLs")]
    Repeated,
    #[error("URLs outside the sitemap's host or directory")]
    Outside,
    #[error("entries that are not http or https URLs")]
    NoUrl,
    #[error("URLs with fewer than 12 or more than 2,048 characters")]
    Length,
    #[error("links to a language version that does not link back")]
    OneWay,
    #[error("dates that could not be parsed")]
    Date,
    #[error("priorities outside 0 to 1")]
    Priority,
    #[error("images, videos or articles that lack a URL, a date or a language")]
    Media,
}

/// The count and first occurrence of one kind of omission.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Omitted {
    /// The number of occurrences.
    pub count: u64,
    /// The first URL.
    pub example: String,
}

/// The totals of a sitemap.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Summary {
    /// The number of pages.
    pub urls: u64,
    /// The number of files, including the index.
    pub files: usize,
    /// The omissions, by reason.
    pub omitted: BTreeMap<Omission, Omitted>,
}

impl fmt::Display for Summary {
    /// Writes a line for each kind of omission.
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let mut all = self.omitted.iter();
        all.try_for_each(|(reason, Omitted { count, example })| {
            writeln!(f, "omitted: {reason}: {count}, such as {example}")
        })
    }
}

/// A file of a sitemap.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct File {
    /// Its name.
    pub name: String,
    /// Its text.
    pub xml: String,
}

impl File {
    /// Returns the file's bytes, compressed if its name ends in `.gz`.
    pub fn into_bytes(self) -> Vec<u8> {
        if !self.name.ends_with(".gz") {
            return self.xml.into_bytes();
        }
        gzip::zipped(self.xml.as_bytes())
    }

    /// Returns the part names in an index written by a [`Writer`], or nothing for any other file.
    pub fn parts_of(index: &str) -> impl Iterator<Item = &str> {
        let begin = start_file("sitemapindex", &[("xmlns", schema::SITEMAP)]);
        let lines = index.strip_prefix(&begin).unwrap_or_default().lines();
        let urls = lines.filter_map(|line| line.strip_prefix("<sitemap><loc>")?.split('<').next());
        urls.filter_map(|url| url.rsplit('/').next())
            .filter(|name| File::is_part(name))
    }

    /// Returns whether `name` matches the part names that a [`Writer`] generates.
    pub fn is_part(name: &str) -> bool {
        let number = name
            .strip_prefix("sitemap-")
            .and_then(|rest| rest.strip_suffix(".xml.gz").or(rest.strip_suffix(".xml")));
        number.is_some_and(|number| number.parse::<u32>().is_ok())
    }
}

/// The entries of a file, or a single entry.
#[derive(Debug, Default)]
struct Part {
    xml: String,
    urls: usize,
    news: usize,
    /// For each of [`schema::EXTENSIONS`], whether it is used.
    uses: [bool; 4],
    lastmod: Option<String>,
}

/// A sitemap writer. It keeps in memory one file, eight bytes per URL, and the pages with language alternates.
#[derive(Debug)]
pub struct Writer {
    base: Url,
    gzip: Gzip,
    seen: FxHashSet<u64>,
    part: Part,
    ready: Vec<File>,
    index: Xml,
    /// Pages with language alternates, deferred until all backlinks are known.
    waiting: Vec<Listing>,
    summary: Summary,
}

impl Writer {
    /// Starts a sitemap to be published in the directory `base`. Only URLs under that directory are accepted.
    pub fn new(base: &Url, gzip: Gzip) -> Writer {
        let mut base = Url::parse(&urls::canonical(base, &[])).expect("it was a URL");
        base.set_query(None);
        if !base.path().ends_with('/') {
            base.set_path(&format!("{}/", base.path()));
        }
        Writer {
            base,
            gzip,
            seen: FxHashSet::default(),
            part: Part::default(),
            ready: Vec::new(),
            index: Xml::new(STYLE),
            waiting: Vec::new(),
            summary: Summary::default(),
        }
    }

    /// Records an omission.
    pub fn omit(&mut self, reason: Omission, url: &str) {
        let omitted = self
            .summary
            .omitted
            .entry(reason)
            .or_insert_with(|| Omitted {
                count: 0,
                example: text::prefix(url, 200).to_owned(),
            });
        omitted.count += 1;
    }

    /// Adds a page. Returns a file if one became full.
    pub fn add(&mut self, mut page: Listing) -> Option<File> {
        match self.admit(&mut page.url) {
            Err(reason) => self.omit(reason, &page.url),
            Ok(()) if page.alternates.is_empty() => self.write(&page),
            Ok(()) => self.waiting.push(page),
        }
        self.ready.pop()
    }

    /// Returns the remaining files, with `sitemap.xml` last, and the totals. There are no files if there are no pages.
    pub fn finish(mut self) -> (Vec<File>, Summary) {
        self.write_languages();
        let name = "sitemap.xml".to_owned();
        if self.summary.urls == 0 {
            return (Vec::new(), self.summary);
        }
        let xml = if self.summary.files == 0 && self.gzip != Gzip::Always {
            self.part.framed()
        } else {
            self.close_part();
            start_file("sitemapindex", &[("xmlns", schema::SITEMAP)])
                + self.index.as_str()
                + "</sitemapindex>\n"
        };
        self.ready.push(File { name, xml });
        self.summary.files += 1;
        (self.ready, self.summary)
    }

    /// Makes a URL absolute, and checks that it is valid for this sitemap.
    fn admit(&mut self, url: &mut String) -> Result<(), Omission> {
        if !url.strip_prefix(self.base.as_str()).is_some_and(is_plain) {
            *url = self.absolute(url).ok_or(Omission::NoUrl)?;
        }
        match () {
            () if !url.starts_with(self.base.as_str()) => Err(Omission::Outside),
            () if !schema::URL_CHARS.contains(&url.len()) => Err(Omission::Length),
            () if !self.seen.insert(url_hash(url)) => Err(Omission::Repeated),
            () => Ok(()),
        }
    }

    /// Resolves an absolute URL, a root-relative path, or a URL of the site without its scheme.
    fn absolute(&self, text: &str) -> Option<String> {
        let text = text.trim();
        let url = match text {
            _ if text.starts_with('/') => self.base.join(text),
            _ if text.starts_with(self.base.authority()) => self.base.join(&format!("//{text}")),
            _ => Url::parse(text),
        };
        let url = url
            .ok()
            .filter(|url| matches!(url.scheme(), "http" | "https"))?;
        Some(strictly_escaped(urls::key(&url).as_str()))
    }

    /// Writes the deferred pages, keeping only the alternates that link back. Alternates outside the sitemap are kept
    /// unchecked.
    fn write_languages(&mut self) {
        let mut pages = std::mem::take(&mut self.waiting);
        let mut named = BTreeSet::new();
        for page in &mut pages {
            let made_absolute = |alternate: &mut Alternate| {
                self.absolute(&alternate.url)
                    .map(|url| alternate.url = url)
                    .is_some()
            };
            page.alternates.retain_mut(made_absolute);
            page.alternates.sort();
            page.alternates.dedup();
            let targets = page
                .alternates
                .iter()
                .map(|alternate| url_hash(&alternate.url));
            named.extend(targets.map(|target| (url_hash(&page.url), target)));
        }
        for mut page in pages {
            for alternate in std::mem::take(&mut page.alternates) {
                let is_ours = alternate.url.starts_with(self.base.as_str());
                if !is_ours || named.contains(&(url_hash(&alternate.url), url_hash(&page.url))) {
                    page.alternates.push(alternate)
                } else {
                    self.omit(Omission::OneWay, &page.url)
                }
            }
            if page
                .alternates
                .iter()
                .all(|alternate| alternate.url == page.url)
            {
                page.alternates.clear();
            }
            self.write(&page);
        }
    }

    fn write(&mut self, page: &Listing) {
        let entry = self.entry(page);
        let bytes = self.part.xml.len() + entry.xml.len() + FRAME_BYTES;
        let is_full_of_articles = self.part.news + entry.news > NEWS_LIMIT;
        if self.part.urls == URL_LIMIT || bytes > BYTE_LIMIT || is_full_of_articles {
            self.close_part();
        }
        let part = &mut self.part;
        part.xml.push_str(&entry.xml);
        part.urls += 1;
        part.news += entry.news;
        part.uses = std::array::from_fn(|index| part.uses[index] || entry.uses[index]);
        part.lastmod = part.lastmod.take().max(entry.lastmod);
        self.summary.urls += 1;
    }

    fn close_part(&mut self) {
        self.summary.files += 1;
        let ending = if self.gzip == Gzip::Never { "" } else { ".gz" };
        let name = format!("sitemap-{}.xml{ending}", self.summary.files);
        let part = std::mem::take(&mut self.part);
        let url = strictly_escaped(&format!("{}{name}", self.base));
        self.index.element("sitemap", &[], |xml| {
            xml.leaf("loc", &url);
            xml.optional("lastmod", part.lastmod.as_deref());
        });
        self.index.raw("\n");
        let xml = part.framed();
        self.ready.push(File { name, xml });
    }

    fn entry(&mut self, page: &Listing) -> Part {
        let mut xml = Xml::new(STYLE);
        xml.start("url", &[]);
        xml.leaf("loc", &page.url);
        let lastmod = page.lastmod.as_deref().and_then(w3c_date);
        if lastmod.is_none() && page.lastmod.is_some() {
            self.omit(Omission::Date, &page.url);
        }
        xml.optional("lastmod", lastmod.as_deref());
        xml.optional(
            "changefreq",
            page.changefreq.map(|frequency| frequency.name()),
        );
        match page.priority {
            Some(priority) if (0.0..=1.0).contains(&priority) => {
                let hundredths = format!("{:.2}", priority.abs());
                let shortest = hundredths.strip_suffix('0').unwrap_or(&hundredths);
                xml.leaf("priority", shortest);
            }
            Some(_) => self.omit(Omission::Priority, &page.url),
            None => {}
        }
        let images = page.images.iter().take(IMAGE_LIMIT);
        let videos = page.videos.iter().take(VIDEO_LIMIT);
        let extensions = (page
            .alternates
            .iter()
            .map(|link| (0, Some(alternate(link)))))
        .chain(images.map(|url| (1, self.image(url))))
        .chain(videos.map(|video| (2, self.video(video))))
        .chain(
            page.news
                .iter()
                .map(|article| (3, article_element(article))),
        );
        let mut uses = [false; 4];
        for (kind, text) in extensions.collect::<Vec<_>>() {
            match text {
                Some(text) => {
                    uses[kind] = true;
                    xml.raw(&text);
                }
                None => self.omit(Omission::Media, &page.url),
            }
        }
        xml.end("url");
        xml.raw("\n");
        Part {
            xml: xml.take(),
            urls: 1,
            news: usize::from(uses[3]),
            uses,
            lastmod,
        }
    }

    fn image(&self, url: &str) -> Option<String> {
        let mut xml = Xml::new(STYLE);
        xml.text("image:image/image:loc", self.absolute(url)?);
        Some(xml.take())
    }

    fn video(&self, video: &Video) -> Option<String> {
        let cut = |text: &str, chars| text.chars().take(chars).collect::<String>();
        let [content, player] =
            [&video.content, &video.player].map(|url| self.absolute(url.as_ref()?));
        content.as_ref().or(player.as_ref())?;
        let mut xml = Xml::new(STYLE);
        xml.start("video:video", &[]);
        xml.leaf("video:thumbnail_loc", &self.absolute(&video.thumbnail)?);
        xml.leaf("video:title", &cut(&video.title, 100));
        xml.leaf("video:description", &cut(&video.description, 2048));
        xml.optional("video:content_loc", content.as_deref());
        xml.optional("video:player_loc", player.as_deref());
        let seconds = video
            .duration
            .filter(|s| (1..=schema::VIDEO_SECONDS).contains(s));
        xml.optional("video:duration", seconds);
        xml.end("video:video");
        Some(xml.take())
    }
}

impl Part {
    fn framed(&self) -> String {
        let used = schema::EXTENSIONS
            .iter()
            .zip(self.uses)
            .filter(|extension| extension.1);
        let used: Vec<_> = used
            .map(|((prefix, space), _)| (format!("xmlns:{prefix}"), *space))
            .collect();
        let mut namespaces = vec![("xmlns", schema::SITEMAP)];
        namespaces.extend(used.iter().map(|(name, space)| (name.as_str(), *space)));
        [
            start_file("urlset", &namespaces).as_str(),
            &self.xml,
            "</urlset>\n",
        ]
        .concat()
    }
}

/// Returns the first two lines of a file.
fn start_file(root: &str, namespaces: &[(&str, &str)]) -> String {
    let mut xml = Xml::with_declaration(STYLE);
    xml.start(root, namespaces);
    xml.take() + "\n"
}

fn alternate(link: &Alternate) -> String {
    let language = link.language.replace('_', "-");
    let attributes = [
        ("rel", "alternate"),
        ("hreflang", &language),
        ("href", &link.url),
    ];
    let mut xml = Xml::new(STYLE);
    xml.empty("xhtml:link", &attributes);
    xml.take()
}

fn article_element(article: &News) -> Option<String> {
    let tag = article.language.to_ascii_lowercase().replace('_', "-");
    let language = match tag.as_str() {
        "zh-tw" | "zh-hant" | "zh-hk" => "zh-tw",
        "zh" | "zh-cn" | "zh-hans" => "zh-cn",
        other => other.split('-').next().filter(|l| schema::is_language(l))?,
    };
    let published = w3c_date(&article.published)?;
    let mut xml = Xml::new(STYLE);
    xml.group("news:news", |xml| {
        xml.group("news:publication", |xml| {
            xml.leaf("news:name", &article.publication);
            xml.leaf("news:language", language);
        });
        xml.leaf("news:publication_date", &published);
        xml.leaf("news:title", &article.title);
    });
    Some(xml.take())
}

/// Returns whether the rest of a URL is already normalized. Most are, and parsing them would dominate the run time.
fn is_plain(rest: &str) -> bool {
    let is_safe = |byte| text::is_unreserved(byte) || matches!(byte, b'/' | b'?' | b'=' | b'&');
    rest.bytes().all(is_safe) && !rest.starts_with('.') && !rest.contains("/.")
}

/// Escapes the characters that browsers accept and RFC 3986 forbids.
fn strictly_escaped(url: &str) -> String {
    let after_scheme = url.find("//").map_or(0, |at| at + 2);
    let path = url[after_scheme..]
        .find('/')
        .map_or(url.len(), |at| after_scheme + at);
    let mut escaped = url[..path].to_owned();
    for (at, byte) in url.bytes().enumerate().skip(path) {
        let is_stray_percent = byte == b'%' && text::escaped(&url.as_bytes()[at..]).is_none();
        if is_stray_percent || b"[]{}|\\^`".contains(&byte) {
            text::push_escape(&mut escaped, byte)
        } else {
            escaped.push(char::from(byte))
        }
    }
    escaped
}
