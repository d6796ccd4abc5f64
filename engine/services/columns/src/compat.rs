//! Deprecated aliases for released names.

use crate::{Columns, Due};
use holdfast_host::BoxFuture;

impl Columns {
    #[doc(hidden)]
    #[deprecated(note = "renamed to `run_maintenance`")]
    pub fn keep_up(&self, due: Due) -> BoxFuture<'static, ()> {
        self.run_maintenance(due)
    }
}

pub(crate) mod clickhouse_aliases {
    #[doc(hidden)]
    #[deprecated(note = "renamed to `ClickHouseServer`")]
    pub use crate::clickhouse::ClickHouseServer as Door;
}

pub(crate) mod postgres_aliases {
    #[doc(hidden)]
    #[deprecated(note = "renamed to `PostgresServer`")]
    pub use crate::postgres::PostgresServer as Door;
}
