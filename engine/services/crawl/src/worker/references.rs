//! Recognises session ids and routes in links, and the imports of scripts.

use holdfast_web::{Link, Page, Target};
use std::collections::BTreeSet;
use url::Url;

/// The maximum length of a route in a fragment.
const MAX_ROUTE_BYTES: usize = 1024;

/// Parameters that hold a session id on some sites, and identify content on others.
const SESSION_PARAMETERS: [&str; 7] = [
    "s",
    "sid",
    "sessid",
    "session",
    "sessionid",
    "session_id",
    "zenid",
];
const MIN_SESSION_BYTES: usize = 16;

/// Returns the parameters that carry a session id in the links of a page that sets a cookie: all links agree on one
/// long value, whereas the ids of content would differ.
pub fn session_parameters(page: &Page) -> Vec<String> {
    let urls = page
        .links
        .iter()
        .filter_map(|link| link.target.as_ref().ok()?.url());
    let pairs = Vec::from_iter(
        urls.flat_map(|url| url.query_pairs())
            .filter(|(_, value)| value.len() >= MIN_SESSION_BYTES),
    );
    let is_session = |name: &&str| {
        let values = pairs
            .iter()
            .filter(|(key, _)| key.eq_ignore_ascii_case(name));
        let values = Vec::from_iter(values.map(|(_, value)| value));
        let is_token = |value: &str| {
            value.bytes().all(|byte| byte.is_ascii_alphanumeric())
                && value.contains(|letter: char| letter.is_ascii_digit())
        };
        values.len() > 1 && BTreeSet::from_iter(&values).len() == 1 && is_token(values[0])
    };
    SESSION_PARAMETERS
        .into_iter()
        .filter(is_session)
        .map(str::to_owned)
        .collect()
}

/// Returns the URLs that a JavaScript module imports by a string literal. Bare names need an import map, and are
/// skipped.
pub fn imports(script: &str) -> impl Iterator<Item = &str> {
    let keywords = script
        .match_indices("import")
        .chain(script.match_indices("from"));
    keywords.filter_map(|(at, keyword)| {
        if script[..at].ends_with(|letter: char| letter.is_alphanumeric() || "_$.".contains(letter))
        {
            return None;
        }
        let rest = script[at + keyword.len()..].trim_start();
        let rest = rest
            .strip_prefix('(')
            .filter(|_| keyword == "import")
            .unwrap_or(rest)
            .trim_start();
        let rest = rest.strip_prefix(['"', '\'', '`'])?;
        let (specifier, end) = rest.split_at(
            rest.find(|letter: char| letter.is_whitespace() || "\"'`{".contains(letter))?,
        );
        let is_url = ["./", "../", "/", "http://", "https://"]
            .iter()
            .any(|start| specifier.starts_with(start));
        let is_whole = end
            .strip_prefix(['"', '\'', '`'])
            .is_some_and(|after| !after.trim_start().starts_with('+'));
        (is_url && is_whole).then_some(specifier)
    })
}

fn url_and_fragment(link: &Link) -> Option<(&Url, &str)> {
    match &link.target {
        Ok(Target::Web(target)) => Some((&target.url, target.fragment.as_deref()?)),
        _ => None,
    }
}

/// Finds the links to other views of a single-page application, such as `#/guide`.
pub(super) struct Routes {
    /// Whether `?id=` in a route names a heading, as in docsify.
    has_heading_ids: bool,
}

impl Routes {
    pub fn of(page: &Page) -> Routes {
        let mut ids = page
            .links
            .iter()
            .filter_map(|link| Some(url_and_fragment(link)?.1.split_once("?id=")?.1));
        Routes {
            has_heading_ids: ids.any(|id| page.fragments.contains(id)),
        }
    }

    /// Returns the URL and the route of such a link.
    pub fn find<'a>(&self, link: &'a Link) -> Option<(&'a Url, &'a str)> {
        let (url, fragment) = url_and_fragment(link)?;
        let heading = fragment.split_once("?id=").filter(|_| self.has_heading_ids);
        let route = heading.map_or(fragment, |(route, _)| route);
        let is_route = route.starts_with(['/', '!']) && !route.trim_matches(['/', '!']).is_empty();
        (is_route && route.len() <= MAX_ROUTE_BYTES).then_some((url, route))
    }
}
