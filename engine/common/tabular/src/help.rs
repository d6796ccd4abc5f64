//! Help text for the [`Options`](crate::Options), shared by flags and query parameters.

/// Describes `encoding`.
pub const ENCODING: &str =
    "The encoding, such as windows-1250. UTF-8, UTF-16 and Windows-1252 are detected.";
/// Describes `delimiter`.
pub const DELIMITER: &str = "The cell delimiter: a character, or `tab`. Detected by default.";
/// Describes `decimal`.
pub const DECIMAL: &str = "The decimal mark, if it cannot be inferred from the numbers.";
/// The values of `decimal`.
pub const MARKS: &[&str] = &["point", "comma"];
/// Describes `dates`.
pub const DATES: &str =
    "The order of day and month in 1/2/2027, if it cannot be inferred from the dates.";
/// The values of `dates`.
pub const ORDERS: &[&str] = &["dmy", "mdy"];
/// Describes `columns`.
pub const COLUMNS: &str =
    "Maps fields to the file's column names, such as `amount=Total,name=Payee`.";
/// Describes `sheet`.
pub const SHEET: &str = "The sheet to read from an .xlsx workbook that has several.";
