//! External links that were not checked appear in every report.

use crate::report::sample;
use holdfast_links::report::{Format, Report, ReportOptions};
use holdfast_links_state::{job::LinkResult, verdict::Verdict};

/// The reason and target of unverifiable links, and whether a report lists them.
const LINKS: [(&str, &str, bool); 8] = [
    ("robots", "https://code.test/tree/main", true),
    ("max_targets", "//cdn.test/a.js", true),
    ("scheme_ftp", "ftp://files.test/a", true),
    ("timeout_queue", "https://slow.test/", true),
    ("suspected_soft_404", "https://docs.example.org/maybe", true),
    ("excluded", "https://social.test/", false),
    ("robots", "https://docs.example.org/admin", false),
    ("scheme_mailto", "mailto:a@b.test", false),
];

fn report(format: Format) -> String {
    let result = |((reason, target, _), id): ((&str, &str, bool), u64)| LinkResult {
        verdict: Some(Verdict::Unverifiable),
        reason: reason.to_owned(),
        ..sample::link(id, Some("/"), target)
    };
    let results: Vec<LinkResult> = LINKS.into_iter().zip(1..).map(result).collect();
    Report::whole(
        format,
        &sample::job(&results),
        &ReportOptions::default(),
        &results,
    )
}

#[test]
fn reports_that_omit_working_links_list_unchecked_ones() {
    for format in [Format::Text, Format::Html, Format::Sarif] {
        let report = report(format);
        for (_, target, is_listed) in LINKS {
            assert_eq!(report.contains(target), is_listed, "{target} in {report}");
        }
    }
}

#[test]
fn summary_counts_unchecked_links_by_cause() {
    let report = report(Format::Text);
    let counts = "not checked: 1 external link disallowed by robots.txt, 1 external link over a limit, \
        1 external link skipped on request, 1 external link with an unsupported scheme, \
        1 external link without a conclusive response\n";
    assert!(report.contains(counts), "{report}");
    assert!(
        report.contains("1 with a warning, 7 not checkable"),
        "{report}"
    );
}
