//! Maps file columns to model inputs.

use crate::batch::{
    At, Result,
    survey::{Column, Survey},
};
use holdfast_sql::excerpt;
use holdfast_tensor::{DataType, Signature, Spec};

/// The maximum number of names in a message.
const MAX_SHOWN: usize = 30;
const LIST_FEATURES: &str = "list the model's features in order with --columns a,b,c";

/// The reason why columns cannot be mapped to inputs. `expected` describes the inputs, and `found` the file's columns.
#[derive(Debug, thiserror::Error)]
pub(crate) enum ColumnError {
    #[error("{count} columns are named `{name}`; rename all but one")]
    Duplicate { count: usize, name: String },
    #[error("column `{name}` in {option} not found; {found}")]
    NotFound {
        name: String,
        option: &'static str,
        found: String,
    },
    #[error("--columns lists {count}, but {expected}; {found}")]
    Count {
        count: usize,
        expected: String,
        found: String,
    },
    #[error("{expected}, and {found}; {LIST_FEATURES}")]
    Unmatched { expected: String, found: String },
    #[error("{expected}, and {found}, but lacks the features {features}; {LIST_FEATURES}")]
    MissingFeatures {
        expected: String,
        found: String,
        features: String,
    },
    #[error(
        "{expected}, and {found}; {LIST_FEATURES}, or with --columns column_1,... if the first line is not a header"
    )]
    AmbiguousHeader { expected: String, found: String },
    #[error("the model has no inputs, so it cannot take rows")]
    NoInputs,
    #[error(
        "the model's input {spec} cannot take rows; export the model with a first dimension of any size, or of 1"
    )]
    FixedInput { spec: Box<Spec> },
}

/// An input of the model, and the columns that fill it.
pub(crate) struct Feed<'a> {
    pub spec: &'a Spec,
    pub columns: Vec<&'a Column>,
    /// Whether its single column holds a list for each row.
    pub has_lists: bool,
}

/// Returns the dimensions of an input or output after the first, or `None` if the model declares no shape.
pub(crate) fn row_shape(spec: &Spec) -> Option<&[i64]> {
    spec.shape
        .as_ref()
        .map(|shape| shape.get(1..).unwrap_or_default())
}

/// Returns the number of elements per row, or `None` if it may vary.
pub(crate) fn width(spec: &Spec) -> Option<usize> {
    let mut sizes = row_shape(spec)?.iter();
    sizes.try_fold(1usize, |all, size| {
        all.checked_mul(usize::try_from(*size).ok()?)
    })
}

/// Returns the names that may appear in the header of a file for this model.
pub(crate) fn expected(signature: &Signature, chosen: &[String], known: &[String]) -> Vec<String> {
    let inputs = signature.inputs.iter().map(|spec| &spec.name);
    inputs.chain(chosen).chain(known).cloned().collect()
}

/// Normalizes a name for matching, ignoring what converters and users often change: case and non-alphanumeric
/// characters.
fn loose(name: &str) -> String {
    name.trim()
        .to_lowercase()
        .replace(|sign: char| !sign.is_alphanumeric(), "_")
}

fn list<'a>(names: impl ExactSizeIterator<Item = &'a String>) -> String {
    let more = names.len().saturating_sub(MAX_SHOWN);
    let mut shown: Vec<String> = names.take(MAX_SHOWN).map(|name| excerpt(name)).collect();
    shown.extend((more > 0).then(|| format!("and {more} more")));
    shown.join(", ")
}

impl Survey {
    /// Finds a column by its exact name, or else by its [`loose`] one.
    fn find(&self, name: &str) -> Result<Option<&Column>, ColumnError> {
        let mut found: Vec<&Column> = self
            .columns
            .iter()
            .filter(|column| column.name == name)
            .collect();
        if found.is_empty() {
            let normalized = loose(name);
            found.extend((self.columns.iter()).filter(|column| loose(&column.name) == normalized));
        }
        match found[..] {
            [_, _, ..] => Err(ColumnError::Duplicate {
                count: found.len(),
                name: name.to_owned(),
            }),
            _ => Ok(found.pop()),
        }
    }

