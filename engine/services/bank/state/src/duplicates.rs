//! Decides whether two files report the same line. Only lines of one account and amount are compared.

use crate::{
    command::Report,
    text::{folded_key, is_iban, name_words, words},
};
use holdfast_statement::Format;

/// The length from which a bank's reference is taken to be unique. Shorter ones may count within a statement.
const UNIQUE_REFERENCE: usize = 8;

/// How certain it is that two reports are the same line.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Similarity {
    Different,
    /// An operator must decide.
    Doubtful,
    /// Nothing tells them apart, but another pair may fit better.
    Similar,
    Identical,
}

/// A report, prepared for many comparisons.
pub(crate) struct Features {
    report: Report,
    name: Vec<String>,
    name_key: String,
    text: Vec<String>,
    text_key: String,
    iban: Option<String>,
}

/// Compares two optional values. Returns `None` unless both are present.
fn agree<T: PartialEq>(left: Option<T>, other: Option<T>) -> Option<bool> {
    Some(left? == other?)
}

/// Returns whether all items of one list are in the other, in either direction.
fn is_nested(left: &[String], other: &[String]) -> bool {
    let is_in = |part: &[String], superset: &[String]| {
        part.iter().all(|word| superset.binary_search(word).is_ok())
    };
    is_in(left, other) || is_in(other, left)
}

fn overlaps(left: &str, other: &str) -> bool {
    left.contains(other) || other.contains(left)
}

impl Features {
    pub fn of(report: &Report) -> Features {
        let line = &report.line;
        let name = line.name.as_deref().unwrap_or_default();
        Features {
            name: name_words(name),
            name_key: folded_key(name),
            text: words(&line.text),
            text_key: folded_key(&line.text),
            iban: line.account.clone().filter(|account| is_iban(account)),
            report: report.clone(),
        }
    }

    /// Compares a new report with all reports of a stored line. One in the same format decides alone.
    pub fn compare_with(&self, known: &[Features]) -> Similarity {
        let format = self.report.format;
        if let Some(same) = known.iter().find(|other| other.report.format == format) {
            return self.compare(same);
        }

        let all = known.iter().map(|other| self.compare(other));
        let best = |best: Similarity, next: Similarity| match best.min(next) {
            Similarity::Different => Similarity::Different,
            _ => best.max(next),
        };
        all.reduce(best).unwrap_or(Similarity::Different)
    }

    fn compare(&self, other: &Features) -> Similarity {
        let own = &self.report;
        let theirs = &other.report;
        // Some formats have only capital letters.
        let ids = (own.line.end_to_end.first()).zip(theirs.line.end_to_end.first());
        let end_to_end = ids.map(|(own, theirs)| own.eq_ignore_ascii_case(theirs));
        if end_to_end == Some(false)
            || agree(self.iban.as_ref(), other.iban.as_ref()) == Some(false)
        {
            return Similarity::Different;
        }

        let reference = agree(own.line.reference.as_ref(), theirs.line.reference.as_ref());
        let length = own.line.reference.as_ref().map_or(0, String::len);
        let evidence = Evidence {
            reference,
            has_unique_reference: reference == Some(true) && length >= UNIQUE_REFERENCE,
            has_end_to_end: end_to_end == Some(true),
        };
        if own.line.date != theirs.line.date {
            self.compare_across_days(other, evidence)
        } else if self.is_in_later_or_earlier_statement(other, evidence) {
            Similarity::Different
        } else if own.format == theirs.format {
            self.compare_within_format(other, evidence)
        } else {
            self.compare_across_formats(other, evidence)
        }
    }

    /// Returns whether the balances show that the two statements cover different parts of the day.
    fn is_in_later_or_earlier_statement(&self, other: &Features, evidence: Evidence) -> bool {
        let Some((own, theirs)) = self.report.balances.zip(other.report.balances) else {
            return false;
        };
        if own.start == theirs.start || own.end == theirs.end || own.before == theirs.before {
            return false;
        }
        // One may lie inside the other, with its lines in another order.
        let is_adjacent = own.start == theirs.end || own.end == theirs.start;
        is_adjacent || !evidence.has_unique_reference
    }

    fn compare_within_format(&self, other: &Features, evidence: Evidence) -> Similarity {
        if evidence.reference == Some(false) || !is_nested(&self.name, &other.name) {
            Similarity::Different
        } else if self.text == other.text && self.name_key == other.name_key {
            Similarity::Identical
        } else if is_nested(&self.text, &other.text) {
            Similarity::Similar
        } else if evidence.has_unique_reference {
            // The reference may be that of a batch.
            Similarity::Doubtful
        } else {
            Similarity::Different
        }
    }

    fn compare_across_formats(&self, other: &Features, evidence: Evidence) -> Similarity {
        let has_name = self.has_similar_name(other);
        let has_text = self.has_similar_text(other);
        let has_party = has_name || self.iban.is_some() && self.iban == other.iban;
        let has_id = evidence.has_unique_reference || evidence.has_end_to_end;
        if has_id {
            return match (has_party, has_text) {
                (true, true) => Similarity::Identical,
                (false, false) => Similarity::Doubtful,
                _ => Similarity::Similar,
            };
        }
        if !has_party && !self.name.iter().any(|word| other.name.contains(word)) {
            // A format may name the payment provider where another names the payer.
            let is_specific = has_text && self.numbers().next().is_some();
            return if is_specific && other.numbers().next().is_some() {
                Similarity::Doubtful
            } else {
                Similarity::Different
            };
        }

        let is_camt = |features: &Features| {
            let format = features.report.format;
            matches!(
                format,
                Some(Format::Camt052 | Format::Camt053 | Format::Camt054)
            )
        };
        // Only camt messages can be expected to share the bank's references.
        let has_other_reference =
            evidence.reference == Some(false) && is_camt(self) && is_camt(other);
        if !has_party || !has_text || has_other_reference {
            Similarity::Doubtful
        } else if self.text_key == other.text_key && self.name_key == other.name_key {
            Similarity::Identical
        } else {
            Similarity::Similar
        }
    }

