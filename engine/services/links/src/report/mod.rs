//! Reports of a job's results, in human-readable and machine-readable formats.
//!
//! This module does no I/O. A [`Report`] is created for a job, receives its results in id order, and appends to a
//! `String` that the caller can drain at any time, for example into a response body. Memory use is bounded: JSON, JSON
//! Lines, CSV, SARIF and text keep at most a count of each target's occurrences on the current page, JUnit keeps the
//! test cases of one suite, and HTML keeps the groups that it will show.
//!
//! Content from a checked site cannot change the structure of a report. Each format has its own escaping, described in
//! its module.

mod csv;
mod escape;
mod format;
mod html;
mod json;
mod junit;
mod locations;
mod occurrences;
mod sarif;
mod text;
pub(crate) mod time;
mod totals;
mod unchecked;
mod unread;
mod words;

pub use format::{Format, InvalidFormat};
pub use locations::PathMap;
pub use totals::Totals;
pub use words::{Severity, meaning, severity, title};

use crate::{CheckJob, LinkResult};
use holdfast_links_state::compare::{Change, Comparison};

/// Options and additional data for a report.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct ReportOptions {
    /// The number of results per verdict, if known in advance. JUnit uses it for the skipped count in its root element.
    pub totals: Option<Totals>,
    /// The changes since the previous run, if there is one and this job has ended. Shown in JSON, HTML and text.
    pub comparison: Option<Comparison>,
    /// Whether text is coloured with ECMA-48 escape sequences (`SGR`).
    pub colour: bool,
    /// Whether text lists only broken links and omits warnings.
    pub only_broken: bool,
    /// Maps URLs to local files, if files were checked.
    pub paths: Option<PathMap>,
}

/// A report being written.
pub struct Report {
    format: Format,
    writer: Box<dyn Writer + Send>,
}

impl Report {
    /// Starts a report for `job` and appends its header.
    pub fn begin(
        format: Format,
        job: &CheckJob,
        options: &ReportOptions,
        out: &mut String,
    ) -> Report {
        let writer: Box<dyn Writer + Send> = match format {
            Format::Json => Box::new(json::Json::begin(job, options, out)),
            Format::JsonLines => Box::new(json::JsonLines),
            Format::Csv => Box::new(csv::Csv::begin(out)),
            Format::Junit => Box::new(junit::Junit::begin(job, options, out)),
            Format::Sarif => Box::new(sarif::Sarif::begin(job, out)),
            Format::Html => Box::new(html::Html::begin(job, options)),
            Format::Text => Box::new(text::Text::begin(job, options, out)),
        };
        Report { format, writer }
    }

    /// Returns the format.
    pub fn format(&self) -> Format {
        self.format
    }

    /// Appends a result. Results should be in id order, which keeps those of one page together; otherwise a page may
    /// get several sections.
    ///
    /// `change` is the change since the previous run, if known. HTML, SARIF and text show it.
    pub fn push(&mut self, result: &LinkResult, change: Option<Change>, out: &mut String) {
        self.writer.push(result, change, out);
    }

    /// Sets the hosts that the job crawls. Otherwise they come from the start pages' results, which a filter may omit.
    pub(crate) fn set_crawled_hosts(&mut self, hosts: Vec<String>) {
        self.writer.set_crawled_hosts(hosts);
    }

    /// Takes the result for a page of a checked directory. It is not a link, so it has no entry.
    pub(crate) fn add_local_page(&mut self, result: &LinkResult) {
        self.writer.add_local_page(result);
    }

    /// Appends the footer. Without it the report is not well formed.
    pub fn finish(mut self, out: &mut String) {
        self.writer.finish(out);
    }

    /// Returns a complete report, for a small number of results.
    pub fn whole<'a>(
        format: Format,
        job: &CheckJob,
        options: &ReportOptions,
        results: impl IntoIterator<Item = &'a LinkResult>,
    ) -> String {
        let mut out = String::new();
        let mut report = Report::begin(format, job, options, &mut out);
        for result in results {
            report.push(result, None, &mut out);
        }
        report.finish(&mut out);
        out
    }
}

impl std::fmt::Debug for Report {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Report")
            .field("format", &self.format)
            .finish_non_exhaustive()
    }
}

/// The interface that each format implements.
trait Writer {
    fn push(&mut self, result: &LinkResult, change: Option<Change>, out: &mut String);
    fn set_crawled_hosts(&mut self, _hosts: Vec<String>) {}
    fn add_local_page(&mut self, _result: &LinkResult) {}
    fn finish(&mut self, out: &mut String);
}

/// The placeholder source page for start pages.
const START_PAGES: &str = "start pages";

/// Returns the page that contains a result's link.
fn page_of(result: &LinkResult) -> &str {
    result.source.as_deref().unwrap_or(START_PAGES)
}

/// Returns the serialised name of a result's link kind.
fn kind_name(result: &LinkResult) -> String {
    match serde_json::to_value(result.kind) {
        Ok(serde_json::Value::String(name)) => name,
        // A unit variant is encoded as its name. Should that change, fall back to the Rust name.
        _ => format!("{:?}", result.kind),
    }
}