    /// Finds the columns listed in a command-line option.
    pub fn find_all(
        &self,
        names: &[String],
        option: &'static str,
    ) -> Result<Vec<&Column>, ColumnError> {
        let absent = |name: &String| ColumnError::NotFound {
            name: name.clone(),
            option,
            found: self.found(),
        };
        names
            .iter()
            .map(|name| self.find(name)?.ok_or_else(|| absent(name)))
            .collect()
    }

    fn found(&self) -> String {
        let names = list(self.columns.iter().map(|column| &column.name));
        let header = if self.has_names { "" } else { "no header and " };
        let plural = if self.columns.len() == 1 { "" } else { "s" };
        format!(
            "the file has {header}{} column{plural} ({names})",
            self.columns.len()
        )
    }

    /// Assigns columns to each input. `chosen` lists the user's column names, and `known` the model's feature names.
    pub fn feeds<'a>(
        &'a self,
        signature: &'a Signature,
        chosen: &[String],
        known: &[String],
    ) -> Result<Vec<Feed<'a>>> {
        self.try_feeds(&signature.inputs, chosen, known)
            .at(&self.path)
    }

    fn try_feeds<'a>(
        &'a self,
        specs: &'a [Spec],
        chosen: &[String],
        known: &[String],
    ) -> Result<Vec<Feed<'a>>, ColumnError> {
        check_inputs(specs)?;
        let chosen = self.find_all(chosen, "--columns")?;
        if let Some(feeds) = share_by_name(specs, &chosen) {
            return Ok(feeds);
        }
        let mut feeds = Vec::new();
        let mut open = Vec::new();
        for spec in specs {
            let feed = self
                .find(&spec.name)?
                .and_then(|column| single_column_feed(spec, column));
            open.extend(feed.is_none().then_some(spec));
            feeds.push(feed);
        }
        let rest = match (&chosen[..], &open[..]) {
            ([], []) => Vec::new(),
            ([], _) => self.automatic(specs, &open, known)?,
            _ => share(&open, &chosen).ok_or_else(|| {
                let all: Vec<&Spec> = specs.iter().collect();
                ColumnError::Count {
                    count: chosen.len(),
                    expected: describe_inputs(&all),
                    found: self.found(),
                }
            })?,
        };
        let mut rest = rest.into_iter();
        Ok(feeds
            .into_iter()
            .filter_map(|feed| feed.or_else(|| rest.next()))
            .collect())
    }

    /// Assigns columns to the inputs that have no column of the same name.
    fn automatic<'a>(
        &'a self,
        specs: &[Spec],
        open: &[&'a Spec],
        known: &[String],
    ) -> Result<Vec<Feed<'a>>, ColumnError> {
        let unmatched = || ColumnError::Unmatched {
            expected: describe_inputs(open),
            found: self.found(),
        };
        let is_taken = |name: &String| {
            specs
                .iter()
                .any(|spec| loose(&spec.name) == loose(name) && !open.contains(&spec))
        };
        let mut present = Vec::new();
        let mut absent = Vec::new();
        for name in known.iter().filter(|name| !is_taken(name)) {
            match self.find(name)? {
                Some(column) => present.push(column),
                None => absent.push(name),
            }
        }
        if !absent.is_empty() && (self.has_names || !present.is_empty()) {
            return Err(ColumnError::MissingFeatures {
                expected: describe_inputs(open),
                found: self.found(),
                features: list(absent.into_iter()),
            });
        }
        if !present.is_empty() {
            return share(open, &present).ok_or_else(unmatched);
        }
        let all: Vec<&Column> = self
            .columns
            .iter()
            .filter(|column| !column.is_index)
            .collect();
        let [spec] = specs else {
            return Err(unmatched());
        };
        // With string data, a header is indistinguishable from a data row.
        if spec.datatype == DataType::Bytes && self.is_table && self.has_names {
            return Err(ColumnError::AmbiguousHeader {
                expected: describe_inputs(open),
                found: self.found(),
            });
        }
        let is_certain =
            |feeds: &Vec<Feed<'_>>| width(spec).is_some() || feeds[0].has_lists || !self.has_names;
        share(open, &all).filter(is_certain).ok_or_else(unmatched)
    }
}

