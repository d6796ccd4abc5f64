use crate::{Limits, Target, UrlProblem, text, urls};
use encoding_rs::Encoding;
use serde::{Deserialize, Serialize};
use std::{borrow::Cow, fmt};
use url::Url;

/// A reference from a document to another resource.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Link {
    /// The zero-based index of the link, in document order.
    pub ordinal: u32,
    /// The purpose of the link.
    pub kind: LinkKind,
    /// The reference as written, with character references decoded, truncated to [`Limits::raw_bytes`].
    pub raw: String,
    /// The resolved target, or the reason why it is invalid.
    pub target: Result<Target, UrlProblem>,
    /// The lower-case name of the containing element or header.
    pub element: Cow<'static, str>,
    /// The containing attribute, or empty if the link is the element's content.
    pub attribute: Cow<'static, str>,
    /// The 1-based line of the tag, or 0 for a header.
    pub line: u32,
    /// The 1-based column of the tag in characters, or 0 for a header.
    pub column: u32,
    /// The anchor text or an image's alt text, with whitespace collapsed, truncated to [`Limits::text_chars`]
    /// characters.
    pub text: String,
    /// The parsed `rel` attribute.
    pub rel: Rel,
    /// The `hreflang` attribute.
    pub hreflang: Option<String>,
}

/// The purpose of a link. The serialised names are stable.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum LinkKind {
    /// `<a href>`.
    Anchor,
    /// `<area href>`.
    Area,
    /// `<link rel=stylesheet>`.
    Stylesheet,
    /// `<link rel=icon>` and similar relations.
    Icon,
    /// `<link rel=canonical>`.
    Canonical,
    /// `<link rel=alternate>`.
    Alternate,
    /// `<link rel=next>`.
    Next,
    /// `<link rel=prev>`.
    Prev,
    /// `<link rel=manifest>`.
    Manifest,
    /// `<link rel=preload>` or `modulepreload` or `prefetch`, `imagesrcset` included.
    Preload,
    /// `<link>` with another relation.
    OtherLink,
    /// `<img>`, `<source>` in a picture, `<input type=image>`, SVG `<image>`.
    Image,
    /// `<script src>`.
    Script,
    /// `<iframe>` and `<frame>`.
    Frame,
    /// `<embed src>` and `<object data>`.
    Embed,
    /// `<audio>`, `<video>`, `<source>` and `<track>`.
    Media,
    /// `<video poster>`.
    Poster,
    /// The target of a form submitted with GET, which can be checked.
    FormGet,
    /// The target of a form with the method POST or dialog, which a GET cannot check.
    FormPost,
    /// The source of a quotation or of a change (`cite`).
    Cite,
    /// `<a ping>`, `<link rel=pingback>` and `webmention`: targets of POST requests.
    Ping,
    /// `<meta http-equiv=refresh>` or the `Refresh` header.
    Refresh,
    /// A `<meta>` for link previews, such as `og:image`, `og:url` or `twitter:image`.
    Social,
    /// SVG `<use>` and other SVG references.
    Svg,
    /// `url()` in a style sheet or a `style` attribute.
    Css,
    /// `@import` in a style sheet.
    CssImport,
    /// The `Link` header (RFC 8288), with a relation not listed above.
    HeaderLink,
    /// The `Location` header.
    Location,
    /// A page in a sitemap.
    SitemapPage,
    /// A sitemap in a sitemap index or in robots.txt.
    Sitemap,
    /// An image in a sitemap.
    SitemapImage,
    /// A video, its player or its thumbnail in a sitemap.
    SitemapVideo,
    /// An entry of an RSS or Atom feed.
    Feed,
}

impl LinkKind {
    /// Returns whether a GET request to the target can verify the link.
    pub fn is_checkable(self) -> bool {
        !matches!(self, LinkKind::FormPost | LinkKind::Ping)
    }

    /// Returns whether the target is a document that the user navigates to, rather than a subresource.
    pub fn is_navigation(self) -> bool {
        matches!(
            self,
            LinkKind::Anchor
                | LinkKind::Area
                | LinkKind::Canonical
                | LinkKind::Alternate
                | LinkKind::Next
                | LinkKind::Prev
                | LinkKind::Frame
                | LinkKind::Refresh
                | LinkKind::Location
                | LinkKind::SitemapPage
                | LinkKind::Feed
        )
    }
}

/// The `rel` keywords that are relevant to a crawler.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Rel {
    /// `nofollow`: the author does not endorse the target.
    pub nofollow: bool,
    /// `ugc`: user-generated content.
    pub ugc: bool,
    /// `sponsored`.
    pub sponsored: bool,
    /// `external`.
    pub external: bool,
}

impl Rel {
    /// Parses a `rel` attribute.
    pub fn parse(value: &str) -> Rel {
        let mut rel = Rel::default();
        for token in value.split_ascii_whitespace() {
            let is = |name: &str| token.eq_ignore_ascii_case(name);
            rel.nofollow |= is("nofollow");
            rel.ugc |= is("ugc");
            rel.sponsored |= is("sponsored");
            rel.external |= is("external");
        }
        rel
    }
}

