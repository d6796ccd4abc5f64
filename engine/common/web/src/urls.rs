//! URL resolution, classification by scheme, and equivalence.
//!
//! Parsing and resolution follow the WHATWG URL standard, using the `url` crate. This module adds length limits, link
//! schemes, and an equivalence key based on RFC 3986, section 6.2.2.

use encoding_rs::{Encoding, UTF_8};
use serde::{Deserialize, Serialize};
use std::{borrow::Cow, fmt};
use thiserror::Error;
use url::{ParseError, Url};

/// The target of a reference.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Target {
    /// A resource that can be fetched.
    Web(WebTarget),
    /// A resource that cannot be checked by fetching it.
    Other(Scheme),
}

impl Target {
    /// Classifies a URL.
    pub fn of(url: Url) -> Target {
        match Scheme::of(url.scheme()) {
            Scheme::Http => Target::Web(split(url)),
            scheme => Target::Other(scheme),
        }
    }

    /// Returns the URL to fetch, if the target is fetchable.
    pub fn url(&self) -> Option<&Url> {
        self.web().map(|web| &web.url)
    }

    /// Returns the web target, if the target is fetchable.
    pub fn web(&self) -> Option<&WebTarget> {
        match self {
            Target::Web(web) => Some(web),
            Target::Other(_) => None,
        }
    }
}

/// An `http` or `https` URL, with its fragment split off.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct WebTarget {
    /// The URL without a fragment.
    pub url: Url,
    /// The fragment without its `#`, serialised as in the URL standard, or `None` if there was no `#`.
    pub fragment: Option<String>,
}

/// The class of a URL's scheme, which determines how the URL is handled.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Scheme {
    /// `http` or `https`: the only schemes that can be checked.
    Http,
    /// `about`, such as `about:blank`.
    About,
    /// `blob`: an object of a running page.
    Blob,
    /// `data`: the resource itself.
    Data,
    /// `file`.
    File,
    /// `ftp`, which no current browser fetches.
    Ftp,
    /// `javascript`: a script.
    Javascript,
    /// `mailto`.
    Mailto,
    /// `sms`.
    Sms,
    /// `tel`.
    Tel,
    /// `ws` or `wss`.
    Websocket,
    /// Any other.
    Other,
}

impl Scheme {
    /// Returns the scheme for a lower-case `name`.
    pub fn of(name: &str) -> Scheme {
        match name {
            "http" | "https" => Scheme::Http,
            "about" => Scheme::About,
            "blob" => Scheme::Blob,
            "data" => Scheme::Data,
            "file" => Scheme::File,
            "ftp" => Scheme::Ftp,
            "javascript" => Scheme::Javascript,
            "mailto" => Scheme::Mailto,
            "sms" => Scheme::Sms,
            "tel" => Scheme::Tel,
            "ws" | "wss" => Scheme::Websocket,
            _ => Scheme::Other,
        }
    }

    /// Returns whether a link with this scheme can be checked by fetching it.
    pub fn is_checkable(self) -> bool {
        self == Scheme::Http
    }

    /// Returns whether the rest of such a URL is opaque, so that its length and syntax are not validated.
    fn is_opaque(self) -> bool {
        matches!(
            self,
            Scheme::About
                | Scheme::Blob
                | Scheme::Data
                | Scheme::Javascript
                | Scheme::Mailto
                | Scheme::Sms
                | Scheme::Tel
        )
    }
}

/// The reason why a reference cannot be resolved.
#[derive(Clone, Debug, PartialEq, Eq, Error, Serialize, Deserialize)]
#[serde(tag = "reason", rename_all = "snake_case")]
pub enum UrlProblem {
    /// The reference is empty where a URL is required.
    #[error("the URL is empty")]
    Empty,
    /// Longer than [`Limits::url_bytes`](crate::Limits::url_bytes).
    #[error("the URL has {bytes} bytes, exceeding the limit of {limit}")]
    TooLong {
        /// Its length.
        bytes: usize,
        /// The limit.
        limit: usize,
    },
    /// The host is missing, as in `http://`.
    #[error("the URL has no host")]
    EmptyHost,
    /// The host is not a valid domain name: it has a forbidden character, or violates IDNA (UTS 46).
    #[error("the host is not a valid domain name")]
    InvalidDomain,
    /// The host of a non-web scheme has a forbidden character.
    #[error("the host has a forbidden character")]
    InvalidHostCharacter,
    /// The host ends in a number, but is not a valid IPv4 address.
    #[error("the host is not a valid IPv4 address")]
    InvalidIpv4,
    /// The host is in brackets, but is not a valid IPv6 address.
    #[error("the host is not a valid IPv6 address")]
    InvalidIpv6,
    /// The port is not a number below 65,536.
    #[error("the port is not valid")]
    InvalidPort,
    /// The reference is relative, and there is no usable base URL.
    #[error("the reference is relative, but its base URL cannot have a path")]
    RelativeWithoutBase,
    /// Any other failure of the URL parser.
    #[error("the URL is not valid")]
    Invalid,
}

