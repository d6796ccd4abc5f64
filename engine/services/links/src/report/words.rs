//! The titles, descriptions and severities of verdicts.

use crate::Verdict;

/// The severity of a verdict for the page's maintainer.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum Severity {
    /// No action is needed.
    Fine,
    /// The link works, but should be updated.
    Note,
    /// The link may be broken and needs a manual check.
    Warning,
    /// The link is broken.
    Error,
}

/// Returns the severity of `verdict`.
pub fn severity(verdict: Verdict) -> Severity {
    match verdict {
        Verdict::Alive | Verdict::Unverifiable => Severity::Fine,
        Verdict::Moved => Severity::Note,
        Verdict::Blocked | Verdict::Throttled | Verdict::Flaky => Severity::Warning,
        Verdict::Dead
        | Verdict::FragmentMissing
        | Verdict::Soft404
        | Verdict::RedirectLoop
        | Verdict::TlsProblem => Severity::Error,
    }
}

/// Returns the human-readable title of a verdict.
pub fn title(verdict: Verdict) -> &'static str {
    match verdict {
        Verdict::Alive => "Alive",
        Verdict::Moved => "Moved",
        Verdict::Dead => "Dead",
        Verdict::Blocked => "Blocked",
        Verdict::Throttled => "Throttled",
        Verdict::Flaky => "Flaky",
        Verdict::FragmentMissing => "Fragment missing",
        Verdict::Soft404 => "Soft 404",
        Verdict::RedirectLoop => "Redirect loop",
        Verdict::TlsProblem => "TLS problem",
        Verdict::Unverifiable => "Not checkable",
    }
}

/// Returns a one-sentence description of a verdict.
pub fn meaning(verdict: Verdict) -> &'static str {
    match verdict {
        Verdict::Alive => "The link works.",
        Verdict::Moved => "The target has moved permanently: update the link.",
        Verdict::Dead => "The link failed on every attempt.",
        Verdict::Blocked => "The site blocks automated clients; the link may work in a browser.",
        Verdict::Throttled => "The site rate-limited every attempt.",
        Verdict::Flaky => "Some attempts succeeded and others failed.",
        Verdict::FragmentMissing => "The page exists, but the fragment does not.",
        Verdict::Soft404 => "The server returned a success status for a page that does not exist.",
        Verdict::RedirectLoop => "The redirects form a loop or exceed the redirect limit.",
        Verdict::TlsProblem => {
            "The TLS connection failed, for example because of an invalid certificate."
        }
        Verdict::Unverifiable => "The link was not checked, or the check was inconclusive.",
    }
}
