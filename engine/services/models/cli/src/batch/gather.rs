//! Batches rows into a model's input tensors.

use crate::batch::{
    At, Error, Result,
    elements::{CellError, ShapeError, push, push_list},
    features::{self, Feed, row_shape},
    source::{Cell, Rows, Source},
    survey::Survey,
};
use holdfast_tensor::{Data, Signature, Spec, Tensor};
use std::path::Path;

/// The elements of one input for a batch of rows, and the shape of each row.
#[derive(Clone)]
struct Part {
    data: Data,
    shape: Vec<usize>,
}

/// A batch of rows for the model. Each row is read first, and added only if it is entirely valid.
pub(crate) struct Gatherer<'a> {
    feeds: &'a [Feed<'a>],
    row: Vec<Part>,
    all: Vec<Part>,
    /// The number of rows added. `bytes` is the size of their raw encoding.
    pub rows: usize,
    bytes: usize,
}

/// Computes a row's shape for an input, given the shape `written` in the file.
fn shape_for(spec: &Spec, written: &[usize], shape: &mut Vec<usize>) -> Result<(), ShapeError> {
    let count: usize = written.iter().product();
    shape.clear();
    let Some(expected) = row_shape(spec) else {
        shape.extend(written);
        return Ok(());
    };
    let fixed = || {
        expected
            .iter()
            .filter_map(|size| usize::try_from(*size).ok())
    };
    let known = fixed().fold(1, usize::saturating_mul);
    let free = expected.len() - fixed().count();
    if written.len() == expected.len() {
        shape.extend(written);
    } else if free <= 1 && (written.len() <= 1 || expected.len() <= 1) {
        let size = |size: &i64| usize::try_from(*size).unwrap_or(count / known.max(1));
        shape.extend(expected.iter().map(size));
    }
    let fits = shape.len() == expected.len()
        && Tensor::count(shape) == Some(count)
        && (shape.iter().zip(expected))
            .all(|(size, expected)| *expected < 0 || *size as i64 == *expected);
    match written {
        _ if fits => Ok(()),
        [] | [_] => Err(ShapeError::Count {
            count,
            spec: Box::new(spec.clone()),
        }),
        _ => Err(ShapeError::Dimensions {
            written: written.to_vec(),
            spec: Box::new(spec.clone()),
        }),
    }
}

impl Part {
    fn empty(feed: &Feed<'_>) -> Part {
        Part {
            data: Data::zeros(feed.spec.datatype, 0),
            shape: Vec::new(),
        }
    }

    fn read(&mut self, feed: &Feed<'_>, source: &Source) -> Result<(), RowError> {
        self.data = Data::zeros(feed.spec.datatype, 0);
        for column in &feed.columns {
            let read = match source.cell(column.at) {
                cell if !feed.has_lists => push(&mut self.data, &cell, column.mark),
                Cell::Text(text) | Cell::Json(text) => push_list(&mut self.data, text)
                    .and_then(|written| Ok(shape_for(feed.spec, &written, &mut self.shape)?)),
                Cell::Null | Cell::Typed(..) => Err(CellError::ExpectedList),
            };
            read.map_err(|reason| RowError::Cell(column.name.clone(), reason))?;
        }
        match feed.columns.len() {
            _ if feed.has_lists => Ok(()),
            1 => shape_for(feed.spec, &[], &mut self.shape),
            count => shape_for(feed.spec, &[count], &mut self.shape),
        }
        .map_err(RowError::Shape)
    }
}

