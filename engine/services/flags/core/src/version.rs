//! Semantic versions.

use semver::Version;
use std::cmp::Ordering;

/// A version comparison operator.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Range {
    Same,
    Other,
    Below,
    UpTo,
    Above,
    From,
    /// `^`: the same major version.
    Major,
    /// `~`: the same major and minor version.
    Minor,
}

impl Range {
    /// The list of operators, for error messages.
    pub const NAMES: &str = "=, !=, <, <=, >, >=, ^ and ~";

    pub fn named(name: &str) -> Option<Range> {
        Some(match name {
            "=" => Range::Same,
            "!=" => Range::Other,
            "<" => Range::Below,
            "<=" => Range::UpTo,
            ">" => Range::Above,
            ">=" => Range::From,
            "^" => Range::Major,
            "~" => Range::Minor,
            _ => return None,
        })
    }

    pub fn holds(self, left: &Version, other: &Version) -> bool {
        match self {
            Range::Major => left.major == other.major,
            Range::Minor => (left.major, left.minor) == (other.major, other.minor),
            // Build metadata is ignored (semver.org, section 10).
            _ => self.allows(left.cmp_precedence(other)),
        }
    }

    /// Returns whether `order` satisfies the operator.
    pub fn allows(self, order: Ordering) -> bool {
        match self {
            Range::Same => order.is_eq(),
            Range::Other => order.is_ne(),
            Range::Below => order.is_lt(),
            Range::UpTo => order.is_le(),
            Range::Above => order.is_gt(),
            Range::From => order.is_ge(),
            Range::Major | Range::Minor => false,
        }
    }
}

/// Parses a version leniently: `v1.2.3`, `1.2` and `1` are also accepted.
pub fn read(text: &str) -> Option<Version> {
    let text = text.strip_prefix(['v', 'V']).unwrap_or(text);
    if let Ok(version) = Version::parse(text) {
        return Some(version);
    }
    let number = |text: &str| {
        if text.bytes().all(|byte| byte.is_ascii_digit()) {
            text.parse().ok()
        } else {
            None
        }
    };
    let (major, minor) = text.split_once('.').unwrap_or((text, "0"));
    Some(Version::new(number(major)?, number(minor)?, 0))
}
