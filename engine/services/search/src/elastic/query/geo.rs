//! Queries on `geo_point` fields.

use super::Reader;
use holdfast_fulltext::{
    Clause, Error, Field,
    geo::{Point, distance},
    options::Options,
};
use holdfast_lucene::Query;
use serde_json::{Value, json};

/// A length in metres that is less than that of one degree of latitude.
const DEGREE: f64 = 111_000.0;

/// Returns the north-west and the south-east corner of a box.
fn read_corners(corners: &Value) -> Result<(Point, Point), Error> {
    let options = Options::of("geo_bounding_box", corners)?;
    let corner = |name| options.get(name).map(Point::read).transpose();
    let north_west = corner("top_left")?;
    let south_east = corner("bottom_right")?;
    let north_east = corner("top_right")?;
    let south_west = corner("bottom_left")?;
    let side = |name, corners: [Option<Point>; 2], of: fn(Point) -> f64| {
        let value = options
            .number(name)?
            .or(corners.into_iter().flatten().next().map(of));
        value.ok_or_else(|| "[geo_bounding_box] requires [top_left] and [bottom_right]".to_owned())
    };
    let top = side("top", [north_west, north_east], |point| point.lat)?;
    let bottom = side("bottom", [south_west, south_east], |point| point.lat)?;
    let left = side("left", [north_west, south_west], |point| point.lon)?;
    let right = side("right", [north_east, south_east], |point| point.lon)?;
    options.finish()?;
    if top < bottom {
        return Err(format!("top is below bottom corner: {top} vs. {bottom}").into());
    }
    Ok((
        Point::read(&json!([left, top]))?.rounded(),
        Point::read(&json!([right, bottom]))?.rounded(),
    ))
}

impl Reader<'_> {
    pub(super) fn geo(&self, kind: &str, options: &Options<'_>) -> Result<Clause, Error> {
        let ignores_unmapped = options.flag("ignore_unmapped")? == Some(true);
        options.choice("validation_method", &[("STRICT", ())])?;
        let radius = if kind == "geo_distance" {
            // The query always uses the exact formula, as in Elasticsearch.
            options.choice("distance_type", &[("arc", ()), ("plane", ())])?;
            Some(distance(&options.required("distance")?)?)
        } else {
            None
        };
        let (name, shape) = options.other("one field")?;
        let contains: Box<dyn Fn(Point) -> bool> = match radius {
            Some(radius) => {
                let centre = Point::read(shape)?;
                Box::new(move |point| {
                    (point.lat - centre.lat).abs() * DEGREE <= radius
                        && point.distance(centre) <= radius
                })
            }
            None => {
                let (first, last) = read_corners(shape)?;
                Box::new(move |point| {
                    let is_east = point.lon >= first.lon;
                    let is_west = point.lon <= last.lon;
                    let crosses_date_line = first.lon > last.lon;
                    (last.lat..=first.lat).contains(&point.lat)
                        && if crosses_date_line {
                            is_east || is_west
                        } else {
                            is_east && is_west
                        }
                })
            }
        };
        if self.definition.field(name).is_none() && !ignores_unmapped {
            return Err(format!("failed to find geo_point field [{name}]").into());
        }

        self.definition
            .field(name)
            .map_or(Ok(()), Field::check_searchable)?;
        let points = self
            .search()
            .points(name, &self.addresses(&self.definition.exists(name).into())?)?;
        let mut matches: Vec<_> = points
            .into_iter()
            .filter(|(_, point)| contains(*point))
            .map(|(address, _)| (address, 1.0))
            .collect();
        matches.dedup();
        Ok(Clause::scored(kind, matches, Query::Nothing)?)
    }
}
