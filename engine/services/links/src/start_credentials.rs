//! Applies the password in a start URL to every URL of its site.
//!
//! A target's key includes its password, so a page that was also reached without one would be read and reported twice.
//! The keys are replicated state, so the URLs are completed before they enter the log.

use crate::userinfo;
use holdfast_replica::Consistency;
use holdfast_tables::{CallError, Reader, TablesHandle};
use std::collections::BTreeSet;
use url::Url;

/// The first start URL with credentials of each origin.
#[derive(Default)]
pub(crate) struct StartCredentials(Vec<Url>);

impl StartCredentials {
    fn of(start_urls: &[String]) -> StartCredentials {
        let mut origins = BTreeSet::new();
        let urls = start_urls
            .iter()
            .filter(|text| userinfo::without(text) != **text)
            .filter_map(|text| Url::parse(text).ok())
            .filter(|url| origins.insert(url.origin().ascii_serialization()));
        StartCredentials(urls.collect())
    }

    /// Reads those of a job. A deleted job's number may be reused, so they must not be cached.
    pub async fn read(tables: &TablesHandle, job: i64) -> Result<StartCredentials, CallError> {
        let read = move |reader: Reader<'_>| {
            let sql = "SELECT starts FROM links_jobs WHERE number = ?1 AND instr(starts, '@') > 0";
            reader.first(sql, [job], |row| row.get::<_, String>(0))
        };
        let json = tables.read(Consistency::Stale, read).await?;
        let urls: Option<Vec<String>> = json.and_then(|json| serde_json::from_str(&json).ok());
        Ok(StartCredentials::of(&urls.unwrap_or_default()))
    }

    /// Adds the credentials of a URL's origin, unless it has its own.
    pub fn add_to(&self, url: &mut Url) {
        for start in &self.0 {
            userinfo::share(start, url);
        }
    }

    /// Like [`add_to`](Self::add_to). Any other text stays exactly as it is.
    pub fn add_to_text(&self, text: &mut String) {
        let Ok(original) = Url::parse(text) else {
            return;
        };
        let mut url = original.clone();
        self.add_to(&mut url);
        if url != original {
            *text = url.into();
        }
    }
}

/// Returns start URLs in which those of one origin share their credentials.
pub fn with_shared_credentials(mut start_urls: Vec<String>) -> Vec<String> {
    let credentials = StartCredentials::of(&start_urls);
    for text in &mut start_urls {
        credentials.add_to_text(text);
    }
    start_urls
}
