//! The format of the tables in `data/`: lines, columns, rule ids and severities.

/// The official id of a rule.
pub(crate) type RuleId = &'static str;

/// The severity of a rule violation. Reports list findings in this order.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Severity {
    Fatal,
    Warning,
}

impl Severity {
    /// Parses the severity letter used in the tables.
    pub fn from_letter(letter: &str) -> Option<Self> {
        match letter {
            "F" => Some(Self::Fatal),
            "W" => Some(Self::Warning),
            _ => None,
        }
    }

    pub fn is_fatal(self) -> bool {
        self == Self::Fatal
    }
}

/// Returns the lines of a data file that are neither blank nor comments.
pub(crate) fn data_lines(file: &'static str) -> impl Iterator<Item = &'static str> {
    file.lines()
        .filter(|line| !line.is_empty() && !line.starts_with('#'))
}

/// Splits the first column off a line of a data file.
pub(crate) fn column(line: &str) -> (&str, &str) {
    let (first, rest) = line
        .split_once(' ')
        .expect("a line of a table has all its columns");
    (first, rest.trim_ascii_start())
}
