//! The expected findings of a link checker, and the comparison of actual findings with them.

use serde::{Deserialize, Serialize};
use std::collections::{BTreeMap, BTreeSet};

/// A checker's verdict on a target.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Verdict {
    /// The target exists.
    Alive,
    /// The target exists behind a permanent redirect (301, 308).
    Moved,
    /// The target is unavailable: 404, 410, a persistent error, no response, or an unknown host.
    Dead,
    /// The server blocks checkers, with a bot challenge or a login.
    Blocked,
    /// The server keeps responding with a request to retry later.
    Throttled,
    /// The request failed, then succeeded on retry.
    Flaky,
    /// The document exists, but the fragment's target does not.
    FragmentMissing,
    /// The server returns its "not found" page with status 200.
    Soft404,
    /// The redirects never terminate.
    RedirectLoop,
    /// The server's certificate is not trusted.
    TlsProblem,
    /// The link is not a valid URL.
    InvalidUrl,
    /// The site's robots.txt disallows the target.
    Excluded,
    /// The URL cannot be fetched, for example `mailto:`.
    Unverifiable,
}

impl Verdict {
    /// Returns whether the link needs repair, or `None` if that is unknown because the server denies access.
    pub fn is_broken(self) -> Option<bool> {
        use Verdict::*;
        match self {
            Dead | FragmentMissing | Soft404 | RedirectLoop | TlsProblem | InvalidUrl => Some(true),
            Alive | Moved | Flaky | Excluded | Unverifiable => Some(false),
            Blocked | Throttled => None,
        }
    }
}

/// The expected result for one link target.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Expectation {
    /// The target URL in WHATWG normal form, including the fragment, or the original text if it is not a valid URL.
    pub target: String,
    /// The acceptable verdicts, best first. Empty for a decoy, for which any report is wrong.
    pub verdicts: Vec<Verdict>,
    /// The case that created it, e.g. `redirect-loop`; `page` or `asset` for ordinary targets.
    pub case: String,
}

impl Expectation {
    /// Returns whether a checker must report the target as broken.
    pub fn is_fault(&self) -> bool {
        let mut verdicts = self.verdicts.iter();
        !self.verdicts.is_empty() && verdicts.all(|v| v.is_broken() == Some(true))
    }

    /// Returns whether a checker must not report the target as broken.
    pub fn is_fine(&self) -> bool {
        self.verdicts.iter().all(|v| v.is_broken() == Some(false))
    }
}

/// The expectations for all targets of a web.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Truth {
    /// The expectations, by target.
    targets: BTreeMap<String, Expectation>,
}

/// The score of a checker that reports only whether a link is broken.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Score {
    /// The case names of the reported faults.
    pub found: Vec<String>,
    /// The case names of the missed faults.
    pub missed: Vec<String>,
    /// The false positives, each with its case and target.
    pub false_alarms: Vec<String>,
    /// Reported targets that are not in the model.
    pub unknown: Vec<String>,
}

/// A wrong or missing verdict from a checker.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Mismatch {
    /// The link target.
    pub target: String,
    /// The case.
    pub case: String,
    /// The checker's verdict, if any.
    pub said: Option<Verdict>,
    /// The acceptable verdicts.
    pub right: Vec<Verdict>,
}

impl Truth {
    /// Adds the expectation for a target.
    ///
    /// # Panics
    /// Panics if the target already has different verdicts.
    pub(super) fn add(&mut self, target: &str, case: &str, verdicts: &[Verdict]) {
        let expectation = Expectation {
            target: target.to_string(),
            verdicts: verdicts.to_vec(),
            case: case.to_string(),
        };
        let known = self.targets.entry(target.to_string());
        let known = known.or_insert_with(|| expectation.clone());
        assert_eq!(known.verdicts, expectation.verdicts, "{target}");
    }

    /// Returns the expectation for a target.
    pub fn get(&self, target: &str) -> Option<&Expectation> {
        self.targets.get(target)
    }

    /// Returns all expectations, sorted by target.
    pub fn iter(&self) -> impl Iterator<Item = &Expectation> {
        self.targets.values()
    }

