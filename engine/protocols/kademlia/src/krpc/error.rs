//! KRPC error responses and datagram decoding errors.

use super::{Envelope, Message, integer};
use crate::bencode::{self, List, Value};
use std::fmt;
use thiserror::Error;

/// A KRPC error code (BEP 5, "Errors"; BEP 44, "Errors").
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum ErrorCode {
    /// 201: an error that no other code covers.
    Generic,
    /// 202: the node cannot serve the query at the moment.
    Server,
    /// 203: a malformed message, invalid arguments, or a bad token.
    Protocol,
    /// 204: the query method is unknown.
    MethodUnknown,
    /// 205: a BEP 44 value is too long.
    ValueTooBig,
    /// 206: an item's signature is invalid (BEP 44).
    InvalidSignature,
    /// 207: a salt is too long (BEP 44).
    SaltTooBig,
    /// 301: the stored sequence number is not the expected one; read the item again and retry (BEP 44, "CAS").
    CasMismatch,
    /// 302: the sequence number is lower than the one stored (BEP 44).
    SequenceTooLow,
    /// A code that no BEP defines.
    Other(i64),
}

impl ErrorCode {
    const NAMED: [(ErrorCode, i64, &'static str); 9] = [
        (ErrorCode::Generic, 201, "Generic Error"),
        (ErrorCode::Server, 202, "Server Error"),
        (ErrorCode::Protocol, 203, "Protocol Error"),
        (ErrorCode::MethodUnknown, 204, "Method Unknown"),
        (ErrorCode::ValueTooBig, 205, "Message (v field) too big"),
        (ErrorCode::InvalidSignature, 206, "Invalid signature"),
        (ErrorCode::SaltTooBig, 207, "Salt (salt field) too big"),
        (
            ErrorCode::CasMismatch,
            301,
            "CAS mismatch, re-read value and try again",
        ),
        (
            ErrorCode::SequenceTooLow,
            302,
            "Sequence number less than current",
        ),
    ];

    /// Converts a numeric code to an error.
    pub fn of(number: i64) -> ErrorCode {
        let mut named = Self::NAMED.iter();
        named
            .find(|(_, n, _)| *n == number)
            .map_or(ErrorCode::Other(number), |(code, ..)| *code)
    }

    /// Returns the numeric code.
    pub fn number(self) -> i64 {
        match self {
            ErrorCode::Other(number) => number,
            named => Self::entry(named).map_or(0, |(_, number, _)| *number),
        }
    }

    /// Returns the error text that is sent on the wire.
    pub fn message(self) -> &'static str {
        Self::entry(self).map_or("", |(.., message)| message)
    }

    fn entry(self) -> Option<&'static (ErrorCode, i64, &'static str)> {
        Self::NAMED.iter().find(|(code, ..)| *code == self)
    }
}

/// The body of a KRPC error response.
#[derive(Clone, Copy, PartialEq, Eq)]
pub struct ErrorReply<'a> {
    /// The error code.
    pub code: ErrorCode,
    /// The human-readable error text, in an unspecified encoding. Empty if omitted.
    pub message: &'a [u8],
}

impl<'a> ErrorReply<'a> {
    pub(super) fn read(envelope: &Envelope<'a>) -> Result<ErrorReply<'a>, Problem> {
        let list = match envelope.error {
            Some(Value::List(list)) => list,
            Some(_) => return Err(Problem::WrongType("e")),
            None => return Err(Problem::Missing("e")),
        };
        let mut decoder = list.decoder();
        decoder.list()?;
        let code = integer(decoder.element()?, "e")?.ok_or(Problem::Missing("e"))?;
        let message = match decoder.element()? {
            Some(Value::Bytes(message)) => message,
            Some(_) => return Err(Problem::WrongType("e")),
            // Tolerate nodes that omit the error text.
            None => b"",
        };
        let code = ErrorCode::of(code);
        Ok(ErrorReply { code, message })
    }

    pub(super) fn write(&self, list: &mut List<'_>) {
        list.integer(self.code.number());
        list.bytes(self.message);
    }
}

impl From<ErrorCode> for ErrorReply<'static> {
    fn from(code: ErrorCode) -> ErrorReply<'static> {
        let message = code.message().as_bytes();
        ErrorReply { code, message }
    }
}

impl fmt::Debug for ErrorReply<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let message = self.message.escape_ascii();
        write!(f, "{} {message}", self.code.number())
    }
}

/// The reason why a datagram is invalid.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Error)]
pub enum Problem {
    /// The datagram is longer than [`super::DATAGRAM_LIMIT_BYTES`].
    #[error("longer than {} bytes", super::DATAGRAM_LIMIT_BYTES)]
    TooLarge,
    /// The datagram is not valid bencode, or not a dictionary.
    #[error("malformed bencode: {0}")]
    Bencode(#[from] bencode::Error),
    /// `y` is not a query, response or error.
    #[error("unknown message type")]
    UnknownKind,
    /// The method is unknown, and the query has no target to return nodes for.
    #[error("unknown query method")]
    UnknownMethod,
    /// A required key is missing.
    #[error("{0} is missing")]
    Missing(&'static str),
    /// A key occurs twice.
    #[error("{0} occurs twice")]
    DuplicateKey(&'static str),
    /// A value has the wrong type for its key.
    #[error("{0} has the wrong type")]
    WrongType(&'static str),
    /// A fixed-length string has the wrong length.
    #[error("{0} has the wrong length")]
    WrongLength(&'static str),
    /// A string is longer than its limit.
    #[error("{0} is too long")]
    TooMuch(&'static str),
    /// A number is out of range, such as port 0 or a negative sequence number.
    #[error("{0} is out of range")]
    OutOfRange(&'static str),
    /// A value to store is not canonical bencode (BEP 44, "Messages").
    #[error("{0} is not canonical bencode")]
    NotCanonical(&'static str),
    /// Only some of the fields of a mutable item are present (BEP 44).
    #[error("a mutable item requires k, seq and sig; {0} is missing")]
    HalfMutable(&'static str),
}

impl Problem {
    /// Returns the error code for a query with this problem.
    pub fn code(self) -> ErrorCode {
        match self {
            Problem::UnknownMethod => ErrorCode::MethodUnknown,
            Problem::TooMuch("v") => ErrorCode::ValueTooBig,
            Problem::TooMuch("salt") => ErrorCode::SaltTooBig,
            _ => ErrorCode::Protocol,
        }
    }
}

/// The reason why a datagram was rejected, and whether to send an error response.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Error)]
#[error("{problem}")]
pub struct Malformed<'a> {
    /// The reason for the rejection.
    pub problem: Problem,
    transaction: Option<&'a [u8]>,
}

impl<'a> Malformed<'a> {
    pub(super) fn silent(problem: Problem) -> Malformed<'a> {
        let transaction = None;
        Malformed {
            problem,
            transaction,
        }
    }

    pub(super) fn with_transaction(problem: Problem, transaction: &'a [u8]) -> Malformed<'a> {
        let transaction = Some(transaction);
        Malformed {
            problem,
            transaction,
        }
    }

    /// Returns the error response to send, if the datagram was a query. Other messages never get a response.
    pub fn response(&self) -> Option<Message<'a>> {
        let error = ErrorReply::from(self.problem.code());
        self.transaction.map(|t| Message::error(t, error))
    }
}

/// The error returned when a message exceeds its size limit even without peers.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Error)]
#[error("message is {length} bytes long; the maximum is {limit}")]
pub struct TooLong {
    /// The message size, in bytes.
    pub length: usize,
    /// The limit, in bytes.
    pub limit: usize,
}
