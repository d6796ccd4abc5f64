//! The primitives of the Yjs format: varints, buffers and strings.

/// An error from decoding an update, state vector or value.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum Malformed {
    /// The input is truncated.
    #[error("unexpected end of input")]
    EndsEarly,
    /// The input has trailing bytes.
    #[error("{0} trailing bytes")]
    LeftOver(usize),
    /// A number exceeds the range of Yjs or of this engine.
    #[error("a number is too large")]
    TooLarge,
    /// A string is not valid UTF-8.
    #[error("a string is not valid UTF-8")]
    NotUtf8,
    /// An unknown content, type or value tag. Its length is unknown too, so it cannot be skipped.
    #[error("unknown {what} tag {number}")]
    Unknown {
        /// The category of the tag.
        what: &'static str,
        /// The tag.
        number: u64,
    },
    /// Values are nested too deeply.
    #[error("values are nested more than {MAX_DEPTH} levels deep")]
    TooDeep,
    /// A JSON string is malformed.
    #[error("a string is not valid JSON")]
    NotJson,
}

/// Maximum nesting depth of values.
pub const MAX_DEPTH: usize = 100;

/// A reader that consumes values from the front of a slice.
#[derive(Clone, Copy, Debug)]
pub struct Reader<'a>(pub &'a [u8]);

impl<'a> Reader<'a> {
    pub(crate) fn byte(&mut self) -> Result<u8, Malformed> {
        let (first, rest) = self.0.split_first().ok_or(Malformed::EndsEarly)?;
        self.0 = rest;
        Ok(*first)
    }

    /// Reads an unsigned varint.
    ///
    /// # Errors
    /// Fails if the varint is truncated or too large.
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

    /// Reads a count of units or bytes, which this engine limits to 32 bits.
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

    /// Reads a length-prefixed buffer.
    ///
    /// # Errors
    /// Fails if the input is too short.
    pub fn buffer(&mut self) -> Result<&'a [u8], Malformed> {
        let length = self.count()?;
        self.bytes(length as usize)
    }

    /// Reads a length-prefixed string.
    ///
    /// # Errors
    /// Fails if the input is too short or is not valid UTF-8.
    pub fn text(&mut self) -> Result<&'a str, Malformed> {
        std::str::from_utf8(self.buffer()?).map_err(|_| Malformed::NotUtf8)
    }

    /// Returns the raw bytes that `read` consumes.
    pub(crate) fn raw<E>(
        &mut self,
        read: impl FnOnce(&mut Self) -> Result<(), E>,
    ) -> Result<&'a [u8], E> {
        let before = self.0;
        read(self)?;
        Ok(&before[..before.len() - self.0.len()])
    }

    /// Checks that all input has been consumed.
    ///
    /// # Errors
    /// Fails if there are trailing bytes.
    pub fn end(self) -> Result<(), Malformed> {
        match self.0.len() {
            0 => Ok(()),
            left => Err(Malformed::LeftOver(left)),
        }
    }
}

/// Writes an unsigned varint.
pub fn put_number(out: &mut Vec<u8>, number: u64) {
    holdfast_varint::write(out, number);
}

/// Writes a length-prefixed buffer.
pub fn put_buffer(out: &mut Vec<u8>, bytes: &[u8]) {
    put_number(out, bytes.len() as u64);
    out.extend_from_slice(bytes);
}
