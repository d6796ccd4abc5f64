//! Crawler traps: parts of a site that generate an unbounded number of URLs.
//!
//! Some are detectable from a single URL ([`by_shape`]): repeating segments, as caused by a relative link with a
//! missing slash, or implausibly many segments or parameters. Calendars, which always link to the next month, are
//! detectable only by counting: [`without_dates`] gives the key under which to count URLs, and the crawler keeps the
//! counts. Other traps (session ids in URLs, a script with endless query variations) are left to the crawler's limits
//! on targets.
//!
//! The rule for consecutive repeated segments, and its threshold, follow `PathologicalPathDecideRule` in the Internet
//! Archive's Heritrix.

use std::ops::RangeInclusive;
use thiserror::Error;
use url::{Position, Url};

/// The maximum number of path segments before a URL is considered a trap.
pub const MAX_SEGMENTS: usize = 40;
/// The maximum number of consecutive occurrences of a sequence of segments.
pub const MAX_RUN: usize = 2;
/// The maximum number of occurrences of one segment anywhere in a path.
pub const MAX_SAME: usize = 3;
/// The maximum number of query parameters before a URL is considered a trap.
pub const MAX_PARAMETERS: usize = 40;
/// The link depth from a start page beyond which dated URLs are counted. Archives are shallow, while calendars are
/// endless.
pub const NEAR: u32 = 10;
/// The maximum number of URLs followed that are deeper than [`NEAR`] and differ only in their dates: eight years of
/// months.
pub const MAX_DATES: i64 = 100;

/// The numbers that are recognised as years.
const YEARS: RangeInclusive<u32> = 1900..=2199;
/// The placeholder for a date. Braces cannot occur in a parsed path.
const DATE: &str = "{date}";

/// The reason why a URL is considered part of a trap.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Error)]
pub enum Trap {
    /// More than [`MAX_SEGMENTS`].
    #[error("the path is too deep")]
    DeepPath,
    /// A sequence of segments repeats more than [`MAX_RUN`] times in a row, or one segment occurs more than
    /// [`MAX_SAME`] times.
    #[error("the path has repeating segments")]
    RepeatedSegment,
    /// More than [`MAX_PARAMETERS`].
    #[error("the query has too many parameters")]
    ManyParameters,
    /// More than [`MAX_DATES`] URLs that differ only in their dates.
    #[error("an endless calendar")]
    Calendar,
}

impl Trap {
    /// Returns a machine-readable code.
    pub fn code(self) -> &'static str {
        match self {
            Trap::DeepPath => "trap_deep_path",
            Trap::RepeatedSegment => "trap_repeated_segment",
            Trap::ManyParameters => "trap_many_parameters",
            Trap::Calendar => "trap_calendar",
        }
    }
}

/// Returns the trap that is detectable from the URL alone, if any.
pub fn by_shape(url: &Url) -> Option<Trap> {
    let segments = url.path().split('/').filter(|segment| !segment.is_empty());
    // One segment over the limit is enough to detect the excess, so skip the rest.
    let segments: Vec<&str> = segments.take(MAX_SEGMENTS + 1).collect();
    if segments.len() > MAX_SEGMENTS {
        return Some(Trap::DeepPath);
    }
    if is_repeated(&segments) || has_recurring_segment(&segments) {
        return Some(Trap::RepeatedSegment);
    }
    let parameters = parameters(url.query().unwrap_or_default());
    (parameters.count() > MAX_PARAMETERS).then_some(Trap::ManyParameters)
}

/// Returns the name and value pairs of a query.
fn parameters(query: &str) -> impl Iterator<Item = (&str, &str)> {
    let parts = query.split('&').filter(|part| !part.is_empty());
    parts.map(|part| part.split_once('=').unwrap_or((part, "")))
}

fn is_number(text: &str) -> bool {
    !text.is_empty() && text.bytes().all(|byte| byte.is_ascii_digit())
}

/// Returns whether a sequence of segments repeats consecutively too often. A single repeated number is exempt, because
/// map tiles use paths such as `/0/0/0`.
fn is_repeated(segments: &[&str]) -> bool {
    const TIMES: usize = MAX_RUN + 1;
    for period in 1..=segments.len() / TIMES {
        // The number of consecutive segments that equal the segment one period earlier.
        let mut same = 0;
        for at in period..segments.len() {
            let is_tile = period == 1 && is_number(segments[at]);
            let is_same = segments[at] == segments[at - period] && !is_tile;
            same = if is_same { same + 1 } else { 0 };
            if same >= period * (TIMES - 1) {
                return true;
            }
        }
    }
    false
}

/// Returns whether any non-numeric segment occurs too often in the path.
fn has_recurring_segment(segments: &[&str]) -> bool {
    segments.iter().any(|segment| {
        let same = segments.iter().filter(|other| *other == segment);
        !is_number(segment) && same.count() > MAX_SAME
    })
}

