//! Streaming decoders for content codings, with bounded memory (RFC 9110, section 8.4).

mod deflate;
mod zstd;

use self::zstd::Zstd;
use brotli_decompressor::{BrotliDecompressStream, BrotliResult, BrotliState, StandardAlloc};
use deflate::{Deflate, Gzip};
use http::{HeaderMap, header};
use std::ops::ControlFlow;
use thiserror::Error;

/// Maximum number of stacked codings.
const MAX_CODINGS: usize = 4;
/// Size of a stage's output chunk, and so the maximum buffered between two stages.
const CHUNK_BYTES: usize = 16 * 1024;

/// An error from decoding a body.
#[derive(Clone, Debug, PartialEq, Eq, Error)]
pub enum CodingError {
    /// `Content-Encoding` lists an unknown coding, or more than four codings.
    #[error("the content coding `{0}` is not supported")]
    Unknown(String),
    /// The data is truncated or is not valid in the declared coding.
    #[error("the body is not valid {coding}: {detail}")]
    Invalid {
        /// The coding.
        coding: &'static str,
        /// A description of the error.
        detail: String,
    },
}

impl CodingError {
    fn invalid(coding: &'static str, detail: impl ToString) -> Self {
        CodingError::Invalid {
            coding,
            detail: detail.to_string(),
        }
    }

    fn cut(coding: &'static str) -> Self {
        Self::invalid(coding, "unexpected end of stream")
    }
}

/// The receiver of a stage's output. Returning `Break` stops decoding without an error.
type Sink<'a> = dyn FnMut(&[u8]) -> Result<ControlFlow<()>, CodingError> + 'a;
type Flow = Result<ControlFlow<()>, CodingError>;

/// A streaming decoder for the content codings of one body.
///
/// Memory use is bounded for any input: one window per coding (at most 32 KiB for gzip and deflate, 16 MiB for br, and
/// 8 MiB for zstd, as RFC 9659 requires) and 16 KiB between stages. The sink is responsible for limiting the output
/// size: it receives each chunk immediately and may stop the decoding.
pub struct Decoder {
    /// The stages in decoding order: the coding that was applied last comes first.
    stages: Vec<Stage>,
    is_empty: bool,
}

impl Decoder {
    /// Creates a decoder for the codings listed in the headers. If there are none, it passes data through unchanged.
    ///
    /// # Errors
    /// [`CodingError::Unknown`].
    pub fn for_headers(headers: &HeaderMap) -> Result<Decoder, CodingError> {
        let mut stages = Vec::new();
        for value in headers.get_all(header::CONTENT_ENCODING) {
            let text = value
                .to_str()
                .map_err(|_| CodingError::Unknown("?".into()))?;
            for name in text.split(',').map(str::trim) {
                if name.is_empty() || name.eq_ignore_ascii_case("identity") {
                    continue;
                }
                if stages.len() == MAX_CODINGS {
                    return Err(CodingError::Unknown(short(text)));
                }
                stages.push(Stage::named(name)?);
            }
        }
        stages.reverse();
        Ok(Decoder {
            stages,
            is_empty: true,
        })
    }

    /// Decodes a chunk of the body and passes the output to `sink`, which may stop the decoding.
    ///
    /// # Errors
    /// Returns [`CodingError::Invalid`] for invalid data. The decoder must not be used afterwards.
    pub fn push(
        &mut self,
        input: &[u8],
        sink: &mut dyn FnMut(&[u8]) -> ControlFlow<()>,
    ) -> Result<ControlFlow<()>, CodingError> {
        self.is_empty &= input.is_empty();
        feed(&mut self.stages, input, &mut |chunk| Ok(sink(chunk)))
    }

    /// Signals the end of the body.
    ///
    /// # Errors
    /// Returns [`CodingError::Invalid`] if the encoded stream is incomplete. An empty body is accepted in any coding,
    /// because servers do send such bodies.
    pub fn finish(self) -> Result<(), CodingError> {
        if self.is_empty {
            Ok(())
        } else {
            self.stages.iter().try_for_each(Stage::check_end)
        }
    }
}

