//! A choice between two interpretations that applies to a whole file.

/// The source of an earlier choice that a cell contradicts.
#[derive(Debug, thiserror::Error)]
pub enum Conflict {
    #[error("the option `{option}`")]
    Option { option: &'static str },
    #[error("line {first}: use the same format in all rows, or set `{option}`")]
    Line { first: u64, option: &'static str },
    #[error("line {first}, which was read with a decimal point: set `decimal`")]
    AssumedPoint { first: u64 },
}

/// A choice between two interpretations, set by an option or inferred from cells.
pub struct Evidence<T> {
    choice: Option<T>,
    /// The line from which the choice was inferred, unless an option set it.
    line: Option<u64>,
    is_disputed: bool,
}

impl<T: Copy + PartialEq> Evidence<T> {
    pub fn new(option: Option<T>) -> Evidence<T> {
        Evidence {
            choice: option,
            line: None,
            is_disputed: false,
        }
    }

    /// Records an unambiguous cell. If it contradicts the choice, the error names the source of the choice.
    #[inline]
    pub fn prove(&mut self, reading: T, line: u64, option: &'static str) -> Result<(), Conflict> {
        match (self.choice, self.line) {
            (Some(choice), _) if choice == reading => Ok(()),
            (None, _) => {
                (self.choice, self.line) = (Some(reading), Some(line));
                Ok(())
            }
            (Some(_), None) => Err(Conflict::Option { option }),
            (Some(_), Some(first)) => {
                self.is_disputed = true;
                Err(Conflict::Line { first, option })
            }
        }
    }

    /// Returns the interpretation for an ambiguous cell, or `None` if cells contradict each other.
    pub fn choice(&self) -> Option<T> {
        self.choice.filter(|_| !self.is_disputed)
    }

    /// Returns whether neither an option nor a cell has determined the choice.
    pub fn is_open(&self) -> bool {
        self.choice.is_none()
    }

    /// Returns the choice and its line, if it was inferred from a cell.
    pub fn proof(&self) -> Option<(T, u64)> {
        self.choice.zip(self.line)
    }
}