/// Returns the URL's authority, path and query with each date replaced by `{date}`, or `None` if it has no date.
///
/// A date is a year and a month, with an optional day and time, separated by `-`, `_`, `.` or `/`; eight digits; or the
/// numeric value of a parameter such as `month`.
pub fn without_dates(url: &Url) -> Option<String> {
    let mut text = url[Position::BeforeHost..Position::BeforePath].to_owned();
    let mut has_date = copy_without_dates(url.path(), &mut text);
    let mut separator = '?';
    for (name, value) in parameters(url.query().unwrap_or_default()) {
        text.push(separator);
        separator = '&';
        has_date |= copy_without_dates(name, &mut text);
        text.push('=');
        if is_date_name(name) && is_number(value) {
            has_date = true;
            text.push_str(DATE);
        } else {
            has_date |= copy_without_dates(value, &mut text);
        }
    }
    has_date.then_some(text)
}

/// Returns the latest year in the path and query of a URL that has a date.
pub fn latest_year(url: &Url) -> Option<u32> {
    let numbers = url[Position::BeforePath..Position::AfterQuery]
        .split(|letter: char| !letter.is_ascii_digit());
    let years = numbers
        .filter(|number| matches!(number.len(), 4 | 8))
        .filter_map(|number| digits(number.as_bytes(), 4));
    years.filter(|year| YEARS.contains(year)).max()
}

/// Appends `from` to `to` with its dates replaced. Returns whether there were any.
fn copy_without_dates(from: &str, to: &mut String) -> bool {
    let bytes = from.as_bytes();
    let mut at = 0;
    let mut copied = 0;
    while at < bytes.len() {
        let is_begin = at == 0 || !bytes[at - 1].is_ascii_alphanumeric();
        // Digits are ASCII, so both slices fall on character boundaries.
        match date(&bytes[at..]).filter(|_| is_begin) {
            Some(length) => {
                to.push_str(&from[copied..at]);
                to.push_str(DATE);
                at += length;
                copied = at;
            }
            None => at += 1,
        }
    }
    to.push_str(&from[copied..]);
    copied > 0
}

/// Returns the length of the date at the start of `text`.
fn date(text: &[u8]) -> Option<usize> {
    let year = digits(text, 4)?;
    if !YEARS.contains(&year) {
        return None;
    }
    let separator = *text.get(4)?;
    let end = match separator {
        b'-' | b'_' | b'.' | b'/' => {
            let month = 5 + part(&text[5..], 1..=12)?;
            let day = text.get(month).filter(|byte| **byte == separator);
            let day = day.and_then(|_| part(&text[month + 1..], 1..=31));
            day.map_or(month, |length| month + 1 + length)
        }
        _ => {
            let is_date = (1..=12).contains(&digits(&text[4..], 2)?)
                && (1..=31).contains(&digits(&text[6..], 2)?);
            if !is_date {
                return None;
            }
            8
        }
    };
    match text.get(end) {
        // A time, which extends to the end of the segment or parameter.
        Some(b'T' | b't') if text.get(end + 1).is_some_and(u8::is_ascii_digit) => {
            let rest = text[end..].iter().position(|byte| *byte == b'/');
            Some(rest.map_or(text.len(), |length| end + length))
        }
        Some(byte) if byte.is_ascii_alphanumeric() => None,
        _ => Some(end),
    }
}

/// Returns the length of the one- or two-digit number at the start of `text`, if it is in `range`.
fn part(text: &[u8], range: RangeInclusive<u32>) -> Option<usize> {
    let length = text.iter().take_while(|byte| byte.is_ascii_digit()).count();
    let is_part = (1..=2).contains(&length) && range.contains(&digits(text, length)?);
    is_part.then_some(length)
}

/// Parses the first `count` bytes as a decimal number.
fn digits(text: &[u8], count: usize) -> Option<u32> {
    text.get(..count)?.iter().try_fold(0, |number, byte| {
        byte.is_ascii_digit()
            .then(|| number * 10 + u32::from(byte - b'0'))
    })
}

/// Returns whether `name` is a calendar parameter, whose numeric value is part of a date.
fn is_date_name(name: &str) -> bool {
    ["year", "month", "day", "week", "date", "yr", "mon"]
        .iter()
        .any(|known| known.eq_ignore_ascii_case(name))
}

#[cfg(test)]
mod tests {
    use super::*;
    use proptest::prelude::*;

    fn url(path: &str) -> Url {
        Url::parse("https://h").unwrap().join(path).unwrap()
    }

    #[track_caller]
    fn check_shape(path: &str, expected: Option<Trap>) {
        assert_eq!(by_shape(&url(path)), expected, "{path}");
    }

