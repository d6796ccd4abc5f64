//! The page of a whole run.

use super::{STYLE, chips, escape, fill};
use crate::summary::{FailureSummary, LaneSummary, MarkSummary, Summary};
use crate::table::{grouped, short, three_digits};
use holdfast_record::Lane;
use std::collections::BTreeMap;

const TEMPLATE: &str = include_str!("overview.html");
pub(super) const OVERVIEW_STYLE: &str = include_str!("overview.css");

/// What the page of a run shows.
#[derive(Clone, Copy, Debug)]
pub struct Overview<'a> {
    /// Whether nothing is wrong.
    pub passed: bool,
    /// The run in one line.
    pub verdict: &'a str,
    /// The run in numbers.
    pub summary: &'a Summary,
    /// The scenarios, by name.
    pub scenarios: &'a BTreeMap<&'a str, Looked<'a>>,
    /// Seeds that have pages of their own.
    pub shown: &'a [Shown],
}

/// What a scenario is about.
#[derive(Clone, Copy, Debug)]
pub struct Looked<'a> {
    /// What runs in it, in one line.
    pub description: &'a str,
    /// The kinds of bug that it looks for.
    pub finds: &'a [String],
}

/// A seed that has a page of its own.
#[derive(Clone, Debug)]
pub struct Shown {
    /// The scenario.
    pub scenario: String,
    /// The lane.
    pub lane: Lane,
    /// The seed.
    pub seed: u64,
    /// The page, a file in the same folder.
    pub file: String,
}

/// The whole page. All text is escaped: none of it can become markup or script.
pub fn overview(run: &Overview<'_>) -> String {
    let lanes = &run.summary.lanes;
    let places: String = lanes.iter().map(|lane| place(lane, run.shown)).collect();
    let details: String = lanes.iter().map(|lane| detail(lane, run.summary)).collect();
    let finds = run.scenarios.iter().map(|(name, looked)| {
        let (about, kinds) = (escape(looked.description), looked.finds.join(", "));
        let (name, kinds) = (escape(name), escape(&kinds));
        format!("<li><b>{name}</b>, {about}. Looked for: {kinds}</li>")
    });
    let fields = [
        ("title", format!("Simulation: {}", escape(run.verdict))),
        ("style", [STYLE, OVERVIEW_STYLE].concat()),
        ("class", if run.passed { "passed" } else { "failed" }.into()),
        ("verdict", escape(run.verdict)),
        ("failures", failures(&run.summary.failures, run.shown)),
        ("places", places),
        ("finds", format!("<ul>{}</ul>", finds.collect::<String>())),
        ("details", details),
    ];
    fill(TEMPLATE, &fields)
}

fn place(lane: &LaneSummary, shown: &[Shown]) -> String {
    let here = shown
        .iter()
        .filter(|page| page.scenario == lane.scenario && page.lane == lane.lane);
    let links: Vec<String> = here.map(link).collect();
    let struck = |(kind, _): &(&String, &u64)| !kind.starts_with("packet");
    let faults = lane.faults.iter().filter(struck).map(|(_, count)| count);
    let broken = match lane.failures {
        0 => "<td class=\"n\">0</td>".to_owned(),
        n => format!("<td class=\"n bad\">{}</td>", grouped(n)),
    };
    let cells = [
        grouped(lane.operations),
        short(lane.messages as f64),
        grouped(faults.sum()),
        format!("{}×", short(lane.speedup)),
    ];
    let cells = cells.map(|cell| format!("<td class=\"n\">{cell}</td>"));
    format!(
        "<tr><td>{}</td><td>{}</td><td class=\"n\">{}</td>{broken}<td class=\"n\">{} h</td>{}<td>{}</td></tr>\n",
        escape(&lane.scenario),
        lane.lane,
        grouped(lane.seeds),
        three_digits(lane.simulated_hours),
        cells.concat(),
        links.join(", "),
    )
}

fn link(page: &Shown) -> String {
    format!("<a href=\"{}\">seed {}</a>", escape(&page.file), page.seed)
}

fn failures(rows: &[FailureSummary], shown: &[Shown]) -> String {
    if rows.is_empty() {
        return String::new();
    }
    let rows = rows.iter().map(|row| {
        let page = shown.iter().find(|page| {
            (&page.scenario, page.lane, page.seed) == (&row.scenario, row.lane, row.first_seed)
        });
        format!(
            "<li><b>{}</b> in {} of {} {}, first in {}<pre>{}</pre></li>",
            escape(&row.property),
            match row.seeds {
                1 => "one seed".to_owned(),
                n => format!("{} seeds", grouped(n)),
            },
            escape(&row.scenario),
            row.lane,
            page.map_or_else(|| format!("seed {}", row.first_seed), link),
            escape(&row.message)
        )
    });
    let rows: String = rows.collect();
    format!("<section><h2>What broke</h2><ul>{rows}</ul></section>")
}

fn detail(lane: &LaneSummary, summary: &Summary) -> String {
    let here = |mark: &&MarkSummary| mark.scenario == lane.scenario && mark.lane == lane.lane;
    let marks = summary.marks.iter().filter(here).map(|mark| {
        let class = if mark.count == 0 { " class=\"zero\"" } else { "" };
        format!(
            "<div{class}><span>{}</span><meter max=\"{of}\" value=\"{seeds}\"></meter><span class=\"n\">{} of {}</span></div>",
            escape(&mark.mark.replace('-', " ")),
            grouped(mark.seeds),
            grouped(mark.of_seeds),
            of = mark.of_seeds,
            seeds = mark.seeds,
        )
    });
    format!(
        "<h3>{} {}</h3><div class=\"chips\">{}</div><div class=\"marks\">{}</div>",
        escape(&lane.scenario),
        lane.lane,
        chips(&lane.faults),
        marks.collect::<String>()
    )
}
