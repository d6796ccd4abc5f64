//! The page that compares ways to search one overlay.

mod pictures;

use super::{STYLE, chart, escape, fill};
use crate::comparison::{COLUMNS, Measure, Words, cells};
use crate::table::grouped;
use holdfast_record::comparison::{Comparison, Way};

const TEMPLATE: &str = include_str!("comparison.html");
const COMPARISON_STYLE: &str = include_str!("comparison.css");

/// The whole page of a comparison, with the command that makes it again. It has no scripts, and all text is escaped.
pub fn comparison(comparison: &Comparison, reproduce: &str) -> String {
    let ways = comparison.ways.iter().enumerate().map(|(series, way)| {
        format!(
            "<dt>{}</dt><dd>{}</dd>\n",
            name(series, way),
            escape(&way.about)
        )
    });
    let measure = |measure| pictures::measure(comparison, measure).inline();
    let answered = Words::All.flooded(comparison).questions;
    let columns = COLUMNS.map(|column| format!("<th class=\"n\">{column}</th>"));
    let fields = [
        (
            "style",
            [
                STYLE,
                super::overview::OVERVIEW_STYLE,
                chart::STYLE,
                COMPARISON_STYLE,
            ]
            .concat(),
        ),
        ("seed", comparison.seed.to_string()),
        ("reproduce", escape(reproduce)),
        ("nodes", grouped(comparison.nodes.into())),
        ("ultrapeers", grouped(comparison.ultrapeers.into())),
        ("links", grouped(comparison.links)),
        ("files", grouped(comparison.files)),
        ("wanted", comparison.wanted.to_string()),
        ("questions", grouped(comparison.matches.len() as u64)),
        ("answered", grouped(answered as u64)),
        ("ways", ways.collect()),
        ("by-copies", pictures::messages(comparison).inline()),
        ("messages", measure(Measure::Messages)),
        ("hops", measure(Measure::Hops)),
        ("first", measure(Measure::First)),
        ("enough", measure(Measure::Enough)),
        ("found", measure(Measure::Found)),
        ("satisfied", measure(Measure::Satisfied)),
        ("waiting", pictures::waiting(comparison).inline()),
        ("upkeep", pictures::upkeep(comparison).inline()),
        ("columns", columns.concat()),
        (
            "rows",
            Words::EACH.map(|words| rows(comparison, words)).concat(),
        ),
    ];
    fill(TEMPLATE, &fields)
}

/// The main picture of a comparison, messages against copies, as an SVG file with a background of its own.
pub fn messages_svg(comparison: &Comparison) -> String {
    pictures::messages(comparison).file()
}

fn name(series: usize, way: &Way) -> String {
    format!("{} {}", chart::icon(series), escape(&way.name))
}

fn rows(comparison: &Comparison, words: Words) -> String {
    let rows = comparison.ways.iter().enumerate().map(|(series, way)| {
        let cells =
            cells(comparison, way, words).map(|cell| format!("<td class=\"n\">{cell}</td>"));
        format!(
            "<tr><td>{}</td>{}</tr>\n",
            name(series, way),
            cells.concat()
        )
    });
    format!(
        "<tbody><tr><th scope=\"rowgroup\" colspan=\"{}\">{}</th></tr>\n{}</tbody>\n",
        COLUMNS.len() + 1,
        words.title(comparison),
        rows.collect::<String>()
    )
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::comparison::tests::example;

    #[test]
    fn no_text_becomes_markup() {
        let mut odd = example();
        odd.ways[1].name = "<script>{{seed}}".into();
        odd.ways[1].about = "<script>".into();
        for text in [comparison(&odd, "<script>"), messages_svg(&odd)] {
            assert!(!text.contains("<script"));
            assert!(text.contains("&lt;script&gt;{{seed}}"));
        }
    }

    #[test]
    fn a_bar_is_as_long_as_its_share_of_the_axis() {
        let picture = pictures::measure(&example(), Measure::Satisfied).inline();
        let bars = picture.split("<rect x=").skip(1);
        let widths: Vec<&str> = bars.filter_map(|bar| bar.split('"').nth(5)).collect();
        assert_eq!(widths, ["320.0", "0.0", "320.0", "213.3"]);
    }

    #[test]
    fn missing_figures_leave_no_broken_numbers() {
        let mut only_rare = example();
        only_rare.wanted = 1000;
        for data in [Comparison::default(), only_rare] {
            let page = comparison(&data, "");
            assert!(page.contains("copies or more (0 questions)"));
            assert!(!page.contains("NaN"));
        }
    }
}
