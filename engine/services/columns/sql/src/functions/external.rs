//! Functions that a [`Catalog`](crate::Catalog) provides.

use crate::{Result, SqlType, Value};
use std::fmt;

type Run = dyn Fn(&[Value]) -> Result<Value> + Send + Sync;

/// A scalar function that depends on the database or the session, such as `obj_description` or `nextval`. A null argument
/// makes its result null.
pub struct ExternalFunction {
    pub(crate) name: String,
    pub(crate) parameters: Vec<SqlType>,
    pub(crate) result: SqlType,
    pub(crate) is_volatile: bool,
    pub(crate) run: Box<Run>,
}

impl ExternalFunction {
    /// Creates a function whose result depends only on its arguments, within one statement.
    pub fn new(
        name: &str,
        parameters: &[SqlType],
        result: SqlType,
        run: impl Fn(&[Value]) -> Result<Value> + Send + Sync + 'static,
    ) -> ExternalFunction {
        ExternalFunction {
            name: name.to_owned(),
            parameters: parameters.to_vec(),
            result,
            is_volatile: false,
            run: Box::new(run),
        }
    }

    /// Makes the function run once for each row, in order, and never during planning.
    #[must_use]
    pub fn volatile(self) -> ExternalFunction {
        ExternalFunction {
            is_volatile: true,
            ..self
        }
    }
}

impl fmt::Debug for ExternalFunction {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.name)
    }
}

impl PartialEq for ExternalFunction {
    fn eq(&self, other: &ExternalFunction) -> bool {
        std::ptr::eq(self, other) || self.name == other.name && !self.is_volatile
    }
}