impl From<ParseError> for UrlProblem {
    fn from(error: ParseError) -> Self {
        match error {
            ParseError::EmptyHost => UrlProblem::EmptyHost,
            ParseError::IdnaError => UrlProblem::InvalidDomain,
            ParseError::InvalidDomainCharacter => UrlProblem::InvalidHostCharacter,
            ParseError::InvalidIpv4Address => UrlProblem::InvalidIpv4,
            ParseError::InvalidIpv6Address => UrlProblem::InvalidIpv6,
            ParseError::InvalidPort => UrlProblem::InvalidPort,
            ParseError::RelativeUrlWithoutBase
            | ParseError::RelativeUrlWithCannotBeABaseBase
            | ParseError::SetHostOnCannotBeABaseUrl => UrlProblem::RelativeWithoutBase,
            _ => UrlProblem::Invalid,
        }
    }
}

/// Resolves `reference` against a document's base URL.
///
/// Surrounding whitespace is ignored. An empty reference resolves to the base itself; the caller decides whether that
/// is valid in its context.
///
/// # Errors
///
/// Fails if the reference is not a valid URL. URLs with an opaque scheme are not validated: `mailto:` or `data:` may be
/// followed by anything.
pub fn resolve(reference: &str, base: &Url, url_bytes: usize) -> Result<Target, UrlProblem> {
    resolve_in(reference, base, UTF_8, url_bytes)
}

/// Like [`resolve`], but encodes the query in the document's encoding.
pub(crate) fn resolve_in(
    reference: &str,
    base: &Url,
    encoding: &'static Encoding,
    url_bytes: usize,
) -> Result<Target, UrlProblem> {
    let reference = trim(reference);
    match scheme_of(reference) {
        Some(scheme) if scheme.is_opaque() => Ok(Target::Other(scheme)),
        _ if reference.len() > url_bytes => classify_long(reference, url_bytes),
        _ if encoding == UTF_8 || reference.is_ascii() => Ok(Target::of(base.join(reference)?)),
        _ => {
            let encode: &dyn Fn(&str) -> Cow<'_, [u8]> = &|query| encoding.encode(query).0;
            let options = Url::options().base_url(Some(base));
            let url = options.encoding_override(Some(encode)).parse(reference)?;
            Ok(Target::of(url))
        }
    }
}

/// Classifies a reference that exceeds the length limit.
pub(crate) fn classify_long(reference: &str, url_bytes: usize) -> Result<Target, UrlProblem> {
    match scheme_of(trim(reference)) {
        Some(scheme) if scheme.is_opaque() => Ok(Target::Other(scheme)),
        _ => Err(UrlProblem::TooLong {
            bytes: reference.len(),
            limit: url_bytes,
        }),
    }
}

/// Parses an absolute URL, as given on a command line or in a sitemap.
///
/// # Errors
///
/// Fails like [`resolve`]. A relative reference gives [`UrlProblem::RelativeWithoutBase`].
pub fn parse(absolute: &str, url_bytes: usize) -> Result<Target, UrlProblem> {
    let absolute = trim(absolute);
    if absolute.is_empty() {
        return Err(UrlProblem::Empty);
    }
    match scheme_of(absolute) {
        Some(scheme) if scheme.is_opaque() => Ok(Target::Other(scheme)),
        _ if absolute.len() > url_bytes => classify_long(absolute, url_bytes),
        _ => Ok(Target::of(Url::parse(absolute)?)),
    }
}

/// Splits the fragment off a URL.
pub fn split(mut url: Url) -> WebTarget {
    let fragment = url.fragment().map(str::to_owned);
    if fragment.is_some() {
        url.set_fragment(None);
    }
    WebTarget { url, fragment }
}

/// Trims C0 controls and spaces from both ends, as the URL standard does.
fn trim(reference: &str) -> &str {
    reference.trim_matches(|c: char| c <= ' ')
}

