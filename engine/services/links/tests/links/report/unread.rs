//! The text report counts the pages of the checked sites that were not read.

use crate::report::sample;
use holdfast_links::report::{Format, Report, ReportOptions};
use holdfast_links_state::{
    job::{JobOptions, LinkResult},
    verdict::Verdict,
};

/// Returns whether a page that robots.txt disallows counts as not read. The job starts at three sites, of which the last
/// redirects to another host.
fn is_counted(source: Option<&str>, target: &str, configure: fn(&mut JobOptions)) -> bool {
    let results = [
        LinkResult {
            final_url: Some("https://www.blog.test/".to_owned()),
            ..sample::link(1, None, "http://blog.test/")
        },
        LinkResult {
            final_url: Some("https://elsewhere.test/".to_owned()),
            ..sample::link(2, Some("/"), "https://docs.example.org/away")
        },
        LinkResult {
            verdict: Some(Verdict::Unverifiable),
            reason: "robots".to_owned(),
            ..sample::link(3, source, target)
        },
    ];
    let mut job = sample::job(&results);
    job.start_urls.push("http://shop.test:8080/a".to_owned());
    job.start_urls.push("http://blog.test/".to_owned());
    configure(&mut job.options);
    let report = Report::whole(Format::Text, &job, &ReportOptions::default(), &results);
    report.contains("not read: 1 link disallowed by robots.txt")
}

#[test]
fn unread_pages_count_on_every_site_that_is_crawled() {
    let is_counted = |target| is_counted(Some("/"), target, |_| ());
    assert!(is_counted("https://docs.example.org/admin"));
    assert!(is_counted("http://shop.test:8080/admin"));
    assert!(is_counted("https://www.blog.test/admin"));
    assert!(!is_counted("http://shop.test/admin"));
    assert!(!is_counted("https://elsewhere.test/admin"));
    assert!(!is_counted("https://v2.docs.example.org/admin"));
}

#[test]
fn unread_pages_count_on_subdomains_that_are_crawled() {
    let is_counted = |target| is_counted(Some("/"), target, |options| options.subdomains = true);
    assert!(is_counted("https://v2.docs.example.org/admin"));
    assert!(!is_counted("https://otherdocs.example.org/admin"));
}

#[test]
fn outside_the_path_prefix_only_start_pages_count_as_unread() {
    let limit = |options: &mut JobOptions| options.path_prefix = Some("/v2/".to_owned());
    let is_counted = |source, target| is_counted(source, target, limit);
    assert!(is_counted(Some("/"), "https://docs.example.org/v2/admin"));
    assert!(!is_counted(Some("/"), "https://docs.example.org/admin"));
    assert!(is_counted(None, "http://shop.test:8080/a"));
}
