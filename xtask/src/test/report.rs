//! The status of each test, and the overall verdict.

use super::ALLOWED_SKIPS;
use crate::XtaskError;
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
}

#[derive(Debug, Default)]
pub struct Report {
    /// Keyed by binary id and test name, separated by a space.
    tests: BTreeMap<String, Status>,
    /// Failures other than those of tests, such as a build error.
    pub broken: Vec<String>,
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

    /// Reads the lines that [`super::skip`] wrote. A skip never hides a failure.
    pub fn read_skips(&mut self, lines: &str) {
        for (test, reason) in lines.lines().filter_map(|line| line.split_once('\t')) {
            let status = self.tests.entry(test.to_owned()).or_insert(Status::Passed);
            if *status == Status::Passed {
                *status = Status::Skipped(reason.to_owned());
            }
        }
    }

    /// Fails the run for each test that did not run and has no reason in `allowed`.
    pub fn reject_skips_except(&mut self, allowed: &BTreeMap<String, String>) {
        for (test, status) in &self.tests {
            let reason = match status {
                Status::Passed | Status::Failed => continue,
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

    fn with(&self, wanted: Status) -> Vec<&String> {
        self.tests
            .iter()
            .filter_map(|(test, status)| (*status == wanted).then_some(test))
            .collect()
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
        let verdict = if self.passed() { "PASSED" } else { "FAILED" };
        let [passed, failed, ignored] =
            [Status::Passed, Status::Failed, Status::Ignored].map(|status| self.with(status).len());
        let skipped = self.skips().count();
        lines.push(format!("test: {verdict}, {passed} passed, {failed} failed, {skipped} skipped, {ignored} ignored\n"));
        lines.join("\n")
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
            "\nSKIPPED 1: no curl\nto enable: install curl\ntest: PASSED, 1 passed, 0 failed, 1 skipped, 0 ignored\n"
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
