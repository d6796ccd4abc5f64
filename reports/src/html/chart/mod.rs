//! SVG charts: rows of bars or dots, and lines. They are independent of the data's meaning, and escape all text.

mod lines;
mod rows;
mod scale;

pub use lines::{Line, Lines, Stroke};
pub use rows::{Group, Row, Rows};
pub use scale::Scale;

use super::escape;

/// The style sheet for all charts. A page includes it once.
pub const STYLE: &str = include_str!("chart.css");

/// The marker shape of each series, centred on the origin. Sizes differ so that overlapping markers stay visible. The
/// style sheet has one colour per shape.
const SHAPES: [&str; 5] = [
    "M-6.5 0a6.5 6.5 0 1 0 13 0a6.5 6.5 0 1 0-13 0z",
    "M-4-4h8v8h-8z",
    "M0-7L7 6H-7z",
    "M0-5.5L5.5 0L0 5.5L-5.5 0z",
    "M-2-6h4v4h4v4h-4v4h-4v-4h-4v-4h4z",
];

/// An axis: its scale, and a label that names the unit.
#[derive(Clone, Copy, Debug)]
pub struct Axis<'a> {
    /// The scale that maps values to positions.
    pub scale: Scale,
    /// The name of the quantity, and its unit.
    pub label: &'a str,
}

impl Axis<'_> {
    /// Returns the label, with a note if the scale is logarithmic.
    fn caption(&self) -> String {
        match self.scale {
            Scale::Linear { .. } => self.label.to_owned(),
            Scale::Log { .. } => format!("{} (log scale)", self.label),
        }
    }

    /// Draws the tick labels and the caption below an area.
    fn below(&self, area: Area) -> String {
        let ticks = self.scale.ticks().into_iter();
        let labels = ticks.map(|(position, label)| {
            text(
                (area.x(position), area.bottom + 19.0),
                "middle",
                "faint",
                &label,
            )
        });
        labels.collect::<String>()
            + &text(
                (area.x(0.5), area.bottom + 41.0),
                "middle",
                "",
                &self.caption(),
            )
    }

    /// Draws a vertical line through an area at each tick.
    fn grid(&self, area: Area) -> String {
        let xs = self
            .scale
            .ticks()
            .into_iter()
            .map(|(position, _)| area.x(position));
        xs.map(|x| segment((x, area.top), (x, area.bottom), "grid"))
            .collect()
    }
}

/// The plot area of a chart, in pixels.
#[derive(Clone, Copy, Debug)]
struct Area {
    left: f64,
    right: f64,
    top: f64,
    bottom: f64,
}

impl Area {
    fn x(self, position: f64) -> f64 {
        self.left + position * (self.right - self.left)
    }

    fn y(self, position: f64) -> f64 {
        self.bottom - position * (self.bottom - self.top)
    }
}

/// A finished chart.
#[derive(Clone, Debug)]
pub struct Picture {
    title: String,
    width: f64,
    height: f64,
    body: String,
}

impl Picture {
    /// Renders the chart as an element for a page that includes [`STYLE`].
    pub fn inline(&self) -> String {
        self.svg("")
    }

    /// Renders the chart as a standalone file. It has its own background, so it is readable on any page.
    pub fn file(&self) -> String {
        self.svg(&format!("<style>\n{STYLE}</style>"))
    }

    fn svg(&self, style: &str) -> String {
        let Picture {
            title,
            width,
            height,
            body,
        } = self;
        format!(
            "<svg xmlns=\"http://www.w3.org/2000/svg\" class=\"chart\" role=\"img\" aria-label=\"{}\" \
             width=\"{width}\" height=\"{height}\" viewBox=\"0 0 {width} {height}\">{style}\
             <rect class=\"paper\" width=\"{width}\" height=\"{height}\" rx=\"8\"/>\n{}{body}</svg>\n",
            escape(title),
            text((14.0, 27.0), "start", "title", title),
        )
    }
}

/// Renders the coloured marker of a series as an inline icon.
pub fn icon(series: usize) -> String {
    let shape = coloured(series, &marker(series, (7.0, 7.0)));
    format!("<svg width=\"14\" height=\"14\" aria-hidden=\"true\">{shape}</svg>")
}

fn coloured(series: usize, shapes: &str) -> String {
    let colour = series % SHAPES.len();
    format!("<g class=\"series{colour}\" fill=\"currentColor\">{shapes}</g>\n")
}

fn marker(series: usize, (x, y): (f64, f64)) -> String {
    let shape = SHAPES[series % SHAPES.len()];
    format!("<path transform=\"translate({x:.1} {y:.1})\" d=\"{shape}\"/>")
}

fn segment(from: (f64, f64), to: (f64, f64), class: &str) -> String {
    format!(
        "<path class=\"{class}\" d=\"M{:.1} {:.1}L{:.1} {:.1}\"/>",
        from.0, from.1, to.0, to.1
    )
}

fn text((x, y): (f64, f64), anchor: &str, class: &str, words: &str) -> String {
    let words = escape(words);
    format!(
        "<text x=\"{x:.1}\" y=\"{y:.1}\" text-anchor=\"{anchor}\" class=\"{class}\">{words}</text>\n"
    )
}