    /// Compares lines of nearby days. One format may give the value date where another gives the booking date.
    fn compare_across_days(&self, other: &Features, evidence: Evidence) -> Similarity {
        let own = &self.report;
        let theirs = &other.report;
        if own.format == theirs.format || !self.has_similar_name(other) {
            Similarity::Different
        } else if evidence.has_unique_reference {
            Similarity::Similar
        } else if own.balances.is_some() && theirs.balances.is_some() {
            Similarity::Different
        } else if evidence.has_end_to_end {
            Similarity::Similar
        } else if !self.text.is_empty() && !other.text.is_empty() && self.has_similar_text(other) {
            Similarity::Doubtful
        } else {
            Similarity::Different
        }
    }

    /// Returns whether the names are the same, allowing for a format that shortens or omits them.
    fn has_similar_name(&self, other: &Features) -> bool {
        let is_cut = self.name_key.starts_with(&other.name_key)
            || other.name_key.starts_with(&self.name_key);
        is_cut || is_nested(&self.name, &other.name)
    }

    /// Returns whether one text contains the other, or at least all of its numbers.
    fn has_similar_text(&self, other: &Features) -> bool {
        let has_numbers_of = |superset: &Features, part: &Features| {
            let mut numbers = part.numbers().peekable();
            numbers.peek().is_some() && numbers.all(|number| superset.text_key.contains(number))
        };
        overlaps(&self.text_key, &other.text_key)
            || has_numbers_of(self, other)
            || has_numbers_of(other, self)
    }

    /// Returns the words of the text that may be invoice or customer numbers.
    fn numbers(&self) -> impl Iterator<Item = &String> {
        let words = self.text.iter();
        words.filter(|word| word.len() >= 4 && word.contains(char::is_numeric))
    }
}

/// The comparison of two reports' ids.
#[derive(Clone, Copy)]
struct Evidence {
    /// Whether the bank's references are equal, if both have one.
    reference: Option<bool>,
    has_unique_reference: bool,
    has_end_to_end: bool,
}

#[cfg(test)]
mod tests {
    use super::{Similarity::*, *};
    use crate::command::RunningBalances;
    use holdfast_money::Date;
    use holdfast_statement::{Format::*, Line};

    fn report(format: Format, reference: &str, name: &str, text: &str) -> Report {
        let mut line = Line::new(Date::new(2027, 1, 15).expect("a date"), 500);
        line.reference = (!reference.is_empty()).then(|| reference.to_owned());
        line.name = (!name.is_empty()).then(|| name.to_owned());
        line.text = text.to_owned();
        Report {
            format: Some(format),
            line,
            is_provisional: false,
            is_restricted: false,
            balances: None,
        }
    }

    fn compare(left: &Report, other: &Report) -> Similarity {
        let left = Features::of(left);
        let other = Features::of(other);
        assert_eq!(left.compare(&other), other.compare(&left));
        left.compare(&other)
    }

    #[test]
    fn reports_are_compared_on_fields_common_to_their_formats() {
        let known = report(Camt053, "B1", "Anna Müller KG", "INV-2027-0001");
        let cases = [
            (
                report(Camt053, "B1", "Anna Müller KG", "INV-2027-0001"),
                Identical,
            ),
            (
                report(Camt053, "B2", "Anna Müller KG", "INV-2027-0001"),
                Different,
            ),
            (
                report(Camt053, "B1", "Bert Müller KG", "INV-2027-0001"),
                Different,
            ),
            (
                report(Camt053, "B1", "Anna Müller KG", "INV-2027-00012"),
                Different,
            ),
            (
                report(Camt054, "", "Anna Müller KG", "INV-2027-0001"),
                Identical,
            ),
            (
                report(Camt054, "B2", "Anna Müller KG", "INV-2027-0001"),
                Doubtful,
            ),
            (
                report(Mt940, "77", "ANNA MUEL", "SEPA INV-2027-0 001"),
                Similar,
            ),
            (report(Bai2, "", "", "INV-2027-0001"), Similar),
            (report(Csv, "", "Anna Müller KG", "INV-2027-0002"), Doubtful),
            (report(Csv, "", "Bert Holz", "INV-2027-0002"), Different),
        ];
        for (new, expected) in cases {
            assert_eq!(compare(&new, &known), expected, "{new:?}");
        }
    }

    #[test]
    fn balances_distinguish_equal_payments_of_one_day() {
        let within = |start, before, end| Report {
            balances: Some(RunningBalances { start, before, end }),
            ..report(Mt940, "0001", "Anna", "Fee")
        };
        let first = within(0, 0, 500);
        let second = within(500, 500, 1000);

        assert_eq!(compare(&first, &second), Different);
        assert_eq!(compare(&first, &within(1000, 1000, 1500)), Different);
        assert_eq!(compare(&second, &within(0, 500, 1500)), Identical);
    }

    #[test]
    fn shifted_date_is_a_possible_duplicate_only_across_formats() {
        let known = report(Camt053, "", "Anna", "INV-2027-0001");
        for (format, expected) in [(Camt053, Different), (Csv, Doubtful)] {
            let mut later = report(format, "", "Anna", "INV-2027-0001");
            later.line.date = later.line.date.plus(1);
            assert_eq!(compare(&later, &known), expected);
        }
    }
}
