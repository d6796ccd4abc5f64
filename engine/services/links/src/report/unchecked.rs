//! Reports which external links were not checked, so that they are not mistaken for working ones.

use super::{Severity, severity};
use crate::{LinkResult, Verdict, command::authority, probe::SUSPECTED};
use std::{collections::BTreeMap, fmt::Write};
use url::Url;

/// The summary for links that the user chose to skip. They are counted, but not listed.
const SKIPPED: &str = "skipped on request";

/// Returns the severity of a result. Unlike that of its verdict, it distinguishes the links that could not be verified.
pub(super) fn severity_of(result: &LinkResult, verdict: Verdict) -> Severity {
    if is_suspected(result) {
        Severity::Warning
    } else if cause(result).is_some_and(|cause| cause != SKIPPED) {
        Severity::Note
    } else {
        severity(verdict)
    }
}

/// Returns whether a result is a suspected soft 404.
pub(super) fn is_suspected(result: &LinkResult) -> bool {
    result.verdict == Some(Verdict::Unverifiable) && result.reason == SUSPECTED
}

/// Returns why a link was not checked, if it is an unchecked external link.
fn cause(result: &LinkResult) -> Option<&'static str> {
    if result.verdict != Some(Verdict::Unverifiable) {
        return None;
    }
    let cause = match result.reason.as_str() {
        SUSPECTED | "not_asked_by_get" => return None,
        "external" | "excluded" => SKIPPED,
        "robots" => "disallowed by robots.txt",
        "robots_unavailable" => "whose robots.txt is unavailable",
        "scheme_ftp" => "with an unsupported scheme",
        // Email addresses, scripts and the like refer to no resource.
        reason if reason.starts_with("scheme_") => return None,
        reason if reason.starts_with("max_") || reason.starts_with("trap") => "over a limit",
        _ => "without a conclusive response",
    };
    is_external(result).then_some(cause)
}

/// Returns whether a link leads to another host than that of its page, which may be a local file.
fn is_external(result: &LinkResult) -> bool {
    let Some(source) = &result.source else {
        return false;
    };
    let page = Url::parse(source).ok();
    // A link that was never requested is stored as written, and may omit its scheme.
    let target = result.final_url.as_deref().unwrap_or(&result.target);
    let target = match target.strip_prefix("//") {
        Some(rest) => Url::parse(&format!("https://{rest}")),
        None => Url::parse(target),
    };
    target.is_ok_and(|target| {
        target.has_host() && page.is_none_or(|page| authority(&page) != authority(&target))
    })
}

/// Counts the external links that were not checked, by cause.
#[derive(Default)]
pub(super) struct Unchecked(BTreeMap<&'static str, u64>);

impl Unchecked {
    pub fn add(&mut self, result: &LinkResult) {
        if let Some(cause) = cause(result) {
            *self.0.entry(cause).or_default() += 1;
        }
    }

    /// Writes one line, unless every external link was checked.
    pub fn write(&self, out: &mut String) {
        let describe = |(cause, count): (&&str, &u64)| {
            let links = if *count == 1 { "link" } else { "links" };
            format!("{count} external {links} {cause}")
        };
        let parts: Vec<String> = self.0.iter().map(describe).collect();
        if !parts.is_empty() {
            // Writing to a String does not fail.
            let _ = writeln!(out, "not checked: {}", parts.join(", "));
        }
    }
}
