//! A Zstandard decoder (RFC 8878) with the window limit for HTTP (RFC 9659).

use super::{CHUNK_BYTES, CodingError, Flow, Sink};
use std::ops::ControlFlow;
use zstd::zstd_safe::{DCtx, DParameter, InBuffer, OutBuffer};

/// The binary logarithm of the maximum window size, 8 MiB (RFC 9659, section 3).
const MAX_WINDOW_LOG: u32 = 23;

/// A decoder for one or more concatenated frames.
pub struct Zstd {
    context: DCtx<'static>,
    /// Whether the input so far ends with a complete frame.
    pub is_complete: bool,
}

impl Zstd {
    pub fn new() -> Self {
        let mut context = DCtx::create();
        context
            .set_parameter(DParameter::WindowLogMax(MAX_WINDOW_LOG))
            .expect("the limit is within the library's bounds");
        Zstd {
            context,
            is_complete: false,
        }
    }

    pub fn push(&mut self, input: &[u8], sink: &mut Sink<'_>) -> Flow {
        let mut input = InBuffer::around(input);
        let mut chunk = [0; CHUNK_BYTES];
        // The decoder may hold more output after it has consumed all input.
        let mut may_have_output = false;

        while input.pos() < input.src.len() || may_have_output {
            let mut output = OutBuffer::around(&mut chunk[..]);
            let remaining = self
                .context
                .decompress_stream(&mut output, &mut input)
                .map_err(|_| {
                    let detail = "the stream is corrupt, or its window exceeds 8 MiB";
                    CodingError::invalid("zstd", detail)
                })?;
            let written = output.pos();
            self.is_complete = remaining == 0;
            may_have_output = written == CHUNK_BYTES && !self.is_complete;

            if written > 0 && sink(&chunk[..written])?.is_break() {
                return Ok(ControlFlow::Break(()));
            }
        }
        Ok(ControlFlow::Continue(()))
    }
}
