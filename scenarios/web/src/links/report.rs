//! The text report of a job, which may have been downloaded during the faults. It must say what was not read or checked.

use super::expect::{JobContext, PropertyViolation};
use crate::links::web::{SCRIPT_PAGE, normal};
use holdfast_links_state::{job::LinkResult, verdict::Verdict};

const PROPERTY: &str = "right-report";

/// Checks the report of a completed job against the model and the job's results.
pub(super) fn check(
    context: &JobContext<'_>,
    rows: &[LinkResult],
    report: &str,
) -> Result<(), PropertyViolation> {
    let is_script_page = |row: &LinkResult| {
        let expectation = context.web.truth().get(&normal(&row.target));
        expectation.is_some_and(|expectation| expectation.case == SCRIPT_PAGE)
    };
    let own = Vec::from_iter(rows.iter().filter(|row| context.is_inside(&row.target)));
    let count_own =
        |is_unread: &dyn Fn(&LinkResult) -> bool| own.iter().filter(|row| is_unread(row)).count();

    let disallowed = count_own(&|row| row.reason == "robots");
    expect_count(
        report,
        "not read: ",
        " disallowed by robots.txt",
        disallowed,
    )?;
    let protected = count_own(&|row| row.status == Some(401));
    expect_count(report, "not read: ", " require authentication", protected)?;
    // A page beyond the depth limit is not parsed.
    if context.reads_all_pages() {
        let scripted = count_own(&|row| is_script_page(row) && row.verdict == Some(Verdict::Alive));
        expect_count(report, "not read: ", " need JavaScript", scripted)?;
    }

    let skipped = rows.iter().filter(|row| row.reason == "external").count();
    expect_count(report, "not checked: ", " skipped on request", skipped)?;
    if let Some(line) = report.lines().find(|line| line.contains("  external  ")) {
        let message = format!("expected a skipped link to be only counted, got `{line}`");
        return Err((PROPERTY, message));
    }

    let summary = report.lines().last().unwrap_or_default();
    if !summary.contains(&format!("; {} link", rows.len())) {
        let message = format!(
            "expected a summary of {} links, got `{summary}`",
            rows.len()
        );
        return Err((PROPERTY, message));
    }
    Ok(())
}

/// Checks the number with which a part of a line begins, as in `not read: 2 links disallowed by robots.txt, ...`. A part that
/// is absent counts as 0.
fn expect_count(
    report: &str,
    label: &str,
    ending: &str,
    expected: usize,
) -> Result<(), PropertyViolation> {
    let line = report.lines().find_map(|line| line.strip_prefix(label));
    let line = line.unwrap_or_default();
    let part = line.split(", ").find(|part| part.ends_with(ending));
    let number = part.and_then(|part| part.split(' ').next()?.parse().ok());
    if number.unwrap_or(0) == expected {
        return Ok(());
    }
    let message = format!("expected {expected} links for `{ending}`, got `{label}{line}`");
    Err((PROPERTY, message))
}
