//! A cookie jar (RFC 6265).

use holdfast_host::UnixTime;
use http::{HeaderMap, header};
use jiff::civil::{Date, DateTime, Time};
use std::time::Duration;
use url::{Host, Url};

/// Maximum number of cookies in a jar. When it is full, the oldest is evicted.
pub const MAX_COOKIES: usize = 64;
/// Maximum combined size of a cookie's name and value. Larger cookies are ignored (RFC 6265bis, section 5.6).
pub const MAX_COOKIE_BYTES: usize = 4096;
/// Maximum size of an attribute value. Larger attributes are ignored, but the cookie is kept (RFC 6265bis, section
/// 5.6).
const MAX_ATTRIBUTE_BYTES: usize = 1024;
/// Maximum number of `Set-Cookie` fields read from one response.
const MAX_FIELDS: usize = 64;
/// Maximum lifetime of a cookie: 400 days (RFC 6265bis, section 5.5).
const MAX_AGE: Duration = Duration::from_secs(400 * 86_400);

/// A stored cookie.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Cookie {
    /// The name, which may be empty.
    pub name: String,
    /// The value.
    pub value: String,
    /// The host or parent domain that the cookie is sent to.
    pub domain: String,
    /// Whether the cookie is sent only to `domain` and not to its subdomains.
    pub is_host_only: bool,
    /// The path prefix that the cookie applies to.
    pub path: String,
    /// Whether the cookie is sent only over TLS.
    pub is_secure: bool,
    /// The wall-clock expiry time, or `None` if the cookie lasts as long as the jar.
    pub expires: Option<UnixTime>,
    /// The creation sequence number.
    created: u64,
}

/// A cookie store for one redirect chain or one site.
///
/// Unlike a browser, it has no public suffix list and only rejects a `Domain` without a dot. A cookie can therefore be
/// set for all of `co.uk`, and is then sent to the other matching hosts in the same chain.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct CookieJar {
    cookies: Vec<Cookie>,
    created: u64,
}

impl CookieJar {
    /// Creates an empty jar.
    pub fn new() -> Self {
        Self::default()
    }

    /// Returns the stored cookies, oldest first.
    pub fn cookies(&self) -> &[Cookie] {
        &self.cookies
    }

    /// Stores the cookies set by a response for `url`. As the standard requires, ignores cookies that are malformed or
    /// that the server may not set.
    pub fn store(&mut self, url: &Url, headers: &HeaderMap, now: UnixTime) {
        for value in headers
            .get_all(header::SET_COOKIE)
            .into_iter()
            .take(MAX_FIELDS)
        {
            if let Ok(text) = std::str::from_utf8(value.as_bytes()) {
                self.store_one(url, text, now);
            }
        }
    }

    /// Stores one `Set-Cookie` field (RFC 6265, sections 5.2 and 5.3).
    pub fn store_one(&mut self, url: &Url, field: &str, now: UnixTime) {
        let Some(SetCookie { cookie, is_expired }) = parse(url, field, now) else {
            return;
        };
        let is_same = |old: &Cookie| {
            old.name == cookie.name && old.domain == cookie.domain && old.path == cookie.path
        };
        let old = self.cookies.iter().position(is_same);
        if is_expired {
            if let Some(at) = old {
                self.cookies.remove(at);
            }
            return;
        }
        match old {
            // A replaced cookie keeps its creation order and therefore its position.
            Some(at) => {
                let created = self.cookies[at].created;
                self.cookies[at] = Cookie { created, ..cookie };
            }
            None => {
                if self.cookies.len() == MAX_COOKIES {
                    self.cookies.remove(0);
                }
                let created = self.created;
                self.created += 1;
                self.cookies.push(Cookie { created, ..cookie });
            }
        }
    }