impl<'a> Gatherer<'a> {
    pub fn new(feeds: &'a [Feed<'a>]) -> Gatherer<'a> {
        let row: Vec<Part> = feeds.iter().map(Part::empty).collect();
        Gatherer {
            feeds,
            all: row.clone(),
            row,
            rows: 0,
            bytes: 0,
        }
    }

    /// Reads the current row of the source. The error states why the row is bad.
    pub fn read(&mut self, source: &Source) -> Result<(), RowError> {
        self.check_row(source)?;
        (self.row.iter_mut().zip(self.feeds)).try_for_each(|(part, feed)| part.read(feed, source))
    }

    /// Rejects a row that is malformed or empty.
    fn check_row(&self, source: &Source) -> Result<(), RowError> {
        if let Some(error) = source.fault() {
            return Err(RowError::Malformed(error.to_owned()));
        }
        // In a single-column table, an empty line is a missing value.
        let has_several = self
            .feeds
            .iter()
            .flat_map(|feed| &feed.columns)
            .nth(1)
            .is_some();
        if has_several && matches!(&source.rows, Rows::Text(rows) if rows.is_empty()) {
            return Err(RowError::Empty);
        }
        Ok(())
    }

    /// Returns whether the row just read has the same shapes as the batch, and fits with it in `max_bytes`.
    pub fn has_room(&self, max_bytes: usize) -> bool {
        let is_alike = (self.row.iter().zip(&self.all)).all(|(row, all)| row.shape == all.shape);
        self.rows == 0 || is_alike && self.bytes + self.row_bytes() <= max_bytes
    }

    fn row_bytes(&self) -> usize {
        self.row.iter().map(|part| part.data.raw_len()).sum()
    }

    /// Adds the row just read to the batch.
    pub fn add(&mut self) {
        for (row, all) in self.row.iter().zip(&mut self.all) {
            all.data.extend_from(&row.data, 0..row.data.len());
            all.shape.clone_from(&row.shape);
        }
        self.bytes += self.row_bytes();
        self.rows += 1;
    }

    /// Returns the batch as tensors, and clears it.
    pub fn take(&mut self) -> Vec<Tensor> {
        let rows = std::mem::take(&mut self.rows);
        self.bytes = 0;
        let parts = std::mem::replace(&mut self.all, self.feeds.iter().map(Part::empty).collect());
        let tensor = |part: Part| Tensor::new([&[rows], &part.shape[..]].concat(), part.data);
        let tensors = parts.into_iter().map(tensor);
        tensors
            .map(|tensor| tensor.expect("each row has the shape"))
            .collect()
    }
}

/// The reason why a row is rejected.
#[derive(Debug, thiserror::Error)]
pub(crate) enum RowError {
    #[error("{0}")]
    Malformed(String),
    #[error("the row is empty")]
    Empty,
    #[error("its lists differ in length from those of earlier rows")]
    ListLength,
    #[error(transparent)]
    Shape(ShapeError),
    /// The name of the column, and the reason.
    #[error("column `{0}`: {1}")]
    Cell(String, CellError),
}

/// Formats a row error with its location.
pub(crate) fn placed(source: &Source, reason: &RowError) -> String {
    let mark = match reason {
        RowError::Cell(..) => ',',
        _ => ':',
    };
    format!("{}{mark} {reason}", source.location())
}

/// Reads up to `max_rows` rows as a model's inputs. The rows are chosen deterministically and spread evenly over the
/// file.
///
/// Also returns the feature column names in order, or none if the file has no header. The tensors hold all the rows,
/// even if the model takes one row per call.
pub fn read_sample(
    file: &Path,
    signature: &Signature,
    columns: &[String],
    max_rows: usize,
) -> Result<(Vec<Tensor>, Vec<String>), Error> {
    let survey = Survey::of(file, features::expected(signature, columns, &[]))?;
    let feeds = survey.feeds(signature, columns, &[])?;
    let rows = u128::from(survey.rows);
    let count = survey.rows.min(max_rows as u64);
    if count == 0 {
        return Err(Error::at(file, "the sample has no rows"));
    }
    let mut source = survey.source()?;
    let mut gatherer = Gatherer::new(&feeds);
    for at in 0..count {
        // Take one row from each interval, at a varying offset, since a file may repeat a pattern of labels.
        let [first, end] =
            [at, at + 1].map(|at| (u128::from(at) * rows / u128::from(count)) as u64);
        source.go_to(1 + first + xxhash_rust::xxh3::xxh3_64(&at.to_le_bytes()) % (end - first))?;
        let read = gatherer.read(&source).and_then(|()| {
            if gatherer.has_room(usize::MAX) {
                Ok(())
            } else {
                Err(RowError::ListLength)
            }
        });
        read.map_err(|reason| placed(&source, &reason) + "; correct or remove the row")
            .at(file)?;
        gatherer.add();
    }
    let used = feeds
        .iter()
        .flat_map(|feed| &feed.columns)
        .filter(|_| survey.has_names);
    Ok((
        gatherer.take(),
        used.map(|column| column.name.clone()).collect(),
    ))
}
