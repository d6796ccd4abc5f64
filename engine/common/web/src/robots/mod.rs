//! The robots exclusion protocol (RFC 9309).
//!
//! A [`Robots`] holds the rules of one robots.txt for one crawler. [`Robots::for_status`] derives them from a response,
//! [`Robots::parse`] parses a file, and [`Robots::allows`] tests a path.
//!
//! The RFC permits crawlers to be lenient (section 2.2.4: "Crawlers MAY interpret other records"; section 2.2: parsers
//! should be as lenient as possible). Like Google's parser, this one accepts the following beyond the RFC's grammar:
//! - whitespace instead of the colon after a known key (`disallow /x`);
//! - `useragent` and `user agent` for `user-agent`; `dissallow`, `dissalow`, `disalow`, `diasllow` and `disallaw` for
//!   `disallow`; `site-map` for `sitemap`;
//! - a partial byte order mark at the start;
//! - a user agent with a version or extra words (`FooBot/2.1 (x)`), which is matched by its product token;
//! - any mix of `\r`, `\n` and `\r\n` line endings.
//!
//! Unlike in Google's parser, keys must match in full (`allowance: /` is ignored), percent-encoded unreserved
//! characters are decoded (section 2.2.2), and a trailing `index.html` in a rule is matched literally.

mod parse;
mod pattern;

use parse::Line;
use pattern::Pattern;
use std::{fmt, sync::Arc};
use thiserror::Error;

/// The maximum number of bytes parsed. RFC 9309, section 2.5, requires at least 500 KiB. A line truncated by this limit
/// is ignored.
pub const PARSE_LIMIT_BYTES: usize = 500 << 10;
/// The maximum line length; longer lines are truncated. It allows for twice a URL of 2,083 characters, each escaped as
/// four characters.
pub const LINE_LIMIT_BYTES: usize = 16 << 10;
/// The maximum [`Robots::crawl_delay`], in seconds. Longer delays are clamped to it.
pub const CRAWL_DELAY_LIMIT_SECONDS: f64 = 300.0;
/// The maximum number of [`Robots::sitemaps`] kept.
pub const SITEMAP_LIMIT: usize = 1_000;

/// The rules of one robots.txt for one crawler. Cheap to clone.
#[derive(Clone)]
pub struct Robots {
    access: Access,
    crawl_delay: Option<f64>,
    sitemaps: Arc<[String]>,
    is_cut: bool,
}

#[derive(Clone)]
enum Access {
    All,
    Nothing,
    Rules(Arc<[Rule]>),
}

struct Rule {
    pattern: Pattern,
    is_allow: bool,
}

/// The action for the status of the response to `GET /robots.txt`, after redirects (RFC 9309, section 2.3.1).
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum StatusRule {
    /// 2xx: parse the body.
    Parse,
    /// 3xx: follow at least five redirects, even across hosts, and apply the rules to the original host. A longer chain
    /// means [`StatusRule::AllowAll`] (section 2.3.1.2).
    Follow,
    /// 4xx: the file is unavailable, so everything is allowed (section 2.3.1.3).
    AllowAll,
    /// 5xx or no response: everything is disallowed for now (section 2.3.1.4).
    DisallowAll,
}

impl StatusRule {
    /// Returns the rule for a status code. `None` means no response: a connection failure, DNS failure or timeout.
    ///
    /// 429 is treated as a server error, as Google does. The server has not provided its rules and is asking for fewer
    /// requests; allowing everything would send it more.
    ///
    /// Any code that is not a final status is treated as no response.
    pub fn of(status: Option<u16>) -> StatusRule {
        match status {
            Some(200..=299) => StatusRule::Parse,
            Some(300..=399) => StatusRule::Follow,
            Some(429) => StatusRule::DisallowAll,
            Some(400..=499) => StatusRule::AllowAll,
            _ => StatusRule::DisallowAll,
        }
    }
}

/// A name that is not valid in a `user-agent` line (RFC 9309, section 2.2.1).
#[derive(Clone, Debug, PartialEq, Eq, Error)]
#[error("a product token may contain only letters, '-' and '_': {token:?}")]
pub struct InvalidToken {
    /// The rejected token.
    pub token: String,
}

/// The name that identifies a crawler in robots.txt.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ProductToken {
    name: Box<str>,
    /// The name whose rules apply if a file has none for `name`.
    fallback: Option<Box<ProductToken>>,
}