    /// Returns the `Cookie` header for a request to `url`, or `None` if no cookie matches (RFC 6265, section 5.4).
    pub fn header(&self, url: &Url, now: UnixTime) -> Option<String> {
        let host = url.host_str()?;
        let mut sent: Vec<&Cookie> = self
            .cookies
            .iter()
            .filter(|cookie| {
                let is_host = if cookie.is_host_only {
                    cookie.domain == host
                } else {
                    is_within(url, &cookie.domain)
                };
                is_host
                    && path_matches(url.path(), &cookie.path)
                    && (!cookie.is_secure || url.scheme() == "https")
                    && cookie.expires.is_none_or(|end| end > now)
            })
            .collect();
        // Longer paths first, then older cookies.
        sent.sort_by_key(|cookie| (std::cmp::Reverse(cookie.path.len()), cookie.created));
        let pairs: Vec<String> = sent
            .iter()
            .map(|cookie| {
                if cookie.name.is_empty() {
                    cookie.value.clone()
                } else {
                    format!("{}={}", cookie.name, cookie.value)
                }
            })
            .collect();
        (!pairs.is_empty()).then(|| pairs.join("; "))
    }
}

/// A `Set-Cookie` field.
struct SetCookie {
    cookie: Cookie,
    /// An expired cookie only deletes an earlier one.
    is_expired: bool,
}

fn parse(url: &Url, field: &str, now: UnixTime) -> Option<SetCookie> {
    let is_control = |c: char| c.is_ascii_control() && c != '\t';
    if field.contains(is_control) {
        return None;
    }
    let mut parts = field.split(';');
    let pair = parts.next()?;
    let (name, value) = pair.split_once('=').unwrap_or(("", pair));
    let name = trim(name);
    let value = trim(value);
    if name.is_empty() && value.is_empty() || name.len() + value.len() > MAX_COOKIE_BYTES {
        return None;
    }
    let host = url.host_str()?;
    let mut cookie = Cookie {
        name: name.to_owned(),
        value: value.to_owned(),
        domain: host.to_owned(),
        is_host_only: true,
        path: default_path(url.path()).to_owned(),
        is_secure: false,
        expires: None,
        created: 0,
    };
    let mut expires = None;
    let mut max_age = None;
    let mut has_path = false;
    for attribute in parts {
        let (key, value) = attribute.split_once('=').unwrap_or((attribute, ""));
        let key = trim(key);
        let value = trim(value);
        if value.len() > MAX_ATTRIBUTE_BYTES {
            continue;
        }
        // If an attribute is repeated, the last one wins.
        match key.to_ascii_lowercase().as_str() {
            "expires" => expires = cookie_date(value).or(expires),
            "max-age" => max_age = seconds(value).or(max_age),
            "domain" => {
                let domain = value.strip_prefix('.').unwrap_or(value);
                if domain.is_empty() {
                    cookie.domain = host.to_owned();
                    cookie.is_host_only = true;
                } else {
                    cookie.domain = domain.to_ascii_lowercase();
                    cookie.is_host_only = false;
                }
            }
            "path" => {
                has_path = value.starts_with('/');
                let path = if has_path {
                    value
                } else {
                    default_path(url.path())
                };
                cookie.path = path.to_owned();
            }
            "secure" => cookie.is_secure = true,
            _ => {}
        }
    }
    if !cookie.is_host_only {
        if !is_within(url, &cookie.domain) {
            return None;
        }
        if !cookie.domain.contains('.') {
            if cookie.domain != host {
                return None;
            }
            cookie.is_host_only = true;
        }
    }
    // RFC 6265bis: a `Secure` cookie must be set over TLS, and cookies with a name prefix must meet that prefix's
    // requirements.
    let is_https = url.scheme() == "https";
    let lower = cookie.name.to_ascii_lowercase();
    let is_broken_promise = (cookie.is_secure && !is_https)
        || (lower.starts_with("__secure-") && !cookie.is_secure)
        || (lower.starts_with("__host-")
            && !(cookie.is_secure && cookie.is_host_only && has_path && cookie.path == "/"));
    if is_broken_promise {
        return None;
    }
    let latest = add(now, MAX_AGE);
    cookie.expires = match max_age {
        Some(age) => Some(add(now, age)),
        None => expires,
    }
    .map(|end: UnixTime| end.min(latest));
    let is_expired = cookie.expires.is_some_and(|end| end <= now);
    Some(SetCookie { cookie, is_expired })
}

