//! A chart with one line for each series.

use super::{Area, Axis, Picture, coloured, marker, segment, text};
use std::ops::Range;

const WIDTH: f64 = 900.0;
const HEIGHT: f64 = 514.0;
const AREA: Area = Area {
    left: 98.0,
    right: WIDTH - 196.0,
    top: 84.0,
    bottom: HEIGHT - 56.0,
};

/// The points of one series, from left to right.
#[derive(Clone, Debug)]
pub struct Line<'a> {
    /// The name of the series.
    pub name: &'a str,
    /// The values along the horizontal and the vertical axis.
    pub points: Vec<(f64, f64)>,
}

/// The style in which a line joins its points.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Stroke {
    /// Straight segments join the points, and each point has a marker.
    Straight,
    /// The line rises from zero and holds each value until the next. A few points have markers.
    Steps,
}

/// A line chart with a legend. The index of a line determines its colour.
#[derive(Clone, Debug)]
pub struct Lines<'a> {
    /// The title.
    pub title: &'a str,
    /// One line below the title.
    pub subtitle: &'a str,
    /// The horizontal axis.
    pub x: Axis<'a>,
    /// The vertical axis.
    pub y: Axis<'a>,
    /// A value that divides the horizontal axis, with the names of its left and right side.
    pub divide: Option<(f64, [&'a str; 2])>,
    /// The style in which the lines join their points.
    pub stroke: Stroke,
    /// The lines.
    pub lines: &'a [Line<'a>],
}

impl Lines<'_> {
    /// Draws the chart.
    pub fn draw(&self) -> Picture {
        self.draw_with_bands([])
    }

    /// Draws the chart over shaded, named ranges of the horizontal axis.
    pub fn draw_with_bands<'b>(
        &self,
        bands: impl IntoIterator<Item = (Range<f64>, &'b str)>,
    ) -> Picture {
        let mut body = text((14.0, 47.0), "start", "faint", self.subtitle);
        for (index, (range, name)) in bands.into_iter().enumerate() {
            let [left, right] = [range.start, range.end].map(|x| AREA.x(self.x.scale.position(x)));
            let top = AREA.top;
            let width = (right - left).max(2.0);
            let height = AREA.bottom - AREA.top;
            body += &format!(
                "<rect class=\"band\" x=\"{left:.1}\" y=\"{top}\" width=\"{width:.1}\" height=\"{height}\"/>"
            );
            // Neighbours use alternating rows, so that their names do not overlap.
            body += &text(
                (left, top - 9.0 - 14.0 * (index % 2) as f64),
                "start",
                "group",
                name,
            );
        }
        body += &(self.x.grid(AREA) + &self.x.below(AREA));
        for (position, label) in self.y.scale.ticks() {
            let y = AREA.y(position);
            body += &segment((AREA.left, y), (AREA.right, y), "grid");
            body += &text((AREA.left - 9.0, y + 4.0), "end", "faint", &label);
        }
        let caption = text((-AREA.y(0.5), 24.0), "middle", "", &self.y.caption());
        body += &format!("<g transform=\"rotate(-90)\">{caption}</g>");
        if let Some((value, [left, right])) = self.divide {
            let x = AREA.x(self.x.scale.position(value));
            let y = AREA.top - 6.0;
            body += &segment((x, y - 8.0), (x, AREA.bottom), "rule");
            body += &text((x - 8.0, y), "end", "group", left);
            body += &text((x + 8.0, y), "start", "group", right);
        }
        for (series, line) in self.lines.iter().enumerate() {
            let x = AREA.right + 20.0;
            let y = AREA.top + 12.0 + 26.0 * series as f64;
            let key = segment((x, y), (x + 28.0, y), "line") + &marker(series, (x + 14.0, y));
            body += &coloured(series, &(self.line(series, line) + &key));
            body += &text((x + 36.0, y + 5.0), "start", "", line.name);
        }
        Picture {
            title: self.title.to_owned(),
            width: WIDTH,
            height: HEIGHT,
            body,
        }
    }

    fn line(&self, series: usize, line: &Line<'_>) -> String {
        let pixel = |&(x, y): &(f64, f64)| {
            (
                AREA.x(self.x.scale.position(x)),
                AREA.y(self.y.scale.position(y)),
            )
        };
        let points: Vec<(f64, f64)> = line.points.iter().map(pixel).collect();
        let Some((left, first)) = points.first() else {
            return String::new();
        };
        let (path, every) = match self.stroke {
            Stroke::Straight => {
                let rest: String = points[1..]
                    .iter()
                    .map(|(x, y)| format!("L{x:.1} {y:.1}"))
                    .collect();
                (format!("M{left:.1} {first:.1}{rest}"), 1)
            }
            Stroke::Steps => {
                let steps: String = points
                    .iter()
                    .map(|(x, y)| format!("H{x:.1}V{y:.1}"))
                    .collect();
                let path = format!("M{left:.1} {}{steps}H{}", AREA.bottom, AREA.right);
                (path, points.len().div_ceil(4))
            }
        };
        // Each series starts its markers at a different offset, so that identical lines do not hide each other's
        // markers.
        let marked = points
            .iter()
            .skip(every * series / self.lines.len())
            .step_by(every);
        let markers: String = marked.map(|point| marker(series, *point)).collect();
        format!("<path class=\"line\" d=\"{path}\"/>{markers}")
    }
}

#[cfg(test)]
mod tests {
    use super::super::Scale;
    use super::*;

    #[test]
    fn larger_values_lie_higher_and_further_right() {
        let axis = Axis {
            scale: Scale::Log { low: 0, high: 2 },
            label: "",
        };
        let line = Line {
            name: "",
            points: vec![(1.0, 1.0), (10.0, 100.0)],
        };
        let chart = Lines {
            title: "",
            subtitle: "",
            x: axis,
            y: axis,
            divide: None,
            stroke: Stroke::Straight,
            lines: &[line],
        };
        let middle = (AREA.left + AREA.right) / 2.0;
        let path = format!(
            "M{:.1} {:.1}L{middle:.1} {:.1}",
            AREA.left, AREA.bottom, AREA.top
        );
        assert!(chart.draw().inline().contains(&path));
    }
}
