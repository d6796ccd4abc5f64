//! The planted bugs of `holdfast-links`.

use serde::{Deserialize, Serialize};

/// A planted bug in the link checker or its HTTP client. Has an effect only when debug assertions are enabled.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub enum Mutant {
    /// A redirect back to a URL counts as a loop, even if cookies were set in between.
    LoopWithoutCookies,
    /// The interval between requests to a host is measured by the wall clock.
    GapByWallClock,
    /// A checker that takes over does not re-read the hosts' crawl delays.
    DelayForgotten,
    /// The robots.txt of one host is applied to all hosts.
    RobotsShared,
    /// Fragments are compared without percent-decoding.
    FragmentsUndecoded,
    /// A cancelled job leaves its rows in the outbox, and a verdict is counted each time it arrives.
    CountedTwice,
    /// `Retry-After` is ignored, and the normal retry delay is used.
    RetryAfterIgnored,
    /// An origin keeps the request interval of the job that fetched its robots.txt, ignoring that of later jobs.
    GapOfTheFirst,
}

impl Mutant {
    /// Whether this is the planted bug.
    pub fn is_in(self, planted: Option<Mutant>) -> bool {
        crate::ENABLED && planted == Some(self)
    }
}