fn trim(text: &str) -> &str {
    text.trim_matches([' ', '\t'])
}

fn add(time: UnixTime, duration: Duration) -> UnixTime {
    let nanos = u64::try_from(duration.as_nanos()).unwrap_or(u64::MAX);
    UnixTime::from_nanos(time.as_nanos().saturating_add(nanos))
}

/// Parses a `Max-Age`. Zero or a negative value means immediate expiry.
fn seconds(text: &str) -> Option<Duration> {
    let digits = text.strip_prefix('-').unwrap_or(text);
    if digits.is_empty() || !digits.bytes().all(|b| b.is_ascii_digit()) {
        return None;
    }
    if digits.len() < text.len() {
        return Some(Duration::ZERO);
    }
    // On overflow, use the maximum lifetime.
    Some(digits.parse().map_or(MAX_AGE, Duration::from_secs))
}

/// Returns whether the host is the domain or one of its subdomains (RFC 6265, section 5.1.3). IP addresses must match
/// exactly.
fn is_within(url: &Url, domain: &str) -> bool {
    match url.host() {
        Some(Host::Domain(host)) => host
            .strip_suffix(domain)
            .is_some_and(|rest| rest.is_empty() || rest.ends_with('.')),
        _ => url.host_str() == Some(domain),
    }
}

/// Returns the default cookie path (RFC 6265, section 5.1.4).
fn default_path(path: &str) -> &str {
    match path.rfind('/') {
        None | Some(0) => "/",
        Some(end) => &path[..end],
    }
}

fn path_matches(path: &str, cookie_path: &str) -> bool {
    path.strip_prefix(cookie_path)
        .is_some_and(|rest| rest.is_empty() || cookie_path.ends_with('/') || rest.starts_with('/'))
}

/// Parses a cookie date in any of the formats that servers use (RFC 6265, section 5.1.1).
fn cookie_date(text: &str) -> Option<UnixTime> {
    let is_delimiter =
        |c: char| !(c.is_ascii_alphanumeric() || c == ':' || !c.is_ascii()) || c == '\x7f';
    let mut time = None;
    let mut day = None;
    let mut month = None;
    let mut year = None;
    for token in text.split(is_delimiter).filter(|token| !token.is_empty()) {
        if time.is_none()
            && let Some(found) = time_of_day(token)
        {
            time = Some(found);
        } else if day.is_none()
            && let Some(found) = leading_number(token, 1, 2)
        {
            day = Some(found);
        } else if month.is_none()
            && let Some(found) = month_number(token)
        {
            month = Some(found);
        } else if year.is_none()
            && let Some(found) = leading_number(token, 2, 4)
        {
            year = Some(found);
        }
    }
    let year = match year? {
        year @ 70..=99 => year + 1900,
        year @ 0..=69 => year + 2000,
        year => year,
    };
    if year < 1601 {
        return None;
    }

    let (hour, minute, second) = time?;
    let date = Date::new(year, month?, day? as i8).ok()?;
    let at = date.to_datetime(Time::new(hour as i8, minute as i8, second as i8, 0).ok()?);
    let nanos = at
        .duration_since(DateTime::constant(1970, 1, 1, 0, 0, 0, 0))
        .as_nanos();
    Some(UnixTime::from_nanos(nanos.clamp(0, u64::MAX.into()) as u64))
}

/// Parses the number at the start of a token. It must have `min` to `max` digits.
fn leading_number(token: &str, min: usize, max: usize) -> Option<i16> {
    let digits = token.bytes().take_while(u8::is_ascii_digit).count();
    if !(min..=max).contains(&digits) {
        return None;
    }
    token[..digits].parse().ok()
}

fn time_of_day(token: &str) -> Option<(i16, i16, i16)> {
    let mut fields = token.splitn(3, ':');
    let hour = fields.next()?;
    let minute = fields.next()?;
    // Only the last field may have trailing non-digits.
    let exact = |field: &str| {
        let is_number = (1..=2).contains(&field.len()) && field.bytes().all(|b| b.is_ascii_digit());
        if is_number { field.parse().ok() } else { None }
    };
    Some((
        exact(hour)?,
        exact(minute)?,
        leading_number(fields.next()?, 1, 2)?,
    ))
}