    /// Returns the number of faults.
    pub fn faults(&self) -> usize {
        self.iter().filter(|e| e.is_fault()).count()
    }

    /// Returns the subset for `targets`.
    pub fn only(&self, targets: &BTreeSet<String>) -> Truth {
        let retained = self.targets.iter().filter(|(t, _)| targets.contains(*t));
        Truth {
            targets: retained.map(|(t, e)| (t.clone(), e.clone())).collect(),
        }
    }

    /// Scores the targets that a checker reports as broken. URLs are normalized first. A fault counts as found only
    /// under its exact target, including the fragment.
    pub fn score<'a>(&self, broken: impl IntoIterator<Item = &'a str>) -> Score {
        let reported: BTreeSet<String> = broken.into_iter().map(normal).collect();
        let mut score = Score::default();
        for expectation in self.iter().filter(|e| e.is_fault()) {
            let side = if reported.contains(&expectation.target) {
                &mut score.found
            } else {
                &mut score.missed
            };
            side.push(expectation.case.clone());
        }
        for target in reported {
            match self.targets.get(&target) {
                None => score.unknown.push(target),
                Some(e) if e.is_fine() => {
                    score.false_alarms.push(format!("{} ({target})", e.case));
                }
                Some(_) => {}
            }
        }
        score
    }

    /// Compares verdicts with the expectations. Every target must have an acceptable verdict, and decoys must have
    /// none.
    pub fn mismatches(&self, said: &BTreeMap<String, Verdict>) -> Vec<Mismatch> {
        let said: BTreeMap<String, Verdict> = said.iter().map(|(t, v)| (normal(t), *v)).collect();
        let mismatches = self.iter().filter_map(|expectation| {
            let said = said.get(&expectation.target).copied();
            let right = match said {
                Some(verdict) => expectation.verdicts.contains(&verdict),
                None => expectation.verdicts.is_empty(),
            };
            (!right).then(|| Mismatch {
                target: expectation.target.clone(),
                case: expectation.case.clone(),
                said,
                right: expectation.verdicts.clone(),
            })
        });
        mismatches.collect()
    }
}

/// Normalizes a target to the form used in expectations.
pub fn normal(target: &str) -> String {
    url::Url::parse(target).map_or_else(|_| target.trim().to_string(), String::from)
}

#[cfg(test)]
mod tests {
    use super::*;
    use Verdict::*;

    fn expected() -> Truth {
        let mut expected = Truth::default();
        expected.add("http://a/gone", "gone", &[Dead]);
        expected.add("http://a/fine", "page", &[Alive]);
        expected.add("http://a/wall", "wall", &[Blocked]);
        expected.add("http://a/decoy", "decoy", &[]);
        expected
    }

    #[test]
    fn score_classifies_links_as_found_missed_or_false_alarm() {
        let score = expected().score(["http://a/gone", "http://a/wall"]);
        assert_eq!(score.found, ["gone"]);
        assert!(score.missed.is_empty() && score.false_alarms.is_empty());
        let score = expected().score(["HTTP://A/./fine", "http://a/decoy", "http://b/"]);
        assert_eq!(score.missed, ["gone"]);
        assert_eq!(score.false_alarms.len(), 2);
        assert_eq!(score.unknown, ["http://b/"]);
    }

    #[test]
    fn targets_require_the_correct_verdict_and_decoys_require_none() {
        let right = [("gone", Dead), ("fine", Alive), ("wall", Blocked)];
        let mut reported: BTreeMap<String, Verdict> =
            right.map(|(t, v)| (format!("http://a/{t}"), v)).into();
        assert_eq!(expected().mismatches(&reported), []);
        reported.insert("http://a/decoy".into(), Dead);
        reported.insert("http://a/fine".into(), Moved);
        reported.remove("http://a/gone");
        let mismatches = expected().mismatches(&reported);
        let mismatches: Vec<_> = mismatches
            .iter()
            .map(|m| (m.case.as_str(), m.said))
            .collect();
        let expected = [("decoy", Some(Dead)), ("page", Some(Moved)), ("gone", None)];
        assert_eq!(mismatches, expected);
    }
}
