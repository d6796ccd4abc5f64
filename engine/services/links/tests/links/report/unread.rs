//! The text report counts the pages of the checked sites that were not read.

use crate::report::sample;
use holdfast_links::{
    LinkResult, Verdict,
    report::{Format, Report, ReportOptions},
};

/// Returns whether a page that robots.txt disallows counts as not read, in a job that starts at two sites.
fn is_counted(target: &str, subdomains: bool) -> bool {
    let results = [LinkResult {
        verdict: Some(Verdict::Unverifiable),
        reason: "robots".to_owned(),
        ..sample::link(1, Some("/"), target)
    }];
    let mut job = sample::job(&results);
    job.start_urls.push("http://shop.test:8080/a".to_owned());
    job.options.subdomains = subdomains;
    let report = Report::whole(Format::Text, &job, &ReportOptions::default(), &results);
    report.contains("not read: 1 link disallowed by robots.txt")
}

#[test]
fn unread_pages_count_on_every_site_that_is_crawled() {
    assert!(is_counted("https://docs.example.org/admin", false));
    assert!(is_counted("http://shop.test:8080/admin", false));
    assert!(is_counted("https://v2.docs.example.org/admin", true));
    assert!(!is_counted("https://v2.docs.example.org/admin", false));
    assert!(!is_counted("http://shop.test/admin", true));
    assert!(!is_counted("https://otherdocs.example.org/admin", true));
}
