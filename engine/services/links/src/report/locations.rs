use crate::{CheckJob, LinkResult};
use percent_encoding::percent_decode_str;
use url::{Position, Url};

/// Maps the URLs of the local file server to file names, so that reports show paths that editors can open.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct PathMap {
    /// Common prefix of the files' URLs, with a trailing `/`.
    pub server: Url,
    /// The URL where the files will be published, if that is known.
    pub site: Option<Url>,
    /// The directory's name in reports, with a trailing `/`; empty for the working directory.
    pub directory: String,
    /// URL of the generated list of start pages.
    pub list: String,
    /// Number of pages in that list.
    pub listed: u64,
    /// Whether all pages of the site are checked, not only some files.
    pub is_whole: bool,
}

impl PathMap {
    /// Replaces URLs by file names. Returns whether to report the result: working entries of the generated list are
    /// omitted.
    pub(crate) fn show(&self, result: &mut LinkResult) -> bool {
        let is_listed = result.source.as_ref().is_none_or(|page| *page == self.list);
        if is_listed && !result.verdict.is_some_and(crate::Verdict::is_broken) {
            return false;
        }
        if let Some(page) = &mut result.source {
            *page = self.file(page, "index.html");
        }
        result.target = self.file(&result.target, "");
        if let Some(last) = &mut result.final_url {
            *last = self.file(last, "");
        }
        for hop in &mut result.redirects {
            hop.url = self.file(&hop.url, "");
            hop.to = self.file(&hop.to, "");
        }
        true
    }

    /// Returns the job with the generated list removed from its name and counts.
    pub fn job(&self, job: &CheckJob) -> CheckJob {
        let mut job = job.clone();
        let name = if self.directory.is_empty() {
            "./"
        } else {
            &self.directory
        };
        job.target_domain = name.to_owned();
        job.start_urls = vec![name.to_owned()];
        job.pages = job.pages.saturating_sub(1);
        job.total_links = job.total_links.saturating_sub(self.hidden());
        if !self.is_whole {
            // Pages that were not specified are expected to be skipped.
            job.skipped = 0;
        }
        job
    }

    /// Number of results omitted from reports: the generated list and its entries.
    pub fn hidden(&self) -> u64 {
        self.listed + 1
    }

    /// Returns the local URL of a page of the published site.
    pub(crate) fn local(&self, url: &Url) -> Option<Url> {
        let site = self.site.as_ref()?;
        let is_there = url.host_str() == site.host_str() && url.port() == site.port();
        let directory = site.path().trim_end_matches('/');
        let rest = url.path().strip_prefix(directory)?;
        if !is_there || !(rest.is_empty() || rest.starts_with('/')) {
            return None;
        }
        let mut local = self.server.clone();
        let base = self.server.path().trim_end_matches('/');
        local.set_path(&format!("{base}{rest}"));
        local.set_query(url.query());
        Some(local)
    }

    /// Returns the published URL for a local one.
    pub(crate) fn published(&self, url: &str) -> Option<String> {
        let site = self.site.as_ref()?.as_str().trim_end_matches('/');
        let rest = url.strip_prefix(self.server.as_str())?;
        Some(format!("{site}/{rest}"))
    }

    /// Returns the file name for a URL, appending `index` for a directory. For a local URL outside the directory, the
    /// origin is replaced with the published site's, or removed to leave a file system path.
    pub fn file(&self, url: &str, index: &str) -> String {
        let Some(path) = url.strip_prefix(self.server.as_str()) else {
            let origin = |url: &Url| url[..Position::BeforePath].to_owned();
            return match url.strip_prefix(&self.server[..Position::BeforePath]) {
                Some(path) => self.site.as_ref().map(origin).unwrap_or_default() + path,
                None => url.to_owned(),
            };
        };
        let path = percent_decode_str(path).decode_utf8_lossy();
        let is_directory = path.is_empty() || path.ends_with('/');
        let index = if is_directory { index } else { "" };
        format!("{}{path}{index}", self.directory)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_page_of_the_published_site_has_a_local_url() {
        let url = |text: &str| Url::parse(text).expect("a URL");
        let paths = PathMap {
            server: url("http://127.0.0.1:8000/"),
            site: Some(url("https://a.test/blog/")),
            directory: "public/".to_owned(),
            list: String::new(),
            listed: 0,
            is_whole: true,
        };
        let local = |text: &str| paths.local(&url(text)).map(String::from);
        let found = local("https://a.test/blog/x?y").expect("it is of the site");
        assert_eq!(found, "http://127.0.0.1:8000/x?y");
        assert_eq!(
            local("http://a.test/blog").as_deref(),
            Some("http://127.0.0.1:8000/")
        );
        assert_eq!(local("https://a.test/blogs/x"), None);
        assert_eq!(local("https://b.test/blog/x"), None);
        let published = paths.published("http://127.0.0.1:8000/x");
        assert_eq!(published.as_deref(), Some("https://a.test/blog/x"));
        assert_eq!(paths.file("http://127.0.0.1:8000/x/", "i"), "public/x/i");
        assert_eq!(paths.file("http://b.test/", "i"), "http://b.test/");
    }
}
