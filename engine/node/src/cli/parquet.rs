//! Lends the column store's Parquet reader to `engine experiments analyse`.

use holdfast_columnar::{Nested, import_parquet};
use holdfast_columns::FileEncoder;
use holdfast_sql::{Budget, Result as Sql};

/// Converts a Parquet file to CSV.
pub fn to_csv(file: Vec<u8>) -> Result<Vec<u8>, String> {
    /// The memory for one row group.
    const GROUP_BYTES: usize = 4 << 30;

    let convert = move || -> Sql<Vec<u8>> {
        let budget = Budget::new(GROUP_BYTES);
        let (fields, batches) =
            import_parquet(std::io::Cursor::new(file), &budget, Nested::AsJson)?;
        let mut encoder = FileEncoder::new("csv", &fields)?;
        let mut csv = Vec::new();
        for batch in batches {
            csv.extend(encoder.write(Some(&batch?))?);
        }
        csv.extend(encoder.write(None)?);
        Ok(csv)
    };
    // Polars panics on some malformed files.
    let converted =
        std::panic::catch_unwind(convert).map_err(|_| "the file is not valid Parquet")?;
    converted.map_err(|error| error.to_string())
}
