//! The schemas of sitemaps.org and of the extensions for languages, images, videos and news, as tables.

use super::{Frequency, date::is_date};
use std::ops::RangeInclusive;

pub(super) const SITEMAP: &str = "http://www.sitemaps.org/schemas/sitemap/0.9";
/// The usual prefixes of the extensions, and their namespaces.
pub(super) const EXTENSIONS: [(&str, &str); 4] = [
    ("xhtml", "http://www.w3.org/1999/xhtml"),
    ("image", "http://www.google.com/schemas/sitemap-image/1.1"),
    ("video", "http://www.google.com/schemas/sitemap-video/1.1"),
    ("news", "http://www.google.com/schemas/sitemap-news/0.9"),
];
pub(super) const URL_CHARS: RangeInclusive<usize> = 12..=2048;
pub(super) const VIDEO_SECONDS: u32 = 28_800;

/// A validator for a text value, and a description of the valid values.
pub(super) type Value = (fn(&str) -> bool, &'static str);

/// The content of an element.
pub(super) enum Content {
    Text(Value),
    /// These elements in this order.
    Sequence(&'static [Element]),
    /// These elements in any order.
    All(&'static [Element]),
}

pub(super) struct Element {
    pub name: &'static str,
    pub times: RangeInclusive<usize>,
    pub content: Content,
    /// The required attributes.
    pub attributes: &'static [(&'static str, Value)],
}

const fn element(name: &'static str, times: RangeInclusive<usize>, content: Content) -> Element {
    Element {
        name,
        times,
        content,
        attributes: &[],
    }
}

const fn required(name: &'static str, value: Value) -> Element {
    element(name, 1..=1, Content::Text(value))
}

const fn maybe(name: &'static str, value: Value) -> Element {
    element(name, 0..=1, Content::Text(value))
}

const fn related(name: &'static str, value: Value) -> Element {
    const RELATION: Value = (|text| matches!(text, "allow" | "deny"), "allow or deny");
    Element {
        attributes: &[("relationship", RELATION)],
        ..maybe(name, value)
    }
}

pub(super) fn is_language(text: &str) -> bool {
    let is_code = (2..=3).contains(&text.len()) && text.bytes().all(|b| b.is_ascii_lowercase());
    is_code || matches!(text, "zh-cn" | "zh-tw")
}

fn is_url(text: &str) -> bool {
    url::Url::parse(text).is_ok_and(|url| matches!(url.scheme(), "http" | "https"))
}

fn is_decimal(text: &str, max: f64) -> bool {
    !text.contains(['e', 'E'])
        && text
            .parse()
            .is_ok_and(|number| (0.0..=max).contains(&number))
}

const TEXT: Value = (|_| true, "a text");
const URL: Value = (is_url, "an absolute URL");
const LOC: Value = (
    |text| is_url(text) && URL_CHARS.contains(&text.chars().count()),
    "an absolute URL of 12 to 2,048 characters",
);
const DATE: Value = (is_date, "a date such as 2026-03-01 or 2026-03-01T12:00:00Z");
const FREQUENCY: Value = (
    |text| Frequency::NAMES.contains(&text),
    "always, hourly, daily, weekly, monthly, yearly or never",
);
const PRIORITY: Value = (|text| is_decimal(text, 1.0), "a number from 0.0 to 1.0");
const YES_NO: Value = (
    |text| text.eq_ignore_ascii_case("yes") || text.eq_ignore_ascii_case("no"),
    "yes or no",
);
const DURATION: Value = (
    |text| {
        text.parse()
            .is_ok_and(|seconds: u32| seconds <= VIDEO_SECONDS)
    },
    "a number of seconds up to 28,800",
);
const COUNTRIES: Value = (
    |text| {
        let is_code = |code: &str| code.len() == 2 && code.bytes().all(|b| b.is_ascii_uppercase());
        text.split_whitespace().all(is_code)
    },
    "country codes such as `DE AT`",
);
const PLATFORMS: Value = (
    |text| {
        text.split_whitespace()
            .all(|platform| matches!(platform, "web" | "mobile" | "tv"))
    },
    "web, mobile or tv",
);

const fn text_up_to<const CHARS: usize>(description: &'static str) -> Value {
    (|text| text.chars().count() <= CHARS, description)
}

const PAGE: &[Element] = &[
    required("loc", LOC),
    maybe("lastmod", DATE),
    maybe("changefreq", FREQUENCY),
    maybe("priority", PRIORITY),
];
const PART: &[Element] = &[required("loc", LOC), maybe("lastmod", DATE)];
const PAGES: &[Element] = &[element("url", 1..=usize::MAX, Content::Sequence(PAGE))];
const PARTS: &[Element] = &[element("sitemap", 1..=usize::MAX, Content::Sequence(PART))];

/// The root elements.
pub(super) const ROOTS: &[Element] = &[
    element("urlset", 1..=1, Content::Sequence(PAGES)),
    element("sitemapindex", 1..=1, Content::Sequence(PARTS)),
];

const IMAGE: &[Element] = &[
    required("loc", URL),
    maybe("caption", TEXT),
    maybe("geo_location", TEXT),
    maybe("title", TEXT),
    maybe("license", URL),
];

const VIDEO: &[Element] = &[
    required("thumbnail_loc", URL),
    required("title", text_up_to::<100>("at most 100 characters")),
    required(
        "description",
        text_up_to::<2048>("at most 2,048 characters"),
    ),
    maybe("content_loc", URL),
    maybe("player_loc", URL),
    maybe("duration", DURATION),
    maybe("expiration_date", DATE),
    maybe(
        "rating",
        (|text| is_decimal(text, 5.0), "a number from 0 to 5"),
    ),
    maybe(
        "view_count",
        (|text| text.parse::<u64>().is_ok(), "a count"),
    ),
    maybe("publication_date", DATE),
    element("tag", 0..=32, Content::Text(TEXT)),
    maybe("category", text_up_to::<256>("at most 256 characters")),
    maybe("family_friendly", YES_NO),
    related("restriction", COUNTRIES),
    maybe("requires_subscription", YES_NO),
    maybe("uploader", TEXT),
    related("platform", PLATFORMS),
    maybe("live", YES_NO),
];

const PUBLICATION: &[Element] = &[
    required("name", TEXT),
    required(
        "language",
        (
            is_language,
            "a language without a region, or zh-cn or zh-tw",
        ),
    ),
];
const ACCESS: Value = (
    |text| matches!(text, "Subscription" | "Registration"),
    "Subscription or Registration",
);
const NEWS: &[Element] = &[
    element("publication", 1..=1, Content::All(PUBLICATION)),
    required("publication_date", DATE),
    required("title", TEXT),
    maybe("access", ACCESS),
    maybe("genres", TEXT),
    maybe("keywords", TEXT),
    maybe("stock_tickers", TEXT),
];

/// The element of each of the [`EXTENSIONS`].
pub(super) const EXTENDING: &[Element] = &[
    Element {
        attributes: &[
            ("rel", (|text| text == "alternate", "alternate")),
            ("hreflang", TEXT),
            ("href", URL),
        ],
        ..element("link", 0..=usize::MAX, Content::Sequence(&[]))
    },
    element("image", 0..=usize::MAX, Content::Sequence(IMAGE)),
    element("video", 0..=usize::MAX, Content::Sequence(VIDEO)),
    element("news", 0..=usize::MAX, Content::All(NEWS)),
];