/// Returns the link kind for the `rel` of a `<link>` or a `Link` header; the first match below wins. Returns `None` if
/// there is no relation, or only hints that no browser requests: hosts to connect to, and the page's own short URL.
pub(crate) fn relation_kind(rel: &str) -> Option<LinkKind> {
    let has = |names: &[&str]| {
        rel.split_ascii_whitespace()
            .any(|token| names.iter().any(|name| token.eq_ignore_ascii_case(name)))
    };
    let is_hint = |token: &str| {
        let hints = ["dns-prefetch", "preconnect", "shortlink"];
        hints.iter().any(|hint| token.eq_ignore_ascii_case(hint))
    };
    const ICONS: [&str; 5] = [
        "icon",
        "apple-touch-icon",
        "apple-touch-icon-precomposed",
        "apple-touch-startup-image",
        "mask-icon",
    ];
    Some(if has(&["stylesheet"]) {
        LinkKind::Stylesheet
    } else if has(&ICONS) {
        LinkKind::Icon
    } else if has(&["canonical"]) {
        LinkKind::Canonical
    } else if has(&["alternate"]) {
        LinkKind::Alternate
    } else if has(&["next"]) {
        LinkKind::Next
    } else if has(&["prev", "previous"]) {
        LinkKind::Prev
    } else if has(&["manifest"]) {
        LinkKind::Manifest
    } else if has(&["preload", "modulepreload", "prefetch"]) {
        LinkKind::Preload
    } else if has(&["pingback", "webmention"]) {
        LinkKind::Ping
    } else if rel.split_ascii_whitespace().all(is_hint) {
        return None;
    } else {
        LinkKind::OtherLink
    })
}

/// A link before its document's base URL is known.
#[derive(Clone, Debug)]
pub(crate) struct Draft {
    pub link: Link,
    /// The full reference, if `link.raw` is truncated.
    long: Option<Box<str>>,
    /// The result, if it is known without the base URL.
    verdict: Option<Result<Target, UrlProblem>>,
    /// Whether an empty reference is valid and means the document itself.
    pub may_be_empty: bool,
    /// The number of characters in `link.text`, including trailing whitespace.
    text_chars: usize,
}

impl Draft {
    /// Creates an unresolved link from a reference as written.
    pub fn new(
        kind: LinkKind,
        reference: &str,
        element: Cow<'static, str>,
        attribute: &'static str,
        limits: &Limits,
    ) -> Draft {
        let reference = text::trim(reference);
        let raw = text::prefix(reference, limits.raw_bytes);
        // An overlong reference is classified immediately and not stored.
        let is_too_long = reference.len() > limits.url_bytes;
        let long = (raw.len() < reference.len() && !is_too_long).then(|| reference.into());
        let verdict = is_too_long.then(|| urls::classify_long(reference, limits.url_bytes));
        Draft {
            link: Link {
                ordinal: 0,
                kind,
                raw: raw.to_owned(),
                target: Err(UrlProblem::Empty),
                element,
                attribute: Cow::Borrowed(attribute),
                line: 0,
                column: 0,
                text: String::new(),
                rel: Rel::default(),
                hreflang: None,
            },
            long,
            verdict,
            may_be_empty: kind.may_be_empty(),
            text_chars: 0,
        }
    }

    /// Resolves the link against a base URL.
    pub fn resolve(self, base: &Url, limits: &Limits) -> Link {
        self.resolve_by(|reference| urls::resolve(reference, base, limits.url_bytes))
    }

    /// Resolves the link in a document with this base URL and encoding.
    pub fn resolve_in(self, base: &Url, encoding: &'static Encoding, limits: &Limits) -> Link {
        self.resolve_by(|reference| urls::resolve_in(reference, base, encoding, limits.url_bytes))
    }

    /// Resolves the link in a document that allows only absolute URLs.
    pub fn resolve_absolute(self, limits: &Limits) -> Link {
        self.resolve_by(|reference| urls::parse(reference, limits.url_bytes))
    }

    fn resolve_by(mut self, resolve: impl FnOnce(&str) -> Result<Target, UrlProblem>) -> Link {
        let reference = self.long.as_deref().unwrap_or(&self.link.raw);
        self.link.target = match self.verdict {
            Some(verdict) => verdict,
            None if reference.is_empty() && !self.may_be_empty => Err(UrlProblem::Empty),
            None => resolve(reference),
        };
        let text = self.link.text.trim_end().len();
        self.link.text.truncate(text);
        self.link
    }

    /// Appends to the link text.
    pub fn push_text(&mut self, chunk: &str, limits: &Limits) {
        text::push_collapsed(
            &mut self.link.text,
            &mut self.text_chars,
            chunk,
            limits.text_chars,
        );
    }
}

impl LinkKind {
    /// Returns whether an empty reference means the document itself. It does for navigation and form submission, and is
    /// an error for subresources.
    fn may_be_empty(self) -> bool {
        matches!(
            self,
            LinkKind::Anchor
                | LinkKind::Area
                | LinkKind::FormGet
                | LinkKind::FormPost
                | LinkKind::Refresh
        )
    }
}

impl fmt::Display for LinkKind {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.serialize(f)
    }
}
