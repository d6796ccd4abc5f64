//! A choice between two readings that holds for a whole file.

/// The choice between two readings, as an option or the cells have made it.
pub struct Evidence<T> {
    choice: Option<T>,
    /// The line that proved the choice, unless an option made it.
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

    /// Records a cell that has only one reading. If it contradicts the choice, the error names the source of the choice.
    #[inline]
    pub fn prove(&mut self, reading: T, line: u64, option: &str) -> Result<(), String> {
        match (self.choice, self.line) {
            (Some(choice), _) if choice == reading => Ok(()),
            (None, _) => {
                (self.choice, self.line) = (Some(reading), Some(line));
                Ok(())
            }
            (Some(_), None) => Err(format!("the option `{option}`")),
            (Some(_), Some(first)) => {
                self.is_disputed = true;
                Err(format!(
                    "line {first}: use the same format in all rows, or set `{option}`"
                ))
            }
        }
    }

    /// Returns the reading for an ambiguous cell. There is none if cells contradict each other.
    pub fn choice(&self) -> Option<T> {
        self.choice.filter(|_| !self.is_disputed)
    }

    /// Returns true if neither an option nor a cell has made the choice.
    pub fn is_open(&self) -> bool {
        self.choice.is_none()
    }

    /// Returns the choice and its line, if a cell made it.
    pub fn proof(&self) -> Option<(T, u64)> {
        self.choice.zip(self.line)
    }
}
