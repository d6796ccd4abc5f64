//! Extracts the links, fragment targets and metadata of an HTML page.
//!
//! html5gum tokenizes the page according to the HTML standard. The tree state that the tokenizer needs (raw text,
//! foreign content, templates) is tracked without building a tree. Scripts are not run: `<noscript>` is parsed as with
//! scripting disabled, and script-generated content is not seen.

mod collector;
mod content;
mod element;
mod foreign;
mod outline;
mod read;
mod tag;

pub use content::Content;
pub use read::{read, read_with_content};

use crate::{
    Fragments, Limits, Link, LinkKind, Problem, UrlProblem,
    header::RobotsMeta,
    limits::Problems,
    link::Draft,
    soft404::{Fingerprint, Shingles},
    text,
};
use collector::Collector;
use encoding_rs::{Encoding, UTF_8};
use url::Url;

/// The data extracted from one HTML document.
#[derive(Clone, Debug, Default)]
pub struct Page {
    /// The links, in document order.
    pub links: Vec<Link>,
    /// The fragment targets.
    pub fragments: Fragments,
    /// The `<title>`, with whitespace collapsed.
    pub title: Option<String>,
    /// The directives from `<meta name=robots>` tags.
    pub robots: RobotsMeta,
    /// The lower-case label of the first `<meta charset>`.
    pub meta_charset: Option<String>,
    /// Whether that tag is within the first [`PRESCAN_BYTES`](crate::charset::PRESCAN_BYTES) bytes, as the HTML
    /// standard requires.
    pub is_meta_charset_early: bool,
    /// The base URL for resolving links: the `<base href>`, or else the page's own URL.
    pub base: Option<Url>,
    /// The fingerprint of the visible text, if requested.
    pub fingerprint: Option<Fingerprint>,
    /// Whether the page is rendered by a script: it has an empty root element or a notice to enable JavaScript.
    pub is_shell: bool,
    /// The text and metadata, if the page was parsed by [`read_with_content`].
    pub content: Option<Content>,
    /// Document-level problems.
    pub problems: Vec<Problem>,
}

impl Page {
    /// Returns the first `<link rel=canonical>`.
    pub fn canonical(&self) -> Option<&Link> {
        self.links
            .iter()
            .find(|link| link.kind == LinkKind::Canonical)
    }
}

/// Options for parsing a page.
#[derive(Clone, Debug, Default)]
pub struct Options {
    /// The parsing limits.
    pub limits: Limits,
    /// Whether to compute [`Page::fingerprint`], which roughly doubles the cost.
    pub fingerprint: bool,
}

/// Syntax and encoding of a page.
#[derive(Clone, Copy)]
struct Syntax {
    /// Whether the page was served as XHTML, in which `<a/>` is self-closing.
    is_xml: bool,
    /// The page's encoding, which is used to encode the queries of its links.
    encoding: &'static Encoding,
}

/// Parses a decoded HTML page.
pub fn parse(html: &str, document: &Url, options: &Options) -> Page {
    let syntax = Syntax {
        is_xml: false,
        encoding: UTF_8,
    };
    parse_as(Page::default(), html, document, options, syntax)
}

fn parse_as(page: Page, html: &str, document: &Url, options: &Options, syntax: Syntax) -> Page {
    let mut sink = Sink {
        limits: &options.limits,
        syntax,
        page,
        drafts: Vec::new(),
        bases: Vec::new(),
        problems: Problems::default(),
        title: String::new(),
        title_chars: 0,
        has_title: false,
        shingles: options.fingerprint.then(|| Shingles::new(document)),
    };
    Collector::run(html, None, &mut sink);
    sink.finish(document)
}

/// The 1-based line and column of a tag.
type Position = (u32, u32);

/// The results shared by a page and its nested `srcdoc` documents.
struct Sink<'l> {
    limits: &'l Limits,
    syntax: Syntax,
    page: Page,
    /// The links, each with the index of the document whose base URL applies.
    drafts: Vec<(u32, Draft)>,
    bases: Vec<Base>,
    problems: Problems,
    title: String,
    title_chars: usize,
    has_title: bool,
    shingles: Option<Shingles>,
}

/// The information about a document's base URL collected during parsing.
struct Base {
    /// The parent document, whose base URL is inherited if this one has none.
    parent: Option<u32>,
    /// The first `<base href>`, and its line.
    href: Option<(String, u32)>,
}

impl Sink<'_> {
    /// Adds a link. Returns `None` if the limit is reached.
    fn add(&mut self, document: u32, position: Position, mut draft: Draft) -> Option<usize> {
        if self.drafts.len() >= self.limits.links {
            let limit = self.limits.links;
            self.problems
                .add_once(Problem::TooManyLinks { limit }, self.limits);
            return None;
        }
        let at = self.drafts.len();
        draft.link.ordinal = at as u32;
        (draft.link.line, draft.link.column) = position;
        self.drafts.push((document, draft));
        Some(at)
    }

    fn problem(&mut self, problem: Problem) {
        self.problems.add(problem, self.limits);
    }

    fn finish(mut self, document: &Url) -> Page {
        let mut bases: Vec<Url> = Vec::with_capacity(self.bases.len());
        for base in std::mem::take(&mut self.bases) {
            // Parents precede their children.
            let fallback = base
                .parent
                .map_or(document, |parent| &bases[parent as usize]);
            let own = match base.href {
                None => fallback.clone(),
                Some((href, line)) => match resolve_base(&href, fallback, self.limits) {
                    Ok(own) => own,
                    Err(reason) => {
                        let own = fallback.clone();
                        self.problem(Problem::InvalidBase { line, reason });
                        own
                    }
                },
            };
            bases.push(own);
        }
        let limits = self.limits;
        let encoding = self.syntax.encoding;
        self.page.links = self
            .drafts
            .into_iter()
            .map(|(document, draft)| draft.resolve_in(&bases[document as usize], encoding, limits))
            .collect();
        self.title.truncate(self.title.trim_end().len());
        self.page.title = self.has_title.then_some(self.title);
        self.page.content.iter_mut().for_each(Content::finish);
        self.page.base = bases.into_iter().next();
        self.page.fingerprint = self.shingles.map(Shingles::finish);
        self.page.problems = self.problems.into_vec();
        self.page
    }
}

/// Returns the base URL that a `<base href>` sets (HTML standard, section 4.2.3, "set the frozen base URL").
fn resolve_base(href: &str, fallback: &Url, limits: &Limits) -> Result<Url, UrlProblem> {
    let href = text::trim(href);
    if href.len() > limits.url_bytes {
        return Err(UrlProblem::TooLong {
            bytes: href.len(),
            limit: limits.url_bytes,
        });
    }
    let base = fallback.join(href)?;
    match base.scheme() {
        "data" | "javascript" => Err(UrlProblem::Invalid),
        _ if base.cannot_be_a_base() => Err(UrlProblem::RelativeWithoutBase),
        _ => Ok(base),
    }
}