/// Returns the explicit scheme of a reference, if any.
fn scheme_of(reference: &str) -> Option<Scheme> {
    // The longest name in `Scheme` is `javascript`. Embedded tabs and newlines are ignored, as in the URL standard.
    let mut name = [0_u8; 10];
    let mut len = 0;
    for byte in reference.bytes() {
        match byte {
            b':' if len > 0 => {
                return std::str::from_utf8(&name[..len]).ok().map(Scheme::of);
            }
            b'\t' | b'\n' | b'\r' => {}
            b'a'..=b'z' | b'A'..=b'Z' if len < name.len() => {
                name[len] = byte.to_ascii_lowercase();
                len += 1;
            }
            _ => return None,
        }
    }
    None
}

/// A key that is equal for two URLs if and only if they have the same target.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
#[serde(transparent)]
pub struct UrlKey(String);

impl UrlKey {
    /// Returns the key as a string, which is itself a URL.
    pub fn as_str(&self) -> &str {
        &self.0
    }

    /// Converts the key into a string.
    pub fn into_string(self) -> String {
        self.0
    }
}

impl fmt::Debug for UrlKey {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.0.fmt(f)
    }
}

impl fmt::Display for UrlKey {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.0)
    }
}

/// Returns the key of a URL's target: the URL without its fragment, normalised as in RFC 3986, sections 6.2.2.1 and
/// 6.2.2.2 (upper-case percent-escapes, unreserved characters decoded). The URL parser has already normalised the
/// scheme, host, port and dot segments.
///
/// No normalisation that could merge distinct targets is applied: an empty query, parameter order, a trailing slash,
/// `www.` and `index.html` are all preserved.
pub fn key(url: &Url) -> UrlKey {
    let text = url.as_str();
    let text = match text.find('#') {
        Some(at) => &text[..at],
        None => text,
    };
    UrlKey(crate::text::normalise_escapes(text).into_owned())
}

/// Tracking and session parameters.
const NOISE: [&str; 12] = [
    "_ga",
    "dclid",
    "fbclid",
    "gclid",
    "igshid",
    "jsessionid",
    "mc_cid",
    "mc_eid",
    "msclkid",
    "oscsid",
    "phpsessid",
    "yclid",
];

/// Returns the URL by which a crawler identifies a page: its [`key`] without user info, an empty query, session ids,
/// tracking parameters such as `utm_source`, or the parameters in `ignored`.
pub fn canonical(url: &Url, ignored: &[String]) -> String {
    let has_user = !url.username().is_empty() || url.password().is_some();
    if url.query().is_none() && !has_user && !url.path().contains(';') {
        return key(url).into_string();
    }
    let mut plain = url.clone();
    let _ = (plain.set_username(""), plain.set_password(None));
    if let Some(session) = url.path().to_ascii_lowercase().find(";jsessionid=") {
        plain.set_path(&url.path()[..session]);
    }
    let is_retained = |pair: &&str| {
        let name = pair.split('=').next().unwrap_or_default();
        let name = name.to_ascii_lowercase();
        let is_noise = name.starts_with("utm_") || NOISE.contains(&name.as_str());
        !pair.is_empty()
            && !is_noise
            && !ignored
                .iter()
                .any(|parameter| parameter.eq_ignore_ascii_case(&name))
    };
    let pairs = url.query().unwrap_or_default().split('&');
    let query = pairs.filter(is_retained).collect::<Vec<_>>().join("&");
    plain.set_query(Some(query.as_str()).filter(|query| !query.is_empty()));
    key(&plain).into_string()
}

/// Returns the path and query of a URL, as used in a request line and by [`Robots::allows`](crate::Robots::allows).
pub fn path_and_query(url: &Url) -> &str {
    &url[url::Position::BeforePath..url::Position::AfterQuery]
}

#[cfg(test)]
mod tests {
    use super::*;

    const LIMIT: usize = 8192;

    #[track_caller]
    fn check(reference: &str, expected: Result<(&str, Option<&str>), Result<Scheme, UrlProblem>>) {
        let base = Url::parse("https://example.com/a/b?q#f").unwrap();
        let found = match resolve(reference, &base, LIMIT) {
            Ok(Target::Web(web)) => Ok((web.url.to_string(), web.fragment)),
            Ok(Target::Other(scheme)) => Err(Ok(scheme)),
            Err(problem) => Err(Err(problem)),
        };
        let expected = expected.map(|(url, f)| (url.to_owned(), f.map(str::to_owned)));
        assert_eq!(found, expected, "{reference:?}");
    }

