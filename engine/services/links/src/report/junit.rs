//! JUnit XML, as specified by Jenkins and read by the GitLab and GitHub reporters.
//!
//! Each page is a `testsuite`, so that reporters group by page. Each link is a `testcase` named after its target, so
//! that edits above the link do not change the name. A broken link is a `failure`, with the reason as its type.
//! Unverifiable and pending links are `skipped`. Moved, blocked, throttled and flaky links pass, with details in
//! `system-out`, so that a site's temporary problems do not fail the pipeline.
//!
//! A suite's cases are buffered until it ends, since their count precedes them. A page with more than [`MAX_CASES`] has
//! several suites.

use super::{
    Change, ReportOptions, Writer, kind_name, occurrences::Occurrences, page_of, severity, title,
};
use crate::{CheckJob, LinkResult, Verdict};
use holdfast_units::time::Rfc3339;
use holdfast_xml::{Style, Writer as Xml};
use std::fmt::Write;

/// The maximum number of cases per suite.
const MAX_CASES: u64 = 1_000;

/// Replaces characters that XML 1.0 forbids even as references (section 2.2, production `Char`). Line ends and tabs are
/// written as references, which survive attribute normalization (section 3.3.3) and line-end handling (section 2.11).
const STYLE: Style = {
    let mut style = Style::COMPACT;
    style.escape = |c| match c {
        '"' => Some("&quot;"),
        '\'' => Some("&apos;"),
        '\t' => Some("&#9;"),
        '\n' => Some("&#10;"),
        '\r' => Some("&#13;"),
        // C1 controls are allowed, but terminals interpret them.
        ..' ' | '\u{7f}'..='\u{9f}' | '\u{fffe}' | '\u{ffff}' => Some("\u{fffd}"),
        _ => None,
    };
    style
};

/// The JUnit writer, which buffers the current suite.
pub(super) struct Junit {
    timestamp: String,
    page: Option<String>,
    /// The zero-based index of the suite within its page.
    part: u32,
    cases: Xml,
    counts: Counts,
    occurrences: Occurrences,
}

#[derive(Default)]
struct Counts {
    tests: u64,
    failures: u64,
    skipped: u64,
    millis: u64,
}

impl Junit {
    pub fn begin(job: &CheckJob, options: &ReportOptions, out: &mut String) -> Junit {
        let mut counts = match &options.totals {
            Some(totals) => vec![
                ("tests", totals.links()),
                ("failures", totals.broken()),
                (
                    "skipped",
                    totals.of(Verdict::Unverifiable) + totals.pending(),
                ),
            ],
            None => vec![("tests", job.total_links), ("failures", job.broken_count)],
        };
        counts.push(("errors", 0));
        let counts: Vec<_> = counts
            .iter()
            .map(|(name, count)| (*name, count.to_string()))
            .collect();
        let name = format!("links of {}", job.target_domain);
        let mut attributes = vec![("name", name.as_str())];
        attributes.extend(counts.iter().map(|(name, count)| (*name, count.as_str())));

        let mut xml = Xml::with_declaration(STYLE);
        xml.start("testsuites", &attributes);
        out.extend([xml.as_str(), "\n"]);
        Junit {
            timestamp: Rfc3339(job.started_at.unwrap_or(job.created_at)).to_string(),
            page: None,
            part: 0,
            cases: Xml::new(STYLE),
            counts: Counts::default(),
            occurrences: Occurrences::default(),
        }
    }

    /// Ends the current suite, if there is one.
    fn end_suite(&mut self, out: &mut String) {
        let Some(page) = &self.page else {
            return;
        };
        let counts = std::mem::take(&mut self.counts);
        let name = match self.part {
            0 => page.clone(),
            part => format!("{page} (part {})", part + 1),
        };
        let attributes = [
            ("name", name.as_str()),
            ("tests", &counts.tests.to_string()),
            ("failures", &counts.failures.to_string()),
            ("errors", "0"),
            ("skipped", &counts.skipped.to_string()),
            ("time", &seconds(counts.millis)),
            ("timestamp", &self.timestamp),
        ];

        let mut xml = Xml::new(STYLE);
        xml.start("testsuite", &attributes);
        out.extend([
            "  ",
            xml.as_str(),
            "\n",
            &self.cases.take(),
            "  </testsuite>\n",
        ]);
    }

