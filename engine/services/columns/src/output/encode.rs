//! The interface that each output format implements.

use holdfast_sql::{Batch, Result};

/// A streaming encoder for a query result.
pub(crate) trait Encode: Send {
    fn rows(&mut self, batch: &Batch, out: &mut Vec<u8>) -> Result<()>;

    fn end(&mut self, _out: &mut Vec<u8>) -> Result<()> {
        Ok(())
    }
}
