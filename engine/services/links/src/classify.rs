//! Maps responses and errors to verdicts.

use crate::Verdict;
use holdfast_http::{FetchError, Head, Stage};

/// The outcome of one attempt.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Classification {
    pub verdict: Verdict,
    /// The machine-readable reason.
    pub reason: String,
    /// The human-readable reason.
    pub detail: String,
    /// Whether the failure may be transient.
    pub is_transient: bool,
}

impl Classification {
    pub fn new(
        verdict: Verdict,
        reason: impl Into<String>,
        detail: impl Into<String>,
    ) -> Classification {
        Classification {
            verdict,
            reason: reason.into(),
            detail: detail.into(),
            is_transient: false,
        }
    }

    fn transient(self) -> Classification {
        Classification {
            is_transient: true,
            ..self
        }
    }
}

/// Classifies the final status, without inspecting the body.
pub(crate) fn status(status: u16) -> Classification {
    let reason = format!("status_{status}");
    let with = |verdict, detail: &str| {
        let detail = format!("the server returned {status}: {detail}");
        Classification::new(verdict, reason.clone(), detail)
    };
    match status {
        200..=300 => Classification::new(Verdict::Alive, "ok", ""),
        304 => with(Verdict::Alive, "not modified"),
        301..=399 => with(Verdict::Dead, "redirect without a valid target"),
        // The resource exists; it may be an API endpoint.
        405 => with(Verdict::Unverifiable, "the GET method is not allowed"),
        401 | 407 => with(Verdict::Blocked, "authentication is required"),
        402 | 403 | 451 => with(Verdict::Blocked, "access is denied to automated clients"),
        // A non-standard status that large sites return to bots.
        999 => with(Verdict::Blocked, "access is denied to automated clients"),
        404 => with(Verdict::Dead, "page not found"),
        410 => with(Verdict::Dead, "the page is gone"),
        429 => with(Verdict::Throttled, "too many requests").transient(),
        503 => with(Verdict::Dead, "the service is unavailable").transient(),
        408 | 421 | 425 | 500..=599 => with(Verdict::Dead, "server error").transient(),
        _ => with(Verdict::Dead, "the request was rejected"),
    }
}

/// Classifies the final response from the checked site itself. It serves its other pages to this client, so a 403 is
/// what readers get too, unless it is a bot challenge.
pub(crate) fn own_response(head: &Head) -> Classification {
    let is_challenge = head.headers.contains_key("cf-mitigated");
    match head.status.as_u16() {
        403 if !is_challenge => Classification::new(
            Verdict::Dead,
            "status_403",
            "the server returned 403: access is forbidden",
        ),
        other => status(other),
    }
}

/// Classifies a request that got no response.
pub(crate) fn failure(error: &FetchError) -> Classification {
    let name = error.name().replace('-', "_");
    let detail = error.to_string();
    match error {
        FetchError::Tls { reason } => {
            let name = format!("tls_{}", reason.name().replace('-', "_"));
            Classification::new(Verdict::TlsProblem, name, detail)
        }
        FetchError::TooManyRedirects { .. } | FetchError::RedirectLoop { .. } => {
            Classification::new(Verdict::RedirectLoop, name, detail)
        }
        FetchError::RedirectScheme { .. } | FetchError::AddressNotAllowed { .. } => {
            Classification::new(Verdict::Unverifiable, name, detail)
        }
        FetchError::NotAdmitted(rejection) => {
            let classification = Classification::new(Verdict::Unverifiable, rejection.name, detail);
            match rejection.name {
                crate::robots::UNAVAILABLE => classification.transient(),
                _ => classification,
            }
        }
        FetchError::Timeout { stage, .. } => {
            let name = format!("timeout_{}", stage.name().replace('-', "_"));
            // A timeout in the local queue is unrelated to the link.
            let verdict = match stage {
                Stage::Queue => Verdict::Unverifiable,
                _ => Verdict::Dead,
            };
            Classification::new(verdict, name, detail).transient()
        }
        FetchError::Busy { .. } => {
            Classification::new(Verdict::Unverifiable, name, detail).transient()
        }
        error if error.is_transient() => {
            Classification::new(Verdict::Dead, name, detail).transient()
        }
        // DNS failures can be transient, too.
        FetchError::NameNotFound { .. } | FetchError::BadResponse { .. } => {
            Classification::new(Verdict::Dead, name, detail).transient()
        }
        _ => Classification::new(Verdict::Dead, name, detail),
    }
}

pub(crate) fn is_html(head: &Head) -> bool {
    matches!(
        head.media_type().as_str(),
        "text/html" | "application/xhtml+xml" | "text/markdown" | ""
    )
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn http_status_codes_map_to_verdicts() {
        let check = |code: u16, verdict: Verdict, is_transient: bool| {
            let outcome = status(code);
            assert_eq!(
                (outcome.verdict, outcome.is_transient),
                (verdict, is_transient),
                "{code}"
            );
        };
        check(200, Verdict::Alive, false);
        check(204, Verdict::Alive, false);
        check(302, Verdict::Dead, false);
        check(403, Verdict::Blocked, false);
        check(404, Verdict::Dead, false);
        check(410, Verdict::Dead, false);
        check(405, Verdict::Unverifiable, false);
        check(429, Verdict::Throttled, true);
        check(500, Verdict::Dead, true);
        check(503, Verdict::Dead, true);
        check(999, Verdict::Blocked, false);
    }
}
