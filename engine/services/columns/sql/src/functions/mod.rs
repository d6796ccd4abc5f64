//! Scalar functions.

mod arrays;
pub(crate) mod clickhouse;
mod dates;
mod decimals;
mod definition;
mod encodings;
mod external;
mod formats;
mod json;
mod numbers;
mod postgres;
mod regexps;
mod templates;
mod texts;
mod zones;

pub(crate) use definition::{Call, Extract, Function, ParameterType};
pub use external::ExternalFunction;

impl Function {
    pub fn find(name: &str) -> Option<&'static Function> {
        Function::all().find(|function| function.names.split(' ').any(|alias| alias == name))
    }

    pub fn all() -> impl Iterator<Item = &'static Function> {
        [
            texts::ALL,
            arrays::ALL,
            json::ALL,
            clickhouse::ALL,
            numbers::ALL,
            dates::ALL,
            decimals::ALL,
            encodings::ALL,
            templates::ALL,
            zones::ALL,
            regexps::ALL,
            postgres::ALL,
            formats::ALL,
        ]
        .into_iter()
        .flatten()
    }
}

/// Lists the names and aliases of the scalar functions. Internal names start with `:`, and those that only PostgreSQL's dialect
/// has with `pg:`.
pub fn function_names() -> impl Iterator<Item = &'static str> {
    Function::all().flat_map(|function| function.names.split(' '))
}
