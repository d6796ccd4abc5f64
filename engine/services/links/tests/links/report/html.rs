//! What the page promises besides its looks.

use crate::report::sample;
use holdfast_links::report::{Format, Report, ReportOptions};

fn page() -> String {
    let results = sample::results();
    let options = ReportOptions::default();
    Report::whole(Format::Html, &sample::job(&results), &options, &results)
}

#[test]
fn html_report_loads_no_external_resources() {
    let page = page();
    for tag in [
        "<link",
        "<img",
        "<iframe",
        " src=",
        "@import",
        "url(",
        "fetch(",
        "XMLHttpRequest",
    ] {
        assert!(!page.contains(tag), "{tag}");
    }
    assert!(page.contains("default-src 'none'"));
}

#[test]
fn html_report_is_readable_without_javascript() {
    let page = page();
    assert!(page.contains("id=\"filter\" hidden"));
    assert!(!page.contains("<tr hidden"));
    assert!(page.contains("https://docs.example.org/help</a> instead."));
}
