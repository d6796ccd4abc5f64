//! Decides whether a crawl is complete enough for its sitemap to replace the published one.

use super::{BYTE_LIMIT, URL_LIMIT, read};
use crate::{Limits, LinkKind, gzip};
use std::collections::BTreeSet;
use url::Url;

/// A sitemap with at least this many URLs is not replaced by a single-page one.
const COLLAPSE_URLS: u64 = 10;
/// An unfinished crawl must list at least this percentage of the published number of URLs.
const UNFINISHED_PERCENT: u64 = 90;

/// The reason why a new sitemap must not replace the published one.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum Incomplete {
    /// A request failed, and published URLs are missing.
    #[error("{failure}, and {missing} published URLs would be lost, such as {example}")]
    Outage {
        /// The first failed request.
        failure: String,
        /// The number of published URLs that are neither listed nor known to be gone.
        missing: usize,
        /// One of them.
        example: String,
    },
    /// The crawl stopped early.
    #[error("the crawl has unfetched URLs, and lists only {listed} of the {published} published")]
    Unfinished {
        /// The number of URLs in the new sitemap.
        listed: u64,
        /// The number in the published one.
        published: u64,
    },
    /// Only one page remains of this many, which suggests a maintenance or login page with status 200.
    #[error(
        "only one page was found, but {0} are published; the site may be showing a maintenance or login page"
    )]
    Collapsed(u64),
}

/// Compares a new sitemap with the published one. Add the published files first, then the new files, then the
/// responses.
#[derive(Clone, Debug, Default)]
pub struct Replacement {
    published: u64,
    /// The published URLs that are neither listed again nor known to be gone.
    missing: BTreeSet<String>,
    failure: Option<String>,
    is_unfinished: bool,
}

/// Returns the pages that a file lists. An index has none.
fn pages(file: &[u8]) -> impl Iterator<Item = String> + use<> {
    let (bytes, _) = gzip::unzipped(file, BYTE_LIMIT as u64);
    let limits = Limits {
        links: 2 * URL_LIMIT,
        ..Limits::default()
    };
    // Sitemap URLs are absolute, so the document URL does not matter.
    let document = Url::parse("http://sitemap.invalid/").expect("it is a URL");
    let entries = read(&bytes, None, &document, &limits).entries.into_iter();
    entries
        .filter(|entry| entry.link.kind == LinkKind::SitemapPage)
        .filter_map(|entry| Some(entry.link.target.ok()?.url()?.to_string()))
}

impl Replacement {
    /// Adds a file of the published sitemap, compressed or not.
    pub fn add_published(&mut self, file: &[u8]) {
        self.missing.extend(pages(file));
        self.published = self.missing.len() as u64;
    }

    /// Adds one published URL, such as a page of an archive.
    pub fn add_published_url(&mut self, url: String) {
        self.missing.insert(url);
        self.published = self.missing.len() as u64;
    }

    /// Adds a file of the new sitemap, compressed or not.
    pub fn add_new(&mut self, file: &[u8]) {
        if self.has_missing() {
            for url in pages(file) {
                self.missing.remove(&url);
            }
        }
    }

    /// Returns whether any published URLs are unaccounted for. If none are, further responses are irrelevant.
    pub fn has_missing(&self) -> bool {
        !self.missing.is_empty()
    }

    /// Records the last response for a URL. `status` is `None` if there was no response.
    pub fn add_response(&mut self, url: &str, status: Option<u16>) {
        let is_failure = match status {
            None | Some(408 | 429 | 500..) => true,
            // A temporary redirect accounts for its own URL, but may hide the pages that it linked to.
            Some(302 | 303 | 307) => self.missing.remove(url),
            Some(..400 | 404 | 410) => {
                self.exclude(url);
                false
            }
            // Many sites always link to some page that returns 401 or 403.
            Some(_) => self.missing.contains(url),
        };
        if is_failure && self.failure.is_none() {
            self.failure = Some(match status {
                Some(status) => format!("{url} returned status {status}"),
                None => format!("{url} could not be fetched"),
            });
        }
    }

    /// Accounts for a URL that is deliberately excluded, such as by robots.txt.
    pub fn exclude(&mut self, url: &str) {
        self.missing.remove(url);
    }

    /// Records that the crawl has left URLs unfetched.
    pub fn mark_unfinished(&mut self) {
        self.is_unfinished = true;
    }

    /// Checks that a new sitemap of `listed` URLs may replace the published one.
    pub fn check(&self, listed: u64) -> Result<(), Incomplete> {
        let published = self.published;
        if let (Some(failure), Some(example)) = (&self.failure, self.missing.first()) {
            return Err(Incomplete::Outage {
                failure: failure.clone(),
                missing: self.missing.len(),
                example: example.clone(),
            });
        }
        if self.is_unfinished && listed * 100 < published * UNFINISHED_PERCENT {
            return Err(Incomplete::Unfinished { listed, published });
        }
        if listed == 1 && published >= COLLAPSE_URLS {
            return Err(Incomplete::Collapsed(published));
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn url(page: u64) -> String {
        format!("https://example.com/{page}")
    }

    fn file(pages: u64) -> Vec<u8> {
        let entry = |page| format!("<url><loc>{}</loc></url>", url(page));
        format!(
            "<urlset>{}</urlset>",
            String::from_iter((0..pages).map(entry))
        )
        .into_bytes()
    }

    /// Replaces the pages 0 to 41 by the first `listed` of them.
    fn shrunk_to(listed: u64) -> Replacement {
        let mut replacement = Replacement::default();
        replacement.add_published(&gzip::zipped(&file(42)));
        replacement.add_new(&file(listed));
        replacement
    }

    #[test]
    fn pages_are_dropped_only_if_no_failure_explains_their_absence() {
        for (listed, page, status, is_allowed) in [
            (2, 2, Some(500), false),
            (2, 2, Some(429), false),
            (2, 2, Some(403), false),
            (2, 2, Some(302), false),
            (2, 2, None, false),
            (2, 99, Some(503), false),
            (41, 41, Some(503), false),
            (2, 2, Some(404), true),
            (2, 2, Some(301), true),
            (2, 99, Some(403), true),
            (41, 41, Some(302), true),
            (42, 2, Some(500), true),
        ] {
            let mut replacement = shrunk_to(listed);
            replacement.add_response(&url(page), status);
            assert_eq!(
                replacement.check(listed).is_ok(),
                is_allowed,
                "{listed} {page} {status:?}"
            );
        }
    }

    #[test]
    fn page_with_status_410_is_dropped_despite_an_unrelated_failure() {
        let mut replacement = shrunk_to(41);
        replacement.add_response(&url(99), Some(500));
        replacement.add_response(&url(41), Some(410));
        assert_eq!(replacement.check(41), Ok(()));
    }

    #[test]
    fn much_smaller_partial_crawl_does_not_replace_the_sitemap() {
        assert_eq!(shrunk_to(1).check(1), Err(Incomplete::Collapsed(42)));
        for (listed, is_allowed) in [(20, false), (40, true)] {
            let mut replacement = shrunk_to(listed);
            replacement.mark_unfinished();
            assert_eq!(replacement.check(listed).is_ok(), is_allowed);
        }
    }
}
