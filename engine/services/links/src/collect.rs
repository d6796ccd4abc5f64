//! Collects the links of a document, up to the size of one result.

use crate::{
    Choice,
    command::{Found, FoundTarget, is_complete},
    start_credentials::StartCredentials,
    userinfo,
};
use holdfast_web::{Limits, Link, LinkKind, Problem, Target, markdown::UNDEFINED_REFERENCE, urls};
use url::Url;

/// The maximum encoded size of the links in one result, in bytes; further links are counted as omitted. Must hold a
/// sitemap of 50,000 pages and still fit in a replicated command.
const LINK_BYTES: usize = 7 << 20;

/// Links that were found in one document.
pub(crate) struct LinkCollector<'a> {
    choice: &'a Choice,
    /// The document's URL, with the password used to read it.
    document: &'a Url,
    credentials: &'a StartCredentials,
    pub links: Vec<Found>,
    bytes: usize,
    /// The number of links known to be omitted.
    pub left_out: u32,
}

impl<'a> LinkCollector<'a> {
    pub fn new(choice: &'a Choice, document: &'a Url, credentials: &'a StartCredentials) -> Self {
        LinkCollector {
            choice,
            document,
            credentials,
            links: Vec::new(),
            bytes: 0,
            left_out: 0,
        }
    }

    pub fn next_ordinal(&self) -> u32 {
        self.links.last().map_or(0, |link| link.ordinal + 1)
    }

    /// Adds a link.
    pub fn add(&mut self, link: &Link) {
        let is_undefined = link.element == UNDEFINED_REFERENCE;
        if is_undefined && self.choice.excludes_reference(&link.raw) {
            return;
        }
        let target = match &link.target {
            _ if is_undefined => FoundTarget::Invalid("undefined_reference".into()),
            Ok(Target::Web(web)) => self.web(&web.url, web.fragment.as_deref()),
            Ok(Target::Other(scheme)) => FoundTarget::Other(*scheme),
            Err(problem) => FoundTarget::Invalid(format!("invalid_url: {problem}")),
        };
        // Sitemaps have many URLs, so store each only once; the raw text is restored on read.
        let is_copy = is_complete(link.kind)
            && matches!(&target, FoundTarget::Web { url, fragment: None } if *url == link.raw);
        let found = Found {
            ordinal: self.next_ordinal().max(link.ordinal),
            line: link.line,
            column: link.column,
            kind: link.kind,
            element: link.element.clone().into_owned(),
            text: link.text.clone(),
            raw: if is_copy {
                String::new()
            } else {
                link.raw.clone()
            },
            target,
        };
        let target = match &found.target {
            FoundTarget::Web { url, fragment } => {
                url.len() + fragment.as_ref().map_or(0, String::len)
            }
            FoundTarget::Other(_) => 0,
            FoundTarget::Invalid(reason) => reason.len(),
        };
        // Numbers and lengths take 32 bytes at most.
        let size = found.element.len() + found.text.len() + found.raw.len() + target + 32;
        if self.bytes + size > LINK_BYTES {
            self.left_out += 1;
            return;
        }
        self.bytes += size;
        self.links.push(found);
    }

    /// Adds a sitemap listed in robots.txt.
    pub fn add_sitemap(&mut self, text: &str) {
        let limits = Limits::default();
        let target = match urls::resolve(text, self.document, limits.url_bytes) {
            Ok(Target::Web(web)) => self.web(&web.url, None),
            Ok(Target::Other(scheme)) => FoundTarget::Other(scheme),
            Err(problem) => FoundTarget::Invalid(format!("invalid_url: {problem}")),
        };
        self.links.push(Found {
            ordinal: self.next_ordinal(),
            line: 0,
            column: 0,
            kind: LinkKind::Sitemap,
            element: "robots.txt".into(),
            text: String::new(),
            raw: text.to_owned(),
            target,
        });
    }

    fn web(&self, url: &Url, fragment: Option<&str>) -> FoundTarget {
        let paths = self.choice.paths.as_ref();
        let local = paths.and_then(|paths| paths.local(url));
        let mut url = local.unwrap_or_else(|| url.clone());
        userinfo::share(self.document, &mut url);
        self.credentials.add_to(&mut url);
        FoundTarget::Web {
            url: url.into(),
            fragment: fragment.filter(|name| !is_route(name)).map(str::to_owned),
        }
    }

    /// Counts the unread remainder of the document as one omitted link.
    pub fn count_cut(&mut self, is_truncated: bool, problems: &[Problem]) {
        let is_over = |problem: &Problem| matches!(problem, Problem::TooManyLinks { .. });
        self.left_out += u32::from(is_truncated) + u32::from(problems.iter().any(is_over));
    }
}

/// Whether a fragment is a route of a single-page application, such as `#/orders/7` or `#!orders`, rather than an `id`.
fn is_route(fragment: &str) -> bool {
    fragment.starts_with(['/', '!'])
}
