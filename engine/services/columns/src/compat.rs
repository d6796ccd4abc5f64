//! Deprecated aliases for released names.

use crate::api::TableReply;
use crate::delta::Mark;
use crate::delta::Published;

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

impl Published {
    #[doc(hidden)]
    #[deprecated(note = "renamed to `retained_query`")]
    pub fn kept_query(table: &TableReply, mark: &Mark) -> String {
        Self::retained_query(table, mark)
    }
}
