//! A self-contained HTML report: a summary, the broken links with their locations, the warnings, and the unchecked links.
//!
//! The page makes no network requests, opens from disk, and works without scripts; a script only adds the filter. The
//! template escapes all text and puts it only in text nodes or quoted attributes, never in a script or a style. Only
//! `http` and `https` URLs become links. Results are grouped by target, within the limits of `groups`.

mod groups;

use super::{
    Change, Comparison, ReportOptions, Severity, Totals, Writer, meaning,
    time::{Minute, Span},
    title,
    unchecked::severity_of,
};
use crate::{CheckJob, LinkResult, Status, Verdict};
use askama::Template;
use groups::Groups;
use std::fmt::Display;

const STYLE: &str = include_str!("page.css");
const SCRIPT: &str = include_str!("page.js");

/// The data for the page template.
#[derive(Template)]
#[template(path = "report.html")]
pub(super) struct Html {
    job: CheckJob,
    comparison: Option<Comparison>,
    totals: Totals,
    broken: Groups,
    warnings: Groups,
    unchecked: Groups,
}

impl Html {
    pub fn begin(job: &CheckJob, options: &ReportOptions) -> Html {
        Html {
            job: job.clone(),
            comparison: options.comparison,
            totals: Totals::default(),
            broken: Groups::default(),
            warnings: Groups::default(),
            unchecked: Groups::default(),
        }
    }

    /// The id, the heading and the targets of each section.
    fn sections(&self) -> [(&str, &str, &Groups); 3] {
        [
            ("broken", "Broken links", &self.broken),
            ("warnings", "Warnings", &self.warnings),
            (
                "unchecked",
                "External links that were not checked",
                &self.unchecked,
            ),
        ]
    }

    fn period(&self) -> String {
        match (self.job.started_at, self.job.completed_at) {
            (Some(start), Some(end)) => format!(
                "Checked {}, in {}",
                Minute(start),
                Span(end.saturating_sub(start))
            ),
            (Some(start), None) => format!("Begun {}", Minute(start)),
            (None, _) => format!("Created {}", Minute(self.job.created_at)),
        }
    }
}

impl Writer for Html {
    fn push(&mut self, result: &LinkResult, change: Option<Change>, _: &mut String) {
        self.totals.add_result(result);
        let Some(verdict) = result.verdict else {
            return;
        };
        match severity_of(result, verdict) {
            Severity::Fine => {}
            Severity::Note if verdict == Verdict::Unverifiable => {
                self.unchecked.add(result, verdict, change)
            }
            Severity::Note | Severity::Warning => self.warnings.add(result, verdict, change),
            Severity::Error => self.broken.add(result, verdict, change),
        }
    }

    fn finish(&mut self, out: &mut String) {
        out.push_str(&self.to_string().replace(is_forbidden, "\u{fffd}"));
        out.push('\n');
    }
}

/// Whether HTML forbids the character: controls and noncharacters (section 13.2.3.5 of the standard).
fn is_forbidden(c: char) -> bool {
    let is_noncharacter = matches!(c, '\u{fdd0}'..='\u{fdef}') || u32::from(c) & 0xfffe == 0xfffe;
    is_noncharacter || (c.is_control() && !matches!(c, '\n' | '\t'))
}

/// Formats a number with thousands separators.
fn count(number: impl Display) -> String {
    let mut digits = number.to_string();
    for end in (1..digits.len()).rev().skip(2).step_by(3) {
        digits.insert(end, ',');
    }
    digits
}

fn is_web(url: &str) -> bool {
    let scheme = url.split_once("://").map_or("", |(scheme, _)| scheme);
    scheme.eq_ignore_ascii_case("http") || scheme.eq_ignore_ascii_case("https")
}
