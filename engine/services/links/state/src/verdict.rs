//! The verdict on a link.

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use std::fmt;

/// The verdict on a link.
// The serialised names must not change.
#[derive(
    Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize, JsonSchema,
)]
#[serde(rename_all = "snake_case")]
pub enum Verdict {
    /// The link works.
    Alive,
    /// The link works through a permanent redirect and should be updated.
    Moved,
    /// The link failed on every attempt.
    Dead,
    /// The site blocks automated clients; the link may work in a browser.
    Blocked,
    /// The site rate-limited every attempt.
    Throttled,
    /// Some attempts succeeded and others failed.
    Flaky,
    /// The page exists, but the fragment does not.
    FragmentMissing,
    /// The server returned a success status for a page that does not exist.
    Soft404,
    /// The redirects form a loop or exceed the redirect limit.
    RedirectLoop,
    /// The TLS connection failed, for example because of an invalid certificate.
    TlsProblem,
    /// The link cannot be checked: it is an email address, a script, or disallowed by robots.txt.
    Unverifiable,
}

impl Verdict {
    /// All verdicts.
    pub const ALL: [Verdict; 11] = [
        Verdict::Alive,
        Verdict::Moved,
        Verdict::Dead,
        Verdict::Blocked,
        Verdict::Throttled,
        Verdict::Flaky,
        Verdict::FragmentMissing,
        Verdict::Soft404,
        Verdict::RedirectLoop,
        Verdict::TlsProblem,
        Verdict::Unverifiable,
    ];

    /// Whether the link is definitely broken.
    pub fn is_broken(self) -> bool {
        matches!(
            self,
            Verdict::Dead
                | Verdict::FragmentMissing
                | Verdict::Soft404
                | Verdict::RedirectLoop
                | Verdict::TlsProblem
        )
    }

    /// Returns the serialised name.
    pub fn name(self) -> &'static str {
        match self {
            Verdict::Alive => "alive",
            Verdict::Moved => "moved",
            Verdict::Dead => "dead",
            Verdict::Blocked => "blocked",
            Verdict::Throttled => "throttled",
            Verdict::Flaky => "flaky",
            Verdict::FragmentMissing => "fragment_missing",
            Verdict::Soft404 => "soft404",
            Verdict::RedirectLoop => "redirect_loop",
            Verdict::TlsProblem => "tls_problem",
            Verdict::Unverifiable => "unverifiable",
        }
    }

    /// Parses a verdict from its name.
    pub fn named(name: &str) -> Option<Verdict> {
        Verdict::ALL
            .into_iter()
            .find(|verdict| verdict.name() == name)
    }
}

impl fmt::Display for Verdict {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.name())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn verdict_names_match_their_json_serialisation() {
        for verdict in Verdict::ALL {
            let json = serde_json::to_string(&verdict).expect("it encodes");
            assert_eq!(json, format!("\"{}\"", verdict.name()));
            assert_eq!(Verdict::named(verdict.name()), Some(verdict));
        }
    }
}