    fn case(&mut self, result: &LinkResult) {
        let twin = self.occurrences.before(result);
        let name = match twin {
            0 => result.target.clone(),
            n => format!("{} [{}]", result.target, u64::from(n) + 1),
        };
        let millis = u64::from(result.timings.total_ms);
        self.counts.tests += 1;
        self.counts.millis += millis;
        let out = &mut self.cases;
        let name = format!("{name} ({})", kind_name(result));
        let attributes = [
            ("name", name.as_str()),
            ("classname", page_of(result)),
            ("time", &seconds(millis)),
        ];
        out.raw("    ");
        out.start("testcase", &attributes);
        match result.verdict {
            None => {
                self.counts.skipped += 1;
                out.empty("skipped", &[("message", "no verdict yet")]);
            }
            Some(Verdict::Unverifiable) => {
                self.counts.skipped += 1;
                let message = if result.detail.is_empty() {
                    &result.reason
                } else {
                    &result.detail
                };
                out.empty("skipped", &[("message", message)]);
            }
            Some(verdict) if verdict.is_broken() => {
                self.counts.failures += 1;
                let message = format!("{}: {}", title(verdict), result.detail);
                let attributes = [("type", &*result.reason), ("message", &*message)];
                out.element("failure", &attributes, |out| {
                    lines(&facts(result, verdict), out)
                });
            }
            Some(verdict) if severity(verdict) > super::Severity::Fine => {
                out.element("system-out", &[], |out| lines(&facts(result, verdict), out));
            }
            Some(_) => {}
        }
        out.end("testcase");
        out.raw("\n");
    }
}

impl Writer for Junit {
    fn push(&mut self, result: &LinkResult, _: Option<Change>, out: &mut String) {
        let page = page_of(result);
        if self.page.as_deref() != Some(page) {
            self.end_suite(out);
            self.page = Some(page.to_owned());
            self.part = 0;
        } else if self.counts.tests >= MAX_CASES {
            self.end_suite(out);
            self.part += 1;
        }
        self.case(result);
    }

    fn finish(&mut self, out: &mut String) {
        self.end_suite(out);
        out.push_str("</testsuites>\n");
    }
}

/// Returns the diagnostic details of a test case.
fn facts(result: &LinkResult, verdict: Verdict) -> String {
    let mut text = format!(
        "{} ({}): {}\n",
        title(verdict),
        result.reason,
        result.detail
    );
    // Writing to a String does not fail.
    let _ = writeln!(text, "target: {}", result.target);
    if let Some(to) = &result.final_url {
        let _ = writeln!(text, "leads to: {to}");
    }
    let _ = write!(text, "page: {}", page_of(result));
    if result.line > 0 {
        let _ = write!(text, ":{}:{}", result.line, result.column);
    }
    let _ = writeln!(text, "\nelement: {}", result.element);
    if !result.text.is_empty() {
        let _ = writeln!(text, "text: {}", result.text);
    }
    for redirect in &result.redirects {
        let _ = writeln!(
            text,
            "redirect: {} {} to {}",
            redirect.status, redirect.url, redirect.to
        );
    }
    let _ = writeln!(text, "attempts: {}", result.attempts);
    text
}

fn seconds(millis: u64) -> String {
    format!("{}.{:03}", millis / 1_000, millis % 1_000)
}

/// Writes the line breaks of `text` literally, and escapes the content of each line.
fn lines(text: &str, out: &mut Xml) {
    for (n, line) in text.lines().enumerate() {
        if n > 0 {
            out.raw("\n");
        }
        out.characters(line);
    }
}