fn check_inputs(specs: &[Spec]) -> Result<(), ColumnError> {
    let has_rows = |spec: &&Spec| {
        spec.has_rows()
            || spec
                .shape
                .as_ref()
                .is_none_or(|shape| shape.first() == Some(&1))
    };
    match specs.iter().find(|spec| !has_rows(spec)) {
        _ if specs.is_empty() => Err(ColumnError::NoInputs),
        Some(spec) => Err(ColumnError::FixedInput {
            spec: Box::new(spec.clone()),
        }),
        None => Ok(()),
    }
}

fn describe_inputs(specs: &[&Spec]) -> String {
    let describe = |spec: &&Spec| match width(spec) {
        Some(1) => format!("the input {spec} takes 1 column"),
        Some(width) => format!("the input {spec} takes {width} columns or one list column"),
        None => format!("the input {spec} takes any number of columns or one list column"),
    };
    specs.iter().map(describe).collect::<Vec<_>>().join(", ")
}

/// Feeds an input from a single column, if one is sufficient.
fn single_column_feed<'a>(spec: &'a Spec, column: &'a Column) -> Option<Feed<'a>> {
    let is_single = width(spec) == Some(1);
    // A string may look like a list.
    let has_lists = match column.has_lists {
        _ if is_single && spec.datatype == DataType::Bytes => false,
        Some(has_lists) => has_lists,
        None => !is_single,
    };
    let columns = vec![column];
    (has_lists || width(spec).is_none_or(|width| width == 1)).then_some(Feed {
        spec,
        columns,
        has_lists,
    })
}

/// Assigns all the columns to inputs: first by matching name, then the rest in order.
fn share_by_name<'a>(specs: &'a [Spec], columns: &[&'a Column]) -> Option<Vec<Feed<'a>>> {
    let mut rest = columns.to_vec();
    let mut open = Vec::new();
    let mut feeds = Vec::new();
    for spec in specs {
        let at = rest
            .iter()
            .position(|column| loose(&column.name) == loose(&spec.name));
        let at = at.filter(|_| specs.len() > 1 && width(spec) == Some(1));
        open.extend(at.is_none().then_some(spec));
        feeds.push(at.and_then(|at| single_column_feed(spec, rest.remove(at))));
    }
    let mut rest = share(&open, &rest)?.into_iter();
    feeds
        .into_iter()
        .map(|feed| feed.or_else(|| rest.next()))
        .collect()
}

/// Assigns all the columns to the inputs in order. Returns `None` if the column count does not match.
fn share<'a>(specs: &[&'a Spec], mut columns: &[&'a Column]) -> Option<Vec<Feed<'a>>> {
    let mut feeds = Vec::new();
    for (at, spec) in specs.iter().enumerate() {
        let first = columns.first()?;
        let is_last = at + 1 == specs.len();
        let is_single_column = first.has_lists == Some(true) || is_last && columns.len() == 1;
        let feed = match single_column_feed(spec, first).filter(|_| is_single_column) {
            Some(feed) => feed,
            None => {
                let count = width(spec).or(is_last.then_some(columns.len()))?;
                Feed {
                    spec,
                    columns: columns.get(..count)?.to_vec(),
                    has_lists: false,
                }
            }
        };
        columns = &columns[feed.columns.len()..];
        feeds.push(feed);
    }
    columns.is_empty().then_some(feeds)
}
