//! The status of each test, and the overall verdict.

use super::ALLOWED_SKIPS;
use crate::XtaskError;
use holdfast_fixtures::ENGINE;
use holdfast_fixtures::LEFT_OUT;
use std::collections::BTreeMap;

/// The summary lists at most this many reasons for skips.
const MAX_REASONS: usize = 5;

#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Status {
    Passed,
    Failed,
    /// Marked `#[ignore]`.
    Ignored,
    /// Skipped some or all of its checks, for the given reason.
    Skipped(String),
    /// Some or all of its checks belong to a tier that was not selected.
    LeftOut,
    /// A test of the core that waits for the `engine` binary.
    Deferred,
}

#[derive(Debug, Default)]
pub struct Report {
    /// Keyed by binary id and test name, separated by a space.
    tests: BTreeMap<String, Status>,
    /// Failures other than those of tests, such as a build error.
    pub broken: Vec<String>,
    /// Why tests were left out, and how to run them.
    pub left_out_reason: &'static str,
}

impl Report {
    pub fn set(&mut self, binary: &str, name: &str, status: Status) {
        self.tests.insert(format!("{binary} {name}"), status);
    }

    /// Marks the tests that passed according to nextest.
    pub fn read_junit(&mut self, xml: &str) -> Result<(), XtaskError> {
        let document = roxmltree::Document::parse(xml)
            .map_err(|error| XtaskError::Usage(format!("invalid report from nextest: {error}")))?;
        for case in document
            .descendants()
            .filter(|node| node.has_tag_name("testcase"))
        {
            let mut tags = case.children().map(|child| child.tag_name().name());
            if !tags.any(|tag| matches!(tag, "failure" | "error" | "skipped")) {
                let attribute = |name| case.attribute(name).unwrap_or_default();
                self.set(attribute("classname"), attribute("name"), Status::Passed);
            }
        }
        Ok(())
    }

    /// Reads the output of `cargo test --doc`.
    pub fn read_doc_tests(&mut self, output: &str) {
        for (name, result) in output
            .lines()
            .filter_map(|line| line.strip_prefix("test ")?.rsplit_once(" ... "))
        {
            let status = match result {
                "ok" => Status::Passed,
                "ignored" => Status::Ignored,
                _ => Status::Failed,
            };
            self.set("doc", name, status);
        }
    }

    /// Reads the lines that [`super::skip`] wrote. A skip never hides a failure, and is not hidden by a part that is left out.
    pub fn read_skips(&mut self, lines: &str) {
        for (test, reason) in lines.lines().filter_map(|line| line.split_once('\t')) {
            let status = self.tests.entry(test.to_owned()).or_insert(Status::Passed);
            *status = match status {
                Status::Passed if reason == LEFT_OUT => Status::LeftOut,
                Status::Passed | Status::LeftOut if reason != LEFT_OUT => {
                    Status::Skipped(reason.to_owned())
                }
                _ => continue,
            };
        }
    }

    /// Marks the tests that were skipped for lack of the `engine` binary as deferred, and returns them.
    pub fn defer_engine_tests(&mut self) -> Vec<String> {
        let mut deferred = Vec::new();
        for (test, status) in &mut self.tests {
            if matches!(status, Status::Skipped(reason) if reason.contains(ENGINE)) {
                *status = Status::Deferred;
                deferred.push(test.clone());
            }
        }
        deferred
    }

    pub fn is_empty(&self) -> bool {
        self.tests.is_empty()
    }

    /// Fails the run for each skipped or ignored test that has no reason in `allowed`.
    pub fn reject_skips_except(&mut self, allowed: &BTreeMap<String, String>) {
        for (test, status) in &self.tests {
            let reason = match status {
                Status::Passed | Status::Failed | Status::LeftOut | Status::Deferred => continue,
                Status::Ignored => "#[ignore]",
                Status::Skipped(reason) => reason,
            };
            if allowed.get(test).is_none_or(String::is_empty) {
                self.broken.push(format!(
                    "{test} did not run ({reason}) and is not in {ALLOWED_SKIPS}"
                ));
            }
        }
    }

