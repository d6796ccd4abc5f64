//! The page that compares search strategies on one overlay.

mod pictures;

use super::chart;
use crate::comparison::{COLUMNS, Measure, Words, cells};
use askama::Template;
use holdfast_record::comparison::Comparison;

pub(super) const STYLES: [&str; 4] = [
    super::STYLE,
    super::overview::OVERVIEW_STYLE,
    chart::STYLE,
    include_str!("../comparison.css"),
];

#[derive(Template)]
#[template(path = "comparison.html")]
struct ComparisonPage<'a> {
    data: &'a Comparison,
    reproduce: &'a str,
}

/// Renders the comparison page, including the command that reproduces it. The page has no scripts, and all text is
/// escaped.
pub fn comparison(comparison: &Comparison, reproduce: &str) -> String {
    ComparisonPage {
        data: comparison,
        reproduce,
    }
    .to_string()
}

/// Renders the main chart of a comparison, messages against copies, as an SVG file with its own background.
pub fn messages_svg(comparison: &Comparison) -> String {
    pictures::messages(comparison).file()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::comparison::tests::example;

    #[test]
    fn text_is_html_escaped() {
        let mut odd = example();
        odd.ways[1].name = "<script>{{seed}}".into();
        odd.ways[1].about = "<script>".into();
        for text in [comparison(&odd, "<script>"), messages_svg(&odd)] {
            assert!(!text.contains("<script"));
            assert!(text.contains("&#60;script&#62;{{seed}}"));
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
    fn missing_data_does_not_render_as_nan() {
        let mut only_rare = example();
        only_rare.target_results = 1000;
        for data in [Comparison::default(), only_rare] {
            let page = comparison(&data, "");
            assert!(page.contains("copies or more (0 questions)"));
            assert!(!page.contains("NaN"));
        }
    }
}