/// The products that browsers name in `User-Agent`, and that crawlers copy from them.
const BROWSER_PRODUCTS: [&str; 11] = [
    "applewebkit",
    "chrome",
    "edg",
    "firefox",
    "gecko",
    "like",
    "mobile",
    "mozilla",
    "opr",
    "safari",
    "version",
];

impl ProductToken {
    /// Creates a token from one or more letters, `-` and `_`.
    ///
    /// # Errors
    ///
    /// Fails if the token is empty or contains other characters.
    pub fn new(token: &str) -> Result<Self, InvalidToken> {
        if !token.is_empty() && token.bytes().all(is_token_byte) {
            Ok(ProductToken {
                name: token.to_ascii_lowercase().into(),
                fallback: None,
            })
        } else {
            Err(InvalidToken {
                token: token.to_owned(),
            })
        }
    }

    /// Returns the token in lower case.
    pub fn as_str(&self) -> &str {
        &self.name
    }

    /// Returns the token of a crawler that sends this `User-Agent` header, since a site knows it by no other name.
    ///
    /// That is the name after `compatible;`, or else the first product that is not a browser's. The rules for `self`
    /// still apply if the header or a file has no such name.
    #[must_use]
    pub fn for_user_agent(self, user_agent: &str) -> ProductToken {
        let header = user_agent.to_ascii_lowercase();
        let declared = header.split_once("compatible;").map(|(_, rest)| rest);
        let outside_comments = header.split(')').filter_map(|part| part.split('(').next());
        let name = declared
            .into_iter()
            .chain(outside_comments.flat_map(str::split_whitespace))
            .filter_map(|product| {
                let is_end = |letter: char| !u8::try_from(letter).is_ok_and(is_token_byte);
                product.trim_start().split(is_end).next()
            })
            .find(|name| !name.is_empty() && !BROWSER_PRODUCTS.contains(name));

        match name {
            Some(name) if name != self.as_str() => ProductToken {
                name: name.into(),
                fallback: Some(Box::new(self)),
            },
            _ => self,
        }
    }

    /// Returns the token and its fallbacks.
    pub fn names(&self) -> impl Iterator<Item = &str> {
        std::iter::successors(Some(self), |token| token.fallback.as_deref()).map(Self::as_str)
    }
}

fn is_token_byte(byte: u8) -> bool {
    byte.is_ascii_alphabetic() || byte == b'-' || byte == b'_'
}

impl Robots {
    /// Returns rules that allow everything.
    pub fn allow_all() -> Robots {
        Robots::from_access(Access::All)
    }

    /// Returns rules that disallow everything except `/robots.txt`.
    pub fn disallow_all() -> Robots {
        Robots::from_access(Access::Nothing)
    }

    fn from_access(access: Access) -> Robots {
        Robots {
            access,
            crawl_delay: None,
            sitemaps: Arc::new([]),
            is_cut: false,
        }
    }

    /// Returns the rules for a crawler from a response's status and body. A redirect that was not followed to its end
    /// allows everything, as section 2.3.1.2 permits.
    pub fn for_status(status: Option<u16>, body: &[u8], crawler: &ProductToken) -> Robots {
        match StatusRule::of(status) {
            StatusRule::Parse => Robots::parse(body, crawler),
            StatusRule::Follow | StatusRule::AllowAll => Robots::allow_all(),
            StatusRule::DisallowAll => Robots::disallow_all(),
        }
    }