    /// Returns whether the run passed. A filter that matches no test fails the run.
    pub fn passed(&self) -> bool {
        !self.tests.is_empty() && self.broken.is_empty() && self.with(Status::Failed).is_empty()
    }

    fn with(&self, expected: Status) -> Vec<&String> {
        self.tests
            .iter()
            .filter_map(|(test, status)| (*status == expected).then_some(test))
            .collect()
    }

    fn left_out(&self) -> Vec<&String> {
        [self.with(Status::LeftOut), self.with(Status::Deferred)].concat()
    }

    /// Formats the tests that were left out: why, and how many of each package.
    fn left_out_lines(&self) -> Vec<String> {
        let needs_engine = "they need the `engine` binary; a run without --core includes them";
        let mut lines = Vec::new();
        for (status, reason) in [
            (Status::LeftOut, self.left_out_reason),
            (Status::Deferred, needs_engine),
        ] {
            let tests = self.with(status);
            let mut counts: BTreeMap<&str, usize> = BTreeMap::new();
            for package in tests
                .iter()
                .filter_map(|test| test.split([':', ' ']).next())
            {
                *counts
                    .entry(package.trim_start_matches("holdfast-"))
                    .or_default() += 1;
            }
            if !tests.is_empty() {
                let counts = Vec::from_iter(
                    counts
                        .iter()
                        .map(|(package, count)| format!("{package} {count}")),
                );
                lines.push(format!(
                    "LEFT OUT {}: {reason}\n  {}",
                    tests.len(),
                    counts.join(", ")
                ));
            }
        }
        lines
    }

    fn skips(&self) -> impl Iterator<Item = (&String, &String)> {
        self.tests.iter().filter_map(|(test, status)| match status {
            Status::Skipped(reason) => Some((test, reason)),
            _ => None,
        })
    }

    pub fn json(&self) -> serde_json::Value {
        let skipped: Vec<_> = self
            .skips()
            .map(|(test, reason)| format!("{test}: {reason}"))
            .collect();
        serde_json::json!({
            "passed": self.passed(),
            "passed_tests": self.with(Status::Passed).len(),
            "failed_tests": self.with(Status::Failed).len(),
            "ignored_tests": self.with(Status::Ignored).len(),
            "failures": self.with(Status::Failed),
            "broken": self.broken,
            "skipped": skipped,
            "left_out": self.left_out(),
        })
    }

    /// Formats the closing lines: skips with `hints` on how to enable them, failures, and the counts.
    pub fn text(&self, hints: &[String]) -> String {
        let mut counts: BTreeMap<&str, usize> = BTreeMap::new();
        for (_, reason) in self.skips() {
            *counts.entry(reason).or_default() += 1;
        }
        let mut reasons = Vec::from_iter(counts);
        reasons.sort_by_key(|(_, count)| std::cmp::Reverse(*count));

        let mut lines = vec![String::new()];
        lines.extend(self.left_out_lines());
        for (reason, count) in reasons.iter().take(MAX_REASONS) {
            lines.push(format!("SKIPPED {count}: {reason}"));
        }
        let others: usize = reasons
            .iter()
            .skip(MAX_REASONS)
            .map(|(_, count)| count)
            .sum();
        if others > 0 {
            lines.push(format!(
                "SKIPPED {others} for other reasons; --json lists all"
            ));
        }
        if !reasons.is_empty() {
            lines.extend(hints.iter().map(|hint| format!("to enable: {hint}")));
        }

        for failure in self.with(Status::Failed).into_iter().chain(&self.broken) {
            lines.push(format!("FAILED: {failure}"));
        }
        if self.tests.is_empty() && self.broken.is_empty() {
            lines.push("FAILED: no test matches".into());
        }
        lines.push(format!("test: {}\n", self.counts()));
        lines.join("\n")
    }

