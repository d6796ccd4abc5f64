//! A text report for terminals: one line per link that needs attention, grouped by page, and a summary at the end.
//!
//! Each line starts with `page:line:column`, like a compiler diagnostic, so that it works with editors and `grep`. Only
//! the verdict column is aligned: verdicts are ASCII, while the width of page text varies between terminals. Page
//! content cannot control the terminal; see `escape::terminal`.

use super::{
    Change, Comparison, ReportOptions, Severity, Totals, Writer, escape, page_of,
    unchecked::{Unchecked, severity_of},
    unread::Unread,
};
use crate::{CheckJob, LinkResult, Status, Verdict};
use std::fmt::Write;

/// The maximum number of characters shown of a link's text.
const MAX_TEXT: usize = 60;
/// The length of the longest verdict name.
const VERDICT_WIDTH: usize = "fragment_missing".len();

const RED: &str = "\x1b[31m";
const YELLOW: &str = "\x1b[33m";
const CYAN: &str = "\x1b[36m";
const GREEN: &str = "\x1b[32m";
const BOLD: &str = "\x1b[1m";
const DIM: &str = "\x1b[2m";
const RESET: &str = "\x1b[0m";

/// The text writer, which accumulates the data for the summary.
pub(super) struct Text {
    options: ReportOptions,
    status: Status,
    failure: Option<String>,
    pages: u64,
    totals: Totals,
    unread: Unread,
    unchecked: Unchecked,
    page: Option<String>,
}

impl Text {
    pub fn begin(job: &CheckJob, options: &ReportOptions, _: &mut String) -> Text {
        Text {
            options: options.clone(),
            status: job.status,
            failure: job.failure.clone(),
            pages: job.pages,
            totals: Totals::default(),
            unread: Unread::new(job),
            unchecked: Unchecked::default(),
            page: None,
        }
    }

    fn styled(&self, style: &str, text: &str, out: &mut String) {
        if self.options.colour {
            out.extend([style, text, RESET])
        } else {
            out.push_str(text)
        }
    }

    fn location(&self, result: &LinkResult, out: &mut String) {
        let mut location = String::new();
        escape::terminal(page_of(result), &mut location);
        if result.line > 0 {
            // Writing to a String does not fail.
            let _ = write!(location, ":{}:{}", result.line, result.column);
        }
        self.styled(DIM, &location, out);
    }

    fn summary(&self, out: &mut String) {
        let totals = &self.totals;
        let has_failed = self.status == Status::Failed;
        let is_good = totals.broken() == 0 && !has_failed;
        let broken = match totals.broken() {
            0 if has_failed => "nothing was checked".to_owned(),
            0 if !self.unread.is_nothing() => {
                "no broken links in the pages that were read".to_owned()
            }
            broken => counted(broken, "broken link", "broken links"),
        };
        let style = if is_good { GREEN } else { RED };
        self.styled(&format!("{BOLD}{style}"), &broken, out);
        match &self.options.comparison {
            Some(Comparison::Counted(counts)) => {
                let new = counts.newly_broken;
                let fixed = counts.fixed;
                let _ = write!(out, " ({new} new, {fixed} fixed");
                if counts.unclear > 0 {
                    let _ = write!(out, ", {} unclear", counts.unclear);
                }
                out.push_str(" since the last run)");
            }
            Some(Comparison::NotCompared { .. }) => {
                out.push_str(" (too many to compare with the last run)");
            }
            None => {}
        }
        let rest = [
            (totals.warnings(), "with a warning"),
            (totals.not_checkable(), "not checkable"),
            (totals.pending(), "without a verdict yet"),
        ];
        for (count, label) in rest {
            if count > 0 {
                let _ = write!(out, ", {count} {label}");
            }
        }
        let links = counted(totals.links(), "link", "links");
        let pages = counted(self.pages, "page", "pages");
        let _ = write!(out, "; {links} on {pages}");
        if self.status != Status::Completed {
            let _ = write!(out, "; the job is {}", self.status.name());
        }
        if let Some(failure) = &self.failure {
            out.push_str(": ");
            escape::terminal(failure, out);
        }
        out.push('\n');
    }
}

impl Writer for Text {
    fn push(&mut self, result: &LinkResult, change: Option<Change>, out: &mut String) {
        self.totals.add_result(result);
        self.unchecked.add(result);
        self.unread.see(result);
        let Some(verdict) = result.verdict else {
            return;
        };
        let style = match severity_of(result, verdict) {
            Severity::Fine => return,
            _ if self.options.only_broken && !verdict.is_broken() => return,
            Severity::Note => CYAN,
            Severity::Warning => YELLOW,
            Severity::Error => RED,
        };
        let page = page_of(result);
        if self.page.as_deref() != Some(page) {
            if self.page.is_some() {
                out.push('\n');
            }
            self.page = Some(page.to_owned());
        }
        self.location(result, out);
        out.push_str("  ");
        self.styled(style, &format!("{:<VERDICT_WIDTH$}", verdict.name()), out);
        out.push_str("  ");
        escape::terminal(&result.reason, out);
        out.push_str("  ");
        escape::terminal(&result.target, out);
        if let (Verdict::Moved, Some(to)) = (verdict, &result.final_url) {
            out.push_str(" -> ");
            escape::terminal(to, out);
        }
        if !result.text.is_empty() {
            let (text, is_clipped) = escape::clip(&result.text, MAX_TEXT);
            out.push_str("  (");
            escape::terminal(text, out);
            out.push_str(if is_clipped { "…)" } else { ")" });
        }
        if change == Some(Change::NewlyBroken) {
            out.push_str("  ");
            self.styled(BOLD, "new", out);
        }
        out.push('\n');
    }

    fn set_crawled_hosts(&mut self, hosts: Vec<String>) {
        self.unread.set_crawled_hosts(hosts);
    }

    fn add_local_page(&mut self, result: &LinkResult) {
        self.unread.count(result);
    }

    fn finish(&mut self, out: &mut String) {
        if self.page.is_some() {
            out.push('\n');
        }
        self.unread.write(out);
        self.unchecked.write(out);
        self.summary(out);
    }
}

fn counted(count: u64, singular: &str, plural: &str) -> String {
    match count {
        0 => format!("no {plural}"),
        1 => format!("1 {singular}"),
        n => format!("{n} {plural}"),
    }
}
