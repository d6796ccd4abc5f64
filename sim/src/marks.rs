//! Coverage marks: situations that a scenario must reach. A workload in which no leader is ever killed proves nothing
//! about failover.
//!
//! A scenario declares its marks in one list. Code reports a mark with [`sometimes!`](crate::sometimes), which resolves
//! its index at compile time, or with [`Marks::hit`] for dynamic names. A declared mark that no run of a suite reaches
//! fails the suite.

use std::collections::BTreeMap;

/// The index of a mark in its scenario's list.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Mark(usize);

impl Mark {
    /// Finds `name` in `names`. In a `const` context, an undeclared name is a compile error.
    ///
    /// # Panics
    /// Panics if the name is not declared.
    pub const fn of(names: &[&str], name: &str) -> Mark {
        let mut index = 0;
        while index < names.len() {
            if same(names[index].as_bytes(), name.as_bytes()) {
                return Mark(index);
            }
            index += 1;
        }
        panic!("the mark is not declared by the scenario");
    }
}

const fn same(a: &[u8], b: &[u8]) -> bool {
    if a.len() != b.len() {
        return false;
    }
    let mut at = 0;
    while at < a.len() {
        if a[at] != b[at] {
            return false;
        }
        at += 1;
    }
    true
}

/// The hit count of each declared mark in one run.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Marks {
    names: &'static [&'static str],
    counts: Vec<u64>,
    /// Counts of undeclared marks; `None` if they are not allowed.
    others: Option<BTreeMap<String, u64>>,
}

impl Marks {
    /// Creates counters with no marks reached.
    pub fn new(names: &'static [&'static str]) -> Self {
        Marks {
            names,
            counts: vec![0; names.len()],
            others: None,
        }
    }

    /// Allows undeclared marks.
    pub fn and_any(self) -> Self {
        Marks {
            others: Some(BTreeMap::new()),
            ..self
        }
    }

    /// Counts a hit of the mark, at the cost of one addition.
    #[inline]
    pub fn reached(&mut self, mark: Mark) {
        self.counts[mark.0] += 1;
    }

    /// Counts a hit of the named mark, using a linear search.
    ///
    /// # Panics
    /// Panics if the name is not declared and undeclared marks are not allowed, since a misspelt mark would never be
    /// counted.
    pub fn hit(&mut self, name: &str) {
        match self.names.iter().position(|declared| *declared == name) {
            Some(index) => self.counts[index] += 1,
            None => match &mut self.others {
                Some(others) => *others.entry(name.to_owned()).or_default() += 1,
                None => panic!(
                    "the mark `{name}` is not declared by this scenario: add it to `Settings::marks`"
                ),
            },
        }
    }

    /// Returns whether the mark can be [hit](Marks::hit).
    #[cfg(madsim)]
    pub(crate) fn accepts(&self, name: &str) -> bool {
        self.others.is_some() || self.names.contains(&name)
    }

    /// Returns the hit count of the named mark, or `None` if it is not declared.
    pub fn count(&self, name: &str) -> Option<u64> {
        let index = self.names.iter().position(|declared| *declared == name)?;
        Some(self.counts[index])
    }

    /// Returns all declared marks with their counts, including zeros, in the format of a
    /// [`SeedRecord`](holdfast_record::SeedRecord).
    pub fn counts(&self) -> BTreeMap<String, u64> {
        self.names
            .iter()
            .map(|name| name.to_string())
            .zip(self.counts.iter().copied())
            .chain(self.others.clone().into_iter().flatten())
            .collect()
    }
}

/// Reports that a mark was reached: `sometimes!(world.marks, MARKS, "leader killed")`.
///
/// `MARKS` is the `const` list that the scenario declares; a name that is not in it does not compile.
#[macro_export]
macro_rules! sometimes {
    ($marks:expr, $names:expr, $name:literal) => {{
        const MARK: $crate::marks::Mark = $crate::marks::Mark::of($names, $name);
        $marks.reached(MARK);
    }};
}

#[cfg(test)]
mod tests {
    use super::*;

    const NAMES: &[&str] = &["leader killed", "leader paused", "log repaired"];

    #[test]
    fn counts_include_unreached_marks() {
        let mut marks = Marks::new(NAMES);
        sometimes!(marks, NAMES, "leader paused");
        marks.hit("leader paused");
        marks.hit("log repaired");
        let counts: Vec<_> = marks.counts().into_iter().collect();
        assert_eq!(
            counts,
            [
                ("leader killed".to_string(), 0),
                ("leader paused".to_string(), 2),
                ("log repaired".to_string(), 1),
            ]
        );
        assert_eq!(marks.count("leader killed"), Some(0));
        assert_eq!(marks.count("leader thrilled"), None);
    }

    #[test]
    #[should_panic(expected = "`leader thrilled` is not declared")]
    fn a_misspelt_mark_panics() {
        Marks::new(NAMES).hit("leader thrilled");
    }
}
