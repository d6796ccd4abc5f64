//! Deprecated aliases for released names.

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
