//! What verdicts are called, and how bad they are.

use crate::Verdict;

/// How much a verdict asks of whoever keeps the page.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum Severity {
    /// Nothing.
    Fine,
    /// It works, and could be written better.
    Note,
    /// It may be broken: somebody has to look.
    Warning,
    /// It is broken.
    Error,
}

/// How much `verdict` asks of whoever keeps the page.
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

/// What a verdict is called before people.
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

/// What a verdict means, in a sentence.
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
        Verdict::Unverifiable => {
            "The link cannot be checked: it is an email address, a script, or disallowed by robots.txt."
        }
    }
}