    /// Parses a file for a crawler, using all groups that name it, or else all groups for `*`.
    ///
    /// At most [`PARSE_LIMIT_BYTES`] are parsed; see [`Robots::is_cut`].
    pub fn parse(file: &[u8], crawler: &ProductToken) -> Robots {
        let mut own = Group::default();
        let mut any = Group::default();
        let mut sitemaps = Vec::new();
        // Whether the current group applies to this crawler, and to `*`.
        let mut is_own = false;
        let mut is_any = false;
        let mut is_among_agents = false;
        for line in parse::lines(file) {
            match line {
                Line::UserAgent(value) => {
                    if !is_among_agents {
                        is_own = false;
                        is_any = false;
                        is_among_agents = true;
                    }
                    match parse::agent(value) {
                        parse::Agent::Any => {
                            is_any = true;
                            any.is_there = true;
                        }
                        parse::Agent::Token(token) => {
                            if token.eq_ignore_ascii_case(crawler.as_str().as_bytes()) {
                                is_own = true;
                                own.is_there = true;
                            }
                        }
                    }
                }
                Line::Rule { is_allow, value } => {
                    is_among_agents = false;
                    if (is_own || is_any)
                        && let Some(pattern) = Pattern::new(value)
                    {
                        let rule = Arc::new((pattern, is_allow));
                        for (group, is_for) in [(&mut own, is_own), (&mut any, is_any)] {
                            if is_for {
                                group.rules.push(rule.clone());
                            }
                        }
                    }
                }
                // The RFC does not define this record, so it does not end a list of user agents. It still belongs to
                // their group.
                Line::CrawlDelay(seconds) => {
                    for (group, is_for) in [(&mut own, is_own), (&mut any, is_any)] {
                        if is_for {
                            // Of several delays, use the longest, which is the most polite.
                            let longest = group.crawl_delay.unwrap_or(0.0).max(seconds);
                            group.crawl_delay = Some(longest);
                        }
                    }
                }
                Line::Sitemap(value) => {
                    if sitemaps.len() < SITEMAP_LIMIT {
                        sitemaps.push(String::from_utf8_lossy(value).into_owned());
                    }
                }
            }
        }
        let group = match &crawler.fallback {
            _ if own.is_there => own,
            Some(fallback) => return Robots::parse(file, fallback),
            None => any,
        };
        Robots {
            crawl_delay: group.crawl_delay,
            access: group.access(),
            sitemaps: sitemaps.into(),
            is_cut: file.len() > PARSE_LIMIT_BYTES,
        }
    }

    /// Returns whether the crawler may fetch a path and query, such as `/a/b?c`, as returned by
    /// [`urls::path_and_query`](crate::urls::path_and_query).
    ///
    /// The longest matching rule, in octets, wins, and `allow` wins ties (section 2.2.2). `/robots.txt` is always
    /// allowed. The worst-case time is proportional to the length of the rules times that of the path.
    pub fn allows(&self, path_and_query: &str) -> bool {
        let is_robots = path_and_query
            .strip_prefix("/robots.txt")
            .is_some_and(|rest| rest.is_empty() || rest.starts_with(['?', '#']));
        if is_robots {
            return true;
        }
        match &self.access {
            Access::All => true,
            Access::Nothing => false,
            Access::Rules(rules) => {
                let path = pattern::normalise_path(path_and_query);
                // The rules are sorted by precedence.
                rules
                    .iter()
                    .find(|rule| rule.pattern.matches(&path))
                    .is_none_or(|rule| rule.is_allow)
            }
        }
    }

    /// Returns the delay between requests in seconds, if the file sets one. It is at most
    /// [`CRAWL_DELAY_LIMIT_SECONDS`].
    pub fn crawl_delay(&self) -> Option<f64> {
        self.crawl_delay
    }

    /// Returns the file's sitemap URLs as written and in order, up to [`SITEMAP_LIMIT`].
    pub fn sitemaps(&self) -> &[String] {
        &self.sitemaps
    }

    /// Returns whether the file was truncated at [`PARSE_LIMIT_BYTES`].
    pub fn is_cut(&self) -> bool {
        self.is_cut
    }
}

impl fmt::Debug for Robots {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let mut out = f.debug_struct("Robots");
        match &self.access {
            Access::All => out.field("access", &"all"),
            Access::Nothing => out.field("access", &"nothing"),
            Access::Rules(rules) => out.field("rules", &rules.len()),
        };
        out.field("crawl_delay", &self.crawl_delay)
            .field("sitemaps", &self.sitemaps.len())
            .finish()
    }
}

#[derive(Default)]
struct Group {
    is_there: bool,
    rules: Vec<Arc<(Pattern, bool)>>,
    crawl_delay: Option<f64>,
}

impl Group {
    fn access(self) -> Access {
        if self.rules.is_empty() {
            return Access::All;
        }
        let mut rules: Vec<Rule> = self
            .rules
            .into_iter()
            .map(|rule| {
                let (pattern, is_allow) = Arc::unwrap_or_clone(rule);
                Rule { pattern, is_allow }
            })
            .collect();
        rules.sort_by(|a, b| {
            let by_length = b.pattern.octets().cmp(&a.pattern.octets());
            by_length.then(b.is_allow.cmp(&a.is_allow))
        });
        Access::Rules(rules.into())
    }
}