    #[test]
    fn repeated_path_segments_are_detected_as_traps() {
        check_shape("/a/b/c", None);
        check_shape("/x1/y2/z3/w4", None);
        check_shape("/a/a/b", None);
        check_shape("/a/a/a", Some(Trap::RepeatedSegment));
        check_shape("/a//a/a/", Some(Trap::RepeatedSegment));
        check_shape("/x/y/x/y/x?a=1&b=2", None);
        check_shape("/x/y/x/y/x/y", Some(Trap::RepeatedSegment));
        check_shape("/x/a/b/a/b/a/b/y", Some(Trap::RepeatedSegment));
        check_shape("/a/b/a/b/c/a/b", None);
        check_shape("/de/a/de/b/de/c", None);
        check_shape("/de/a/de/b/de/c/de", Some(Trap::RepeatedSegment));
        check_shape("/tiles/0/0/0/0", None);
        check_shape("/1/2/1/2/1/2", Some(Trap::RepeatedSegment));
    }

    #[test]
    fn depth_and_parameters_have_bounds() {
        let deep = |count: usize| (0..count).map(|n| format!("/d{n}")).collect::<String>();
        check_shape(&deep(MAX_SEGMENTS), None);
        check_shape(&deep(MAX_SEGMENTS + 1), Some(Trap::DeepPath));
        check_shape(&"/a".repeat(1_000), Some(Trap::DeepPath));
        let with_parameters = |count: usize| format!("/?{}", "a=1&".repeat(count));
        check_shape(&with_parameters(MAX_PARAMETERS), None);
        check_shape(
            &with_parameters(MAX_PARAMETERS + 1),
            Some(Trap::ManyParameters),
        );
    }

    #[test]
    fn dates_in_urls_are_normalized_to_a_template() {
        let check = |path: &str, expected: Option<&str>| {
            assert_eq!(without_dates(&url(path)).as_deref(), expected, "{path}");
        };
        for date in [
            "2026-11",
            "2026-11-25",
            "2026-1-5",
            "20261125",
            "2026_11",
            "2026.11.25",
            "2026-11-25T10:00",
            "2026/11/25",
            "2026/1",
        ] {
            check(&format!("/cal/{date}"), Some("h/cal/{date}"));
            check(&format!("/cal/{date}/x"), Some("h/cal/{date}/x"));
            check(
                &format!("/cal?day={date}&a=1"),
                Some("h/cal?day={date}&a=1"),
            );
            check(&format!("/log-{date}"), Some("h/log-{date}"));
        }
        check("/2026-11-25.html", Some("h/{date}.html"));
        check("/2026/11/2026-11-25/", Some("h/{date}/{date}/"));
        check("/2026/11/post-7", Some("h/{date}/post-7"));
        check("/c?year=2026&month=1", Some("h/c?year={date}&month={date}"));
        check("/c?Week=5&q=1", Some("h/c?Week={date}&q=1"));
        for other in [
            "2026",
            "2026-13",
            "2026-0",
            "2026-111",
            "20261399",
            "20261140",
            "202611",
            "0026-11",
            "2026-11x",
            "12345678",
            "12026-11",
            "p1234-56",
            "p2026-11",
            "page/2026",
            "2026/1234",
            "\u{e9}\u{e9}-11",
        ] {
            check(&format!("/{other}"), None);
            check(&format!("/c?day={other}x"), None);
        }
        check("/c?month=may&day=", None);
        check("https://h:2026/11", None);
    }

    #[test]
    fn calendar_urls_share_one_template_and_blog_posts_do_not() {
        let families = |path: &dyn Fn(u32) -> String| {
            let all = (0..100).map(|n| without_dates(&url(&path(n))).expect("a date"));
            all.collect::<std::collections::BTreeSet<_>>().len()
        };
        let month = |n: u32| n % 12 + 1;
        let year = |n: u32| 2026 + n / 12;
        assert_eq!(families(&|n| format!("/{}/{:02}", year(n), month(n))), 1);
        assert_eq!(families(&|n| format!("/{}/{}/1/", year(n), month(n))), 1);
        assert_eq!(
            families(&|n| format!("/c?m={}-{:02}", year(n), month(n))),
            1
        );
        let blog = |n| format!("/{}/{:02}/post-{n}", year(n), month(n));
        assert_eq!(families(&blog), 100);
    }

    proptest! {
        #[test]
        fn date_normalization_does_not_panic_and_removes_all_path_dates(
            path in "(/|[0-9]{1,4}|20[0-9]{2}[-/._][01][0-9]|[-_.aT]|\u{e9}){0,40}",
            query in "([&=]|month|[0-9]{1,8}|2026-[01][0-9]|[-.aT]){0,40}",
        ) {
            let url = Url::parse(&format!("http://h/{path}?{query}")).unwrap();
            by_shape(&url);
            if let Some(family) = without_dates(&url) {
                prop_assert!(family.contains(DATE));
                let path = family.split('?').next().unwrap_or_default();
                let mut again = String::new();
                prop_assert!(!copy_without_dates(path, &mut again), "a date is left in {path}");
                prop_assert_eq!(again, path);
            }
        }
    }
}
