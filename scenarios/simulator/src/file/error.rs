//! Errors in a scenario file, and their lines.

use toml_edit::{Document, Item};

/// An error in a scenario file.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("{file}:{line}: {message}")]
pub struct FileError {
    /// The name of the file.
    pub file: String,
    /// The line, from 1.
    pub line: usize,
    /// The description of the error.
    pub message: String,
}

/// An invalid value, before its line is known.
#[derive(Debug)]
pub(crate) struct Invalid {
    /// The dotted path of its key. A number selects a table of an array.
    key: String,
    message: String,
}

pub(crate) type Checked<T = ()> = Result<T, Invalid>;

pub(crate) fn invalid(key: impl Into<String>, message: impl Into<String>) -> Invalid {
    Invalid {
        key: key.into(),
        message: message.into(),
    }
}

pub(crate) fn require(holds: bool, key: impl Into<String>, message: impl Into<String>) -> Checked {
    if holds {
        Ok(())
    } else {
        Err(invalid(key, message))
    }
}

impl FileError {
    pub(crate) fn at(file: &str, text: &str, offset: usize, message: String) -> FileError {
        let before = &text.as_bytes()[..offset.min(text.len())];
        FileError {
            file: file.to_owned(),
            line: 1 + before.iter().filter(|byte| **byte == b'\n').count(),
            message,
        }
    }
}

impl Invalid {
    /// Finds the line of the key, or of the nearest table around it.
    pub fn locate(self, file: &str, text: &str) -> FileError {
        let mut offset = 0;
        if let Ok(document) = Document::parse(text) {
            let mut item = document.as_item();
            for step in self.key.split('.') {
                let Some((start, child)) = child(item, step) else {
                    break;
                };
                offset = start.unwrap_or(offset);
                item = child;
            }
        }
        FileError::at(file, text, offset, self.message)
    }
}

/// Returns a key's or element's offset and value.
fn child<'a>(item: &'a Item, step: &str) -> Option<(Option<usize>, &'a Item)> {
    let (span, child) = match item.as_table_like() {
        Some(table) => table
            .get_key_value(step)
            .map(|(key, child)| (key.span(), child))?,
        None => item
            .get(step.parse::<usize>().ok()?)
            .map(|child| (child.span(), child))?,
    };
    Some((span.map(|span| span.start), child))
}
