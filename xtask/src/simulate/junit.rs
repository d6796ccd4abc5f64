//! A run as JUnit XML: one test case for each scenario and lane.

use super::{Outcome, Target};
use quick_xml::Writer;
use quick_xml::events::{BytesDecl, BytesText, Event};
use std::io;

/// The maximum number of problems shown per test case. `summary.json` lists all of them.
const MAX_PROBLEMS: usize = 20;

struct Case<'a> {
    target: &'a Target,
    seeds: u64,
    cpu_seconds: f64,
    problems: Vec<String>,
}

pub(super) fn xml(outcome: &Outcome) -> io::Result<Vec<u8>> {
    let cases: Vec<Case> = outcome
        .targets()
        .iter()
        .map(|target| Case::new(outcome, target))
        .collect();
    let count = |predicate: fn(&&Case) -> bool| cases.iter().filter(predicate).count().to_string();
    let totals = [
        ("name", "simulate".to_owned()),
        ("tests", cases.len().to_string()),
        ("failures", count(|case| !case.problems.is_empty())),
        ("errors", "0".to_owned()),
        ("skipped", count(|case| case.seeds == 0)),
        ("time", format!("{:.3}", outcome.seconds)),
    ];

    let mut writer = Writer::new_with_indent(Vec::new(), ' ', 2);
    writer.write_event(Event::Decl(BytesDecl::new("1.0", Some("UTF-8"), None)))?;
    writer
        .create_element("testsuites")
        .write_inner_content(|writer| {
            writer
                .create_element("testsuite")
                .with_attributes(totals.iter().map(|(name, value)| (*name, value.as_str())))
                .write_inner_content(|writer| cases.iter().try_for_each(|case| case.write(writer)))
                .map(drop)
        })?;
    Ok(writer.into_inner())
}

impl<'a> Case<'a> {
    fn new(outcome: &Outcome, target: &'a Target) -> Self {
        let mut problems = Vec::new();
        for failure in &outcome.failures {
            if target.holds(&failure.scenario, failure.lane) {
                problems.push(failure.to_string());
            }
        }
        for sample in &outcome.determinism {
            if target.holds(&sample.scenario, sample.lane) && !sample.divergences.is_empty() {
                problems.push(sample.to_string());
            }
        }
        for unreached in &outcome.unreached {
            if target.holds(&unreached.scenario, unreached.lane) && unreached.required {
                problems.push(format!("no seed reached the mark `{}`", unreached.mark));
            }
        }
        problems.truncate(MAX_PROBLEMS);

        let summary = outcome
            .summary
            .lanes
            .iter()
            .find(|lane| target.holds(&lane.scenario, lane.lane));
        Case {
            target,
            seeds: summary.map_or(0, |lane| lane.seeds),
            cpu_seconds: summary.map_or(0.0, |lane| lane.cpu_ms_per_seed * lane.seeds as f64 / 1e3),
            problems,
        }
    }

    fn write(&self, writer: &mut Writer<Vec<u8>>) -> io::Result<()> {
        // XML 1.0 cannot represent these, even escaped.
        let is_invalid = |character| matches!(character, '\0'..='\x08' | '\x0b'..='\x1f' | '\u{fffe}' | '\u{ffff}');
        let details = self.problems.join("\n\n").replace(is_invalid, "\u{fffd}");
        let case = writer.create_element("testcase").with_attributes([
            ("classname", self.target.scenario.as_str()),
            (
                "name",
                &format!("{} {}", self.target.scenario, self.target.info.lane),
            ),
            ("time", &format!("{:.3}", self.cpu_seconds)),
        ]);

        case.write_inner_content(|writer| {
            if let Some(message) = details.lines().next() {
                writer
                    .create_element("failure")
                    .with_attribute(("message", message))
                    .write_text_content(BytesText::new(&details))?;
            } else if self.seeds == 0 {
                writer.create_element("skipped").write_empty()?;
            }
            writer
                .create_element("system-out")
                .write_text_content(BytesText::new(&format!("{} seeds", self.seeds)))
                .map(drop)
        })
        .map(drop)
    }
}