fn month_number(token: &str) -> Option<i8> {
    const MONTHS: [&str; 12] = [
        "jan", "feb", "mar", "apr", "may", "jun", "jul", "aug", "sep", "oct", "nov", "dec",
    ];
    let start = token.get(..3)?.to_ascii_lowercase();
    MONTHS
        .iter()
        .position(|month| *month == start)
        .map(|n| n as i8 + 1)
}

#[cfg(test)]
mod tests {
    use super::*;
    use proptest::prelude::*;

    const NOW: UnixTime = UnixTime::from_nanos(1_700_000_000_000_000_000);

    fn url(text: &str) -> Url {
        Url::parse(text).expect("a URL")
    }

    /// What is sent to `to` after `from` set `fields`.
    #[track_caller]
    fn check(from: &str, fields: &[&str], to: &str, expected: Option<&str>) {
        let mut jar = CookieJar::new();
        for field in fields {
            jar.store_one(&url(from), field, NOW);
        }
        assert_eq!(jar.header(&url(to), NOW).as_deref(), expected, "{jar:?}");
    }

    #[test]
    fn cookies_are_scoped_by_host_and_domain() {
        let a = "http://www.a.test/";
        check(a, &["k=v"], a, Some("k=v"));
        check(a, &["k=v"], "http://www.a.test:8080/", Some("k=v"));
        check(a, &["k=v"], "http://sub.www.a.test/", None);
        check(
            a,
            &["k=v; Domain=.A.test"],
            "http://other.a.test/",
            Some("k=v"),
        );
        check(a, &["k=v; Domain=a.test"], "http://nota.test/", None);
        check(a, &["k=v; Domain=b.test"], "http://b.test/", None);
        check(
            a,
            &["k=v; Domain=other.a.test"],
            "http://other.a.test/",
            None,
        );
        check(a, &["k=v; Domain=test"], "http://b.test/", None);
        check(
            a,
            &["k=v; Domain=b.test; Domain=a.test"],
            "http://a.test/",
            Some("k=v"),
        );
        check(
            "http://localhost/",
            &["k=v; Domain=localhost"],
            "http://localhost/",
            Some("k=v"),
        );
        check(
            "http://1.2.3.4/",
            &["k=v; Domain=3.4"],
            "http://1.2.3.4/",
            None,
        );
        check(
            "http://1.2.3.4/",
            &["k=v; Domain=1.2.3.4"],
            "http://1.2.3.4/",
            Some("k=v"),
        );
        check("http://[::1]/", &["k=v"], "http://[::1]/", Some("k=v"));
    }

    #[test]
    fn cookies_are_scoped_and_ordered_by_path() {
        let a = "http://a.test/dir/page";
        check(a, &["k=v"], "http://a.test/dir/other", Some("k=v"));
        check(a, &["k=v"], "http://a.test/", None);
        check(a, &["k=v"], "http://a.test/directory", None);
        check(a, &["k=v; Path=/"], "http://a.test/", Some("k=v"));
        check(a, &["k=v; path=none"], "http://a.test/dir", Some("k=v"));
        check(a, &["k=v; Path=/x"], "http://a.test/x", Some("k=v"));
        let fields = [
            "a=1; Path=/",
            "b=2; Path=/dir",
            "c=3; Path=/",
            "a=4; Path=/",
        ];
        check(a, &fields, a, Some("b=2; a=4; c=3"));
    }

    #[test]
    fn name_value_pairs_are_parsed_and_size_limited() {
        let a = "http://a.test/";
        check(a, &["  k \t=  v w  ; x"], a, Some("k=v w"));
        check(a, &["only"], a, Some("only"));
        check(a, &["=only"], a, Some("only"));
        check(a, &["k="], a, Some("k="));
        check(a, &["=", "", ";", "k=\x01"], a, None);
        check(
            a,
            &[&format!("k={}", "v".repeat(4_095))],
            a,
            Some(&format!("k={}", "v".repeat(4_095))),
        );
        check(a, &[&format!("k={}", "v".repeat(4_096))], a, None);
    }