fn short(text: &str) -> String {
    text.chars().take(64).collect()
}

fn feed(stages: &mut [Stage], input: &[u8], sink: &mut Sink<'_>) -> Flow {
    match stages.split_first_mut() {
        None if input.is_empty() => Ok(ControlFlow::Continue(())),
        None => sink(input),
        Some((first, rest)) => first.push(input, &mut |chunk| feed(rest, chunk, sink)),
    }
}

enum Stage {
    Gzip(Gzip),
    Deflate(Deflate),
    Brotli(Brotli),
    Zstd(Zstd),
}

impl Stage {
    /// Creates the stage for an IANA-registered coding name. `x-gzip` is an alias for gzip (RFC 9110, section 8.4.1.3).
    fn named(name: &str) -> Result<Stage, CodingError> {
        let is = |known: &str| name.eq_ignore_ascii_case(known);
        if is("gzip") || is("x-gzip") {
            Ok(Stage::Gzip(Gzip::new()))
        } else if is("deflate") {
            Ok(Stage::Deflate(Deflate::new()))
        } else if is("br") {
            Ok(Stage::Brotli(Brotli::new()))
        } else if is("zstd") {
            Ok(Stage::Zstd(Zstd::new()))
        } else {
            Err(CodingError::Unknown(short(name)))
        }
    }

    fn push(&mut self, input: &[u8], sink: &mut Sink<'_>) -> Flow {
        match self {
            Stage::Gzip(stage) => stage.push(input, sink),
            Stage::Deflate(stage) => stage.push(input, sink),
            Stage::Brotli(stage) => stage.push(input, sink),
            Stage::Zstd(stage) => stage.push(input, sink),
        }
    }

    fn check_end(&self) -> Result<(), CodingError> {
        let (is_complete, coding) = match self {
            Stage::Gzip(stage) => (stage.is_complete(), "gzip"),
            Stage::Deflate(stage) => (stage.is_complete(), "deflate"),
            Stage::Brotli(stage) => (stage.is_complete, "br"),
            Stage::Zstd(stage) => (stage.is_complete, "zstd"),
        };
        if is_complete {
            Ok(())
        } else {
            Err(CodingError::cut(coding))
        }
    }
}

/// A Brotli decoder (RFC 7932), without the non-standard large-window extension.
struct Brotli {
    state: Box<BrotliState<StandardAlloc, StandardAlloc, StandardAlloc>>,
    is_complete: bool,
}

impl Brotli {
    fn new() -> Self {
        let alloc = StandardAlloc::default;
        Brotli {
            state: Box::new(BrotliState::new_strict(alloc(), alloc(), alloc())),
            is_complete: false,
        }
    }

    fn push(&mut self, input: &[u8], sink: &mut Sink<'_>) -> Flow {
        let mut output = [0; CHUNK_BYTES];
        let mut available_in = input.len();
        let mut input_offset = 0;
        // Trailing bytes are ignored, as with the other codings.
        while !self.is_complete {
            let mut available_out = output.len();
            let mut written = 0;
            let mut total = 0;
            let result = BrotliDecompressStream(
                &mut available_in,
                &mut input_offset,
                input,
                &mut available_out,
                &mut written,
                &mut output,
                &mut total,
                &mut self.state,
            );
            if written > 0 && sink(&output[..written])?.is_break() {
                return Ok(ControlFlow::Break(()));
            }
            match result {
                BrotliResult::ResultSuccess => self.is_complete = true,
                BrotliResult::NeedsMoreInput => break,
                BrotliResult::NeedsMoreOutput => {}
                BrotliResult::ResultFailure => {
                    return Err(CodingError::invalid("br", "the stream is corrupt"));
                }
            }
        }
        Ok(ControlFlow::Continue(()))
    }
}

#[cfg(test)]
mod tests;
