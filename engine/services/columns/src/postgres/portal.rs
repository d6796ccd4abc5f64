//! The prepared statements and portals of a connection.

use crate::{
    response::{Header, ResultStream},
    session::Request,
};
use holdfast_sql::{Condition, Error, ErrorKind, Type, Value};
use std::sync::Arc;

#[derive(Default)]
pub(super) struct Prepared {
    pub text: String,
    /// The parsed statement, if it is kept, and its estimated memory.
    pub parsed: Option<(Request, u64)>,
    /// For each parameter: its type OID, and whether the client declared it rather than the server inferring it.
    pub parameters: Vec<(u32, bool)>,
    pub header: Option<Header>,
}

/// Whether a portal outlives its transaction.
#[derive(Clone, Copy, Default, PartialEq, Eq)]
pub(super) enum Hold {
    #[default]
    No,
    /// It is a cursor `WITH HOLD` whose transaction is still open.
    IfCommitted,
    Yes,
}

#[derive(Default)]
pub(super) struct Portal {
    pub hold: Hold,
    pub prepared: Arc<Prepared>,
    /// `None` for an empty query string, and once the statement has started executing.
    pub request: Option<Request>,
    pub parameters: Vec<(Type, Option<Value>)>,
    pub formats: Vec<u16>,
    /// The remaining rows of a statement that has started executing.
    pub stream: Option<Box<ResultStream>>,
}

impl Portal {
    /// Creates the portal of a cursor.
    pub fn of(stream: Box<ResultStream>, is_holdable: bool) -> Portal {
        let header = Some((stream.fields.clone(), stream.types.clone()));
        Portal {
            hold: if is_holdable {
                Hold::IfCommitted
            } else {
                Hold::No
            },
            prepared: Arc::new(Prepared {
                header,
                ..Prepared::default()
            }),
            stream: Some(stream),
            ..Portal::default()
        }
    }
}

pub(super) fn missing(condition: Condition, name: &str) -> Error {
    condition.error(format!("\"{name}\" does not exist"))
}

pub(super) fn missing_portal(name: &str) -> Error {
    ErrorKind::Invalid.because(format!("portal \"{name}\" does not exist"))
}