    #[test]
    fn secure_attribute_and_name_prefixes_are_enforced() {
        let plain = "http://a.test/";
        let tls = "https://a.test/";
        check(tls, &["k=v; Secure"], tls, Some("k=v"));
        check(tls, &["k=v; Secure"], plain, None);
        check(plain, &["k=v; Secure"], tls, None);
        check(tls, &["__Secure-k=v"], tls, None);
        check(
            tls,
            &["__Host-k=v; Secure; Path=/"],
            tls,
            Some("__Host-k=v"),
        );
        check(tls, &["__Host-k=v; Secure"], tls, None);
        check(
            tls,
            &["__Host-k=v; Secure; Path=/; Domain=a.test"],
            tls,
            None,
        );
    }

    #[test]
    fn cookies_expire_by_max_age_and_expires() {
        let a = "http://a.test/";
        check(a, &["k=v; Max-Age=1"], a, Some("k=v"));
        check(a, &["k=v", "k=w; Max-Age=0"], a, None);
        check(a, &["k=v", "k=w; Max-Age=-5"], a, None);
        check(a, &["k=v", "k=w; Max-Age=x"], a, Some("k=w"));
        check(a, &["k=v; Max-Age=99999999999999999999"], a, Some("k=v"));
        check(
            a,
            &["k=v", "k=w; Expires=Thu, 01 Jan 1970 00:00:00 GMT"],
            a,
            None,
        );
        check(
            a,
            &["k=v; Max-Age=9; Expires=Thu, 01 Jan 1970 00:00:00 GMT"],
            a,
            Some("k=v"),
        );
        let mut jar = CookieJar::new();
        jar.store_one(&url(a), "k=v; Max-Age=10", NOW);
        assert_eq!(
            jar.header(&url(a), add(NOW, Duration::from_secs(9)))
                .as_deref(),
            Some("k=v")
        );
        assert_eq!(jar.header(&url(a), add(NOW, Duration::from_secs(10))), None);
    }

    #[test]
    fn cookie_date_formats_are_parsed() {
        let at = |text: &str| cookie_date(text).map(|time| time.as_nanos() / 1_000_000_000);
        for text in [
            "Sun, 06 Nov 1994 08:49:37 GMT",
            "Sunday, 06-Nov-94 08:49:37 GMT",
            "Sun Nov  6 08:49:37 1994",
            "06 november 1994 8:49:37x",
        ] {
            assert_eq!(at(text), Some(784_111_777), "{text}");
        }
        assert_eq!(at("29 Feb 2000 00:00:00"), Some(951_782_400));
        assert_eq!(at("31 Dec 69 23:59:59"), Some(3_155_759_999));
        assert_eq!(at("1 Jan 1650 00:00:00"), Some(0));
        for text in [
            "",
            "29 Feb 2001 00:00:00",
            "1 Jan 1600 00:00:00",
            "1 Jan 2000",
            "1 Jan 2000 24:00:00",
        ] {
            assert_eq!(at(text), None, "{text}");
        }
    }

    #[test]
    fn a_jar_is_bounded() {
        let mut jar = CookieJar::new();
        for n in 0..1_000 {
            jar.store_one(&url("http://a.test/"), &format!("k{n}=v"), NOW);
        }
        assert_eq!(jar.cookies().len(), MAX_COOKIES);
        assert_eq!(jar.cookies()[0].name, "k936");
    }

    proptest! {
        #[test]
        fn arbitrary_set_cookie_headers_do_not_panic(field in "[a-z=;, :0-9\\PC]{0,60}", date in "[A-Za-z0-9: -]{0,40}") {
            let mut jar = CookieJar::new();
            let a = url("https://a.test/x");
            jar.store_one(&a, &field, NOW);
            jar.store_one(&a, &format!("k=v; Expires={date}"), NOW);
            let _ = jar.header(&a, NOW);
        }
    }
}