    #[test]
    fn references_resolve() {
        check("c", Ok(("https://example.com/a/c", None)));
        check(" c\n", Ok(("https://example.com/a/c", None)));
        check("../../x", Ok(("https://example.com/x", None)));
        check("//other/y", Ok(("https://other/y", None)));
        check("?z", Ok(("https://example.com/a/b?z", None)));
        check("#g", Ok(("https://example.com/a/b?q", Some("g"))));
        check("#", Ok(("https://example.com/a/b?q", Some(""))));
        check("", Ok(("https://example.com/a/b?q", None)));
        check(
            "HTTP://B\u{fc}cher.example:80/%7e x",
            Ok(("http://xn--bcher-kva.example/%7e%20x", None)),
        );
        check("\\\\h\\p", Ok(("https://h/p", None)));
        check("https:c", Ok(("https://example.com/a/c", None)));
    }

    #[test]
    fn url_key_normalization_is_idempotent() {
        for (path, expected) in [
            ("%7e%2f%41", "~%2FA"),
            ("%%41a", "%%41a"),
            ("%4%31", "%4%31"),
            ("%zz%41", "%zzA"),
            ("%2f%41b", "%2FAb"),
        ] {
            let key = key(&Url::parse(&format!("https://h/{path}")).unwrap());
            assert_eq!(key.as_str(), format!("https://h/{expected}"));
            assert_eq!(super::key(&Url::parse(key.as_str()).unwrap()), key);
        }
    }

    #[test]
    fn non_http_schemes_are_classified_without_error() {
        check("mailto:someone at example", Err(Ok(Scheme::Mailto)));
        check("TEL:+1 (23)", Err(Ok(Scheme::Tel)));
        check("java\nscript:void(0)", Err(Ok(Scheme::Javascript)));
        check(
            &format!("data:,{}", "x".repeat(1 << 20)),
            Err(Ok(Scheme::Data)),
        );
        check("about:blank", Err(Ok(Scheme::About)));
        check("ftp://h/p", Err(Ok(Scheme::Ftp)));
        check("file:///etc", Err(Ok(Scheme::File)));
        check("wss://h/p", Err(Ok(Scheme::Websocket)));
        check("whatsapp://send", Err(Ok(Scheme::Other)));
        check("magnet:?xt=1", Err(Ok(Scheme::Other)));
        assert!(!Scheme::Ftp.is_checkable() && Scheme::Http.is_checkable());
    }

    #[test]
    fn invalid_urls_report_the_specific_problem() {
        let base = Url::parse("about:blank").unwrap();
        assert_eq!(
            resolve("x", &base, LIMIT),
            Err(UrlProblem::RelativeWithoutBase)
        );
        assert_eq!(parse("x", LIMIT), Err(UrlProblem::RelativeWithoutBase));
        assert_eq!(parse(" ", LIMIT), Err(UrlProblem::Empty));
        check("http://", Err(Err(UrlProblem::EmptyHost)));
        check("http://a b/", Err(Err(UrlProblem::InvalidDomain)));
        check("http://h:99999/", Err(Err(UrlProblem::InvalidPort)));
        check("http://1.2.3.256/", Err(Err(UrlProblem::InvalidIpv4)));
        check("http://[::g]/", Err(Err(UrlProblem::InvalidIpv6)));
        check("http://xn--a/", Err(Err(UrlProblem::InvalidDomain)));
        let long = "x".repeat(LIMIT + 1);
        let problem = UrlProblem::TooLong {
            bytes: LIMIT + 1,
            limit: LIMIT,
        };
        check(&long, Err(Err(problem)));
        assert!(resolve(&long[1..], &Url::parse("http://h/").unwrap(), LIMIT).is_ok());
    }

    #[track_caller]
    fn check_key(url: &str, expected: &str) {
        let key = key(&Url::parse(url).unwrap());
        assert_eq!(key.as_str(), expected);
        let again = super::key(&Url::parse(expected).unwrap());
        assert_eq!(again, key, "the key of a key is itself");
    }

    #[test]
    fn equivalent_urls_normalize_to_the_same_key() {
        check_key(
            "HTTP://Example.COM:80/a/./b/../c#frag",
            "http://example.com/a/c",
        );
        check_key("http://h/%7euser%2f%c3%a9", "http://h/~user%2F%C3%A9");
        check_key("http://h/\u{e9}", "http://h/%C3%A9");
        check_key("http://h/?", "http://h/?");
        check_key("http://h/?b=1&a=%41", "http://h/?b=1&a=A");
        check_key("http://h/100%", "http://h/100%");
        check_key("http://h/%2541", "http://h/%2541");
        check_key("http://\u{fc}.example/", "http://xn--tda.example/");
    }

    #[test]
    fn path_and_query_returns_the_http_request_target() {
        let url = Url::parse("http://u:p@h:8080/a?b#c").unwrap();
        assert_eq!(path_and_query(&url), "/a?b");
        let url = Url::parse("http://h").unwrap();
        assert_eq!(path_and_query(&url), "/");
    }
}