    /// Formats the verdict and the number of tests with each status.
    pub fn counts(&self) -> String {
        let verdict = if self.passed() { "PASSED" } else { "FAILED" };
        let [passed, failed, ignored] =
            [Status::Passed, Status::Failed, Status::Ignored].map(|status| self.with(status).len());
        let skipped = self.skips().count();
        let left_out = self.left_out().len();
        format!(
            "{verdict}, {passed} passed, {failed} failed, {skipped} skipped, {ignored} ignored, {left_out} left out"
        )
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn report(tests: &[(&str, Status)]) -> Report {
        let mut report = Report::default();
        for (name, status) in tests {
            report.set("kv", name, status.clone());
        }
        report
    }

    #[test]
    fn a_skipped_test_counts_once_and_not_as_passed() {
        let mut report = report(&[("a", Status::Passed), ("b", Status::Passed)]);
        report.read_skips("kv b\tno curl\nkv b\tno psql\n");
        assert_eq!(
            report.text(&["install curl".into()]),
            "\nSKIPPED 1: no curl\nto enable: install curl\ntest: PASSED, 1 passed, 0 failed, 1 skipped, 0 ignored, 0 left out\n"
        );
    }

    #[test]
    fn excluded_test_counts_as_neither_passed_nor_skipped() {
        let mut report = report(&["a", "b", "c"].map(|name| (name, Status::Passed)));
        report.read_skips(&format!("kv a\t{LEFT_OUT}\nkv b\t{ENGINE} is not set\n"));
        assert_eq!(report.defer_engine_tests(), ["kv b"]);
        report.reject_skips_except(&BTreeMap::new());
        assert_eq!(
            report.counts(),
            "PASSED, 1 passed, 0 failed, 0 skipped, 0 ignored, 2 left out"
        );
    }

    #[test]
    fn partial_exclusion_hides_neither_a_failure_nor_a_skip() {
        let mut report = report(&[("a", Status::Failed), ("b", Status::Passed)]);
        report.read_skips(&format!(
            "kv a\t{LEFT_OUT}\nkv b\t{LEFT_OUT}\nkv b\tno data\n"
        ));
        assert_eq!(
            report.counts(),
            "FAILED, 0 passed, 1 failed, 1 skipped, 0 ignored, 0 left out"
        );
    }

    #[test]
    fn a_skip_does_not_hide_a_failure() {
        let mut report = report(&[("a", Status::Failed)]);
        report.read_skips("kv a\tno curl\n");
        assert!(!report.passed());
    }

    #[test]
    fn strict_mode_needs_a_reason_for_each_test_that_did_not_run() {
        for status in [Status::Ignored, Status::Skipped("no curl".into())] {
            for (listed, reason, passes) in [
                ("kv a", "slow", true),
                ("kv a", "", false),
                ("kv ab", "slow", false),
            ] {
                let mut report = report(&[("a", status.clone())]);
                report.reject_skips_except(&[(listed.into(), reason.into())].into());
                assert_eq!(report.passed(), passes, "{report:?}");
            }
        }
    }

    #[test]
    fn only_tests_that_the_runner_reports_as_passed_pass() {
        let mut report = report(&["a", "b", "c", "d"].map(|name| (name, Status::Failed)));
        let xml = r#"<testsuite><testcase classname="kv" name="a"/>
            <testcase classname="kv" name="b"><failure/></testcase>
            <testcase classname="kv" name="c"><error/></testcase></testsuite>"#;
        report.read_junit(xml).unwrap();
        report.read_doc_tests(
            "test x.rs - f (line 1) ... ok\ntest y.rs ... FAILED\ntest result: FAILED.\n",
        );
        assert_eq!(
            report.with(Status::Passed),
            ["doc x.rs - f (line 1)", "kv a"]
        );
        assert_eq!(
            report.with(Status::Failed),
            ["doc y.rs", "kv b", "kv c", "kv d"]
        );
    }

    #[test]
    fn no_tests_or_a_build_error_is_a_failure() {
        assert!(!report(&[]).passed());
        let mut report = report(&[("a", Status::Passed)]);
        report.broken.push("no build".into());
        assert!(report.text(&[]).contains("FAILED: no build\ntest: FAILED"));
    }
}
