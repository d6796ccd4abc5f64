//! The page metadata that determines its sitemap entry.

use super::{Alternate, Video, w3c_date};
use crate::{Link, LinkKind, Page, text, urls};
use serde::{Deserialize, Serialize};
use url::Url;
use xxhash_rust::xxh3::xxh3_64;

/// The maximum numbers of images, languages, videos and links kept per page.
const IMAGES: usize = 100;
const LANGUAGES: usize = 200;
const VIDEOS: usize = 8;
const LINKS: usize = 2000;
/// The maximum total size of the image and language URLs, in bytes.
const URL_BYTES: usize = 64 << 10;

/// Returns the hash that represents a [canonical](urls::canonical) URL in [`Facts::links`].
pub fn url_hash(url: &str) -> u64 {
    xxh3_64(url.as_bytes())
}

/// The page metadata that determines its sitemap entry. Crawls persist this type, so new fields must go in a new type.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Facts {
    /// A hash of the page's bytes, or 0 if they were not read.
    pub digest: u64,
    /// The [hashes](url_hash) of the pages that it links to, sorted.
    pub links: Vec<u64>,
    /// Whether the page is marked `noindex`.
    pub noindex: bool,
    /// Whether the page redirects to another URL.
    pub is_redirect: bool,
    /// The declared canonical URL, if it differs from the page's own.
    pub canonical: Option<String>,
    /// Its title.
    pub title: Option<String>,
    /// Its language.
    pub language: Option<String>,
    /// The last modification time, from the page's `<meta>`.
    pub modified: Option<String>,
    /// The article's publication time.
    pub published: Option<String>,
    /// Its images.
    pub images: Vec<String>,
    /// Its videos.
    pub videos: Vec<Video>,
    /// The alternate language versions.
    pub alternates: Vec<Alternate>,
}

impl Facts {
    /// Returns the hash of a page's bytes. It is never 0.
    pub fn digest_of(bytes: &[u8]) -> u64 {
        xxh3_64(bytes).max(1)
    }

    /// Returns the facts for a non-HTML file, if it is a document type that search engines index.
    pub fn of_document(media_type: &str, noindex: bool) -> Option<Facts> {
        let kinds = ["pdf", "msword", "officedocument", "opendocument"];
        let is_listed = kinds.iter().any(|kind| media_type.contains(kind));
        is_listed.then(|| Facts {
            noindex,
            ..Facts::default()
        })
    }

    /// Returns the facts for a redirect.
    pub fn of_redirect(target: &str) -> Facts {
        Facts {
            links: vec![url_hash(target)],
            is_redirect: true,
            ..Facts::default()
        }
    }

    /// Returns the facts for a page parsed with its content from `bytes`. `ignored` lists the query parameters to strip
    /// from URLs.
    pub fn of(page: &Page, bytes: &[u8], url: &Url, ignored: &[String]) -> Facts {
        let target =
            |link: &Link| Some(urls::canonical(link.target.as_ref().ok()?.url()?, ignored));
        let own = urls::canonical(url, ignored);
        let date = |names: &[&str]| {
            names
                .iter()
                .find_map(|name| w3c_date(property(page, name)?))
        };
        let mut facts = Facts {
            digest: Facts::digest_of(bytes),
            noindex: page.robots.noindex,
            canonical: page.canonical().and_then(target).filter(|url| *url != own),
            title: page.title.clone(),
            language: page.content.as_ref().and_then(|all| all.language.clone()),
            modified: date(&["article:modified_time", "og:updated_time"]),
            published: date(&["article:published_time"]),
            videos: videos(page),
            ..Facts::default()
        };
        let mut remaining = URL_BYTES;
        let mut fitting = |link| {
            let url = target(link)?;
            remaining = remaining.checked_sub(url.len())?;
            Some(url)
        };
        for link in &page.links {
            match (link.kind, &link.hreflang) {
                (LinkKind::Alternate, Some(language)) if facts.alternates.len() < LANGUAGES => {
                    let language = text::prefix(language, 35).to_owned();
                    let alternate = fitting(link).map(|url| Alternate { language, url });
                    facts.alternates.extend(alternate);
                }
                (LinkKind::Image, _) if is_content_image(link) && facts.images.len() < IMAGES => {
                    let new = fitting(link).filter(|url| !facts.images.contains(url));
                    facts.images.extend(new);
                }
                (kind, _) if kind.is_navigation() && !link.rel.nofollow => {
                    let other = target(link).filter(|url| *url != own);
                    facts.is_redirect |= kind == LinkKind::Refresh && other.is_some();
                    facts.links.extend(other.as_deref().map(url_hash));
                }
                _ => {}
            }
        }
        facts.links.sort_unstable();
        facts.links.dedup();
        facts.links.truncate(LINKS);
        facts
    }
}

fn is_content_image(link: &Link) -> bool {
    link.element == "img" && link.attribute == "src"
}

fn property<'a>(page: &'a Page, name: &str) -> Option<&'a str> {
    let found = page.content.as_ref()?.property(name);
    found.filter(|content| !content.is_empty())
}

/// Finds `<video>` elements with a poster, or else the Open Graph video. A video without a thumbnail cannot be listed.
fn videos(page: &Page) -> Vec<Video> {
    let named = |names: &[&str]| names.iter().find_map(|name| property(page, name));
    let absolute = |url: &str| Some(String::from(page.base.as_ref()?.join(url).ok()?));
    let Some(title) = named(&["og:title"]).or(page.title.as_deref()) else {
        return Vec::new();
    };
    let description = named(&["og:description", "description"]).unwrap_or(title);
    let video = |thumbnail, content, player| Video {
        thumbnail,
        title: title.to_owned(),
        description: description.to_owned(),
        content,
        player,
        duration: named(&["og:video:duration", "video:duration"]).and_then(|s| s.parse().ok()),
    };
    let url = |link: &Link| Some(link.target.as_ref().ok()?.url()?.to_string());
    let mut found = Vec::new();
    for (at, poster) in page.links.iter().enumerate() {
        if poster.kind == LinkKind::Poster && found.len() < VIDEOS {
            // The file is in the same tag, or in the `<source>` after it.
            let before = page.links[..at].last();
            let own =
                before.filter(|link| (link.line, link.column) == (poster.line, poster.column));
            let source = page
                .links
                .get(at + 1)
                .filter(|link| link.element == "source");
            let file = own.filter(|link| link.kind == LinkKind::Media).or(source);
            if let Some((thumbnail, file)) = url(poster).zip(file.and_then(url)) {
                found.push(video(thumbnail, Some(file), None));
            }
        }
    }
    let shown = named(&["og:video:secure_url", "og:video:url", "og:video"]).and_then(absolute);
    let preview = named(&["og:image"]).and_then(absolute);
    if let Some((shown, thumbnail)) = shown.zip(preview).filter(|_| found.is_empty()) {
        found.push(match named(&["og:video:type"]) {
            Some(kind) if kind.starts_with("video/") => video(thumbnail, Some(shown), None),
            _ => video(thumbnail, None, Some(shown)),
        });
    }
    found
}
