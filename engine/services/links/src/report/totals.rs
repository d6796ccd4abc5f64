use super::{Severity, severity, unchecked::is_suspected};
use crate::{LinkResult, Verdict};

/// The number of links per verdict.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Totals {
    /// In the order of [`Verdict::ALL`].
    by_verdict: [u64; Verdict::ALL.len()],
    /// The number of links that have no verdict yet.
    pending: u64,
    /// The number of suspected soft 404s, which are warnings although their verdict is [`Verdict::Unverifiable`].
    suspected: u64,
}

impl Totals {
    /// Counts one more link.
    pub fn add(&mut self, verdict: Option<Verdict>) {
        self.add_many(verdict, 1);
    }

    /// Counts one more result.
    pub(super) fn add_result(&mut self, result: &LinkResult) {
        self.add(result.verdict);
        self.suspected += u64::from(is_suspected(result));
    }

    /// Returns the number of unverifiable links that do not count as warnings.
    pub(super) fn not_checkable(&self) -> u64 {
        self.of(Verdict::Unverifiable)
            .saturating_sub(self.suspected)
    }

    /// Counts `count` more links.
    pub fn add_many(&mut self, verdict: Option<Verdict>, count: u64) {
        let counter = match verdict {
            Some(verdict) => &mut self.by_verdict[index(verdict)],
            None => &mut self.pending,
        };
        *counter = counter.saturating_add(count);
    }

    /// Subtracts `count` links.
    pub fn take_away(&mut self, verdict: Verdict, count: u64) {
        let counter = &mut self.by_verdict[index(verdict)];
        *counter = counter.saturating_sub(count);
    }

    /// Returns the number of links with `verdict`.
    pub fn of(&self, verdict: Verdict) -> u64 {
        self.by_verdict[index(verdict)]
    }

    /// Returns the number of links that have no verdict yet.
    pub fn pending(&self) -> u64 {
        self.pending
    }

    /// Returns the total number of links.
    pub fn links(&self) -> u64 {
        self.by_verdict.iter().sum::<u64>() + self.pending
    }

    /// Returns the number of broken links.
    pub fn broken(&self) -> u64 {
        self.with(Severity::Error)
    }

    /// Returns the number of links that may be broken, or that work but should be updated.
    pub fn warnings(&self) -> u64 {
        self.with(Severity::Warning) + self.with(Severity::Note) + self.suspected
    }

    /// Returns each verdict with a nonzero count, and that count, in the order of [`Verdict::ALL`].
    pub fn iter(&self) -> impl Iterator<Item = (Verdict, u64)> + '_ {
        let counts = Verdict::ALL.into_iter().zip(self.by_verdict);
        counts.filter(|(_, count)| *count > 0)
    }

    fn with(&self, requested: Severity) -> u64 {
        let matching = self.iter().filter(|(v, _)| severity(*v) == requested);
        matching.map(|(_, count)| count).sum()
    }
}

/// Returns the index of a verdict in [`Verdict::ALL`], which is in declaration order.
fn index(verdict: Verdict) -> usize {
    verdict as usize
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_verdict_has_its_own_counter() {
        let mut totals = Totals::default();
        for (n, verdict) in Verdict::ALL.into_iter().enumerate() {
            assert_eq!(index(verdict), n);
            totals.add_many(Some(verdict), n as u64 + 1);
        }
        totals.add(None);
        for (n, verdict) in Verdict::ALL.into_iter().enumerate() {
            assert_eq!(totals.of(verdict), n as u64 + 1);
        }
        assert_eq!(totals.links(), 66 + 1);
        assert_eq!(totals.broken(), 3 + 7 + 8 + 9 + 10);
        assert_eq!(totals.warnings(), 2 + 4 + 5 + 6);
        assert_eq!(totals.pending(), 1);
    }

    #[test]
    fn only_broken_verdicts_have_error_severity() {
        for verdict in Verdict::ALL {
            assert_eq!(verdict.is_broken(), severity(verdict) == Severity::Error);
        }
    }
}
