//! The basic values of Yjs' format: variable-length numbers, buffers and texts.

/// Why bytes are no update, state vector or value.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum Malformed {
    /// They end in the middle of something.
    #[error("it ends early")]
    EndsEarly,
    /// There are more than were announced.
    #[error("{0} bytes are left over")]
    LeftOver(usize),
    /// A number is larger than any that Yjs writes, or than this engine counts.
    #[error("a number is too large")]
    TooLarge,
    /// A text is not UTF-8.
    #[error("a text is not UTF-8")]
    NotUtf8,
    /// A kind of content, type or value that nobody knows. How long it is cannot be known either.
    #[error("{what} {number} is unknown")]
    Unknown {
        /// What it is a kind of.
        what: &'static str,
        /// Its number.
        number: u64,
    },
    /// Values lie in each other too deeply.
    #[error("values lie in each other more than {MAX_DEPTH} deep")]
    TooDeep,
    /// A JSON text is none.
    #[error("a text is not JSON")]
    NotJson,
}

/// How deep values may lie in each other.
pub const MAX_DEPTH: usize = 100;

/// Reads values from the front of a slice.
#[derive(Clone, Copy, Debug)]
pub struct Reader<'a>(pub &'a [u8]);

impl<'a> Reader<'a> {
    pub(crate) fn byte(&mut self) -> Result<u8, Malformed> {
        let (first, rest) = self.0.split_first().ok_or(Malformed::EndsEarly)?;
        self.0 = rest;
        Ok(*first)
    }

    /// Reads a number.
    ///
    /// # Errors
    /// When there is none.
    pub fn number(&mut self) -> Result<u64, Malformed> {
        let mut number = 0;
        for shift in (0..56).step_by(7) {
            let byte = self.byte()?;
            number |= u64::from(byte & 0x7f) << shift;
            if byte < 0x80 {
                return Ok(number);
            }
        }
        Err(Malformed::TooLarge)
    }

    /// A number of units or bytes, of which this engine counts no more than 32 bits hold.
    pub(crate) fn count(&mut self) -> Result<u32, Malformed> {
        let number = self.number()?;
        u32::try_from(number).map_err(|_| Malformed::TooLarge)
    }

    pub(crate) fn bytes(&mut self, length: usize) -> Result<&'a [u8], Malformed> {
        let (bytes, rest) = self
            .0
            .split_at_checked(length)
            .ok_or(Malformed::EndsEarly)?;
        self.0 = rest;
        Ok(bytes)
    }

    /// Reads bytes with their length before them.
    ///
    /// # Errors
    /// When there are fewer.
    pub fn buffer(&mut self) -> Result<&'a [u8], Malformed> {
        let length = self.count()?;
        self.bytes(length as usize)
    }

    /// Reads a text.
    ///
    /// # Errors
    /// When there is none.
    pub fn text(&mut self) -> Result<&'a str, Malformed> {
        std::str::from_utf8(self.buffer()?).map_err(|_| Malformed::NotUtf8)
    }

    /// The bytes that `read` takes, as they are.
    pub(crate) fn raw<E>(
        &mut self,
        read: impl FnOnce(&mut Self) -> Result<(), E>,
    ) -> Result<&'a [u8], E> {
        let before = self.0;
        read(self)?;
        Ok(&before[..before.len() - self.0.len()])
    }

    /// Makes sure that nothing is left.
    ///
    /// # Errors
    /// When something is.
    pub fn end(self) -> Result<(), Malformed> {
        match self.0.len() {
            0 => Ok(()),
            left => Err(Malformed::LeftOver(left)),
        }
    }
}

/// Writes a number.
pub fn put_number(out: &mut Vec<u8>, number: u64) {
    holdfast_varint::write(out, number);
}

/// Writes bytes with their length before them.
pub fn put_buffer(out: &mut Vec<u8>, bytes: &[u8]) {
    put_number(out, bytes.len() as u64);
    out.extend_from_slice(bytes);
}
