//! A chart with one row for each series, in groups that share an axis.

use super::{Area, Axis, Picture, Scale, coloured, marker, segment, text};

const WIDTH: f64 = 560.0;
const ROW: f64 = 22.0;

/// One value of a series.
#[derive(Clone, Debug)]
pub struct Row<'a> {
    /// The name of the series.
    pub name: &'a str,
    /// The value, if there is one.
    pub value: Option<f64>,
    /// The formatted value.
    pub text: String,
}

/// Rows under one heading. The index of a row determines its colour.
#[derive(Clone, Debug)]
pub struct Group<'a> {
    /// The heading.
    pub title: String,
    /// The rows.
    pub rows: Vec<Row<'a>>,
}

/// A chart of rows. A linear axis gets bars. A log axis has no zero for a bar to start at, so it gets dots.
#[derive(Clone, Debug)]
pub struct Rows<'a> {
    /// The title.
    pub title: &'a str,
    /// The horizontal axis.
    pub axis: Axis<'a>,
    /// The groups, from the top.
    pub groups: &'a [Group<'a>],
}

impl Rows<'_> {
    /// Draws the chart.
    pub fn draw(&self) -> Picture {
        let mut area = Area {
            left: 150.0,
            right: WIDTH - 90.0,
            top: 0.0,
            bottom: 34.0,
        };
        let mut body = String::new();
        for group in self.groups {
            area.top = area.bottom + 30.0;
            area.bottom = area.top + ROW * group.rows.len() as f64;
            body += &text((14.0, area.top - 7.0), "start", "group", &group.title);
            body += &self.axis.grid(area);
            for (series, row) in group.rows.iter().enumerate() {
                body += &self.row(area, series, row);
            }
        }
        Picture {
            title: self.title.to_owned(),
            width: WIDTH,
            height: area.bottom + 54.0,
            body: body + &self.axis.below(area),
        }
    }

    fn row(&self, area: Area, series: usize, row: &Row<'_>) -> String {
        let y = area.top + ROW * (series as f64 + 0.5);
        let x = row
            .value
            .map(|value| area.x(self.axis.scale.position(value)));
        let shape = match (x, self.axis.scale) {
            (None, _) => String::new(),
            (Some(x), Scale::Log { .. }) => {
                segment((area.left, y), (area.right, y), "guide") + &marker(series, (x, y))
            }
            (Some(x), Scale::Linear { .. }) => format!(
                "<rect x=\"{}\" y=\"{}\" width=\"{:.1}\" height=\"14\"/>",
                area.left,
                y - 7.0,
                x - area.left
            ),
        };
        text((area.left - 10.0, y + 5.0), "end", "", row.name)
            + &coloured(series, &shape)
            + &text((WIDTH - 14.0, y + 5.0), "end", "", &row.text)
    }
}
