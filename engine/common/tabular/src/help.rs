//! The descriptions of the [`Options`](crate::Options), for flags and query parameters.

/// Describes `encoding`.
pub const ENCODING: &str =
    "The encoding, such as windows-1250. UTF-8, UTF-16 and Windows-1252 are detected.";
/// Describes `delimiter`.
pub const DELIMITER: &str = "The character between two cells, or `tab`. By default it is detected.";
/// Describes `decimal`.
pub const DECIMAL: &str = "The decimal mark, where no number proves it.";
/// The values of `decimal`.
pub const MARKS: &[&str] = &["point", "comma"];
/// Describes `dates`.
pub const DATES: &str = "The order of day and month in 1/2/2027, where no date proves it.";
/// The values of `dates`.
pub const ORDERS: &[&str] = &["dmy", "mdy"];
/// Describes `columns`.
pub const COLUMNS: &str = "The file's names for fields, such as `amount=Total,name=Payee`.";
/// Describes `sheet`.
pub const SHEET: &str = "The sheet of an .xlsx workbook that has several.";
