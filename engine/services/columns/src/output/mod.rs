//! The output formats for query results.

pub(crate) mod encode;
mod json;
mod spreadsheet;
mod table;
mod text;

use crate::clickhouse::{native::NativeWriter, types::type_name};
use encode::Encode;
use holdfast_columnar::{Exchange, Exporter};
use holdfast_sql::{
    Batch, Builder, Dialect, Error, Field, Result, SessionZone, SqlType, Subtype, Type, Value, list,
};
use spreadsheet::Spreadsheet;
pub(crate) use text::{Separated, ValueStyle};

impl Encode for Exporter {
    fn rows(&mut self, batch: &Batch, out: &mut Vec<u8>) -> Result<()> {
        self.write(Some(batch)).map(|bytes| out.extend(bytes))
    }

    fn end(&mut self, out: &mut Vec<u8>) -> Result<()> {
        self.write(None).map(|bytes| out.extend(bytes))
    }
}

/// A streaming encoder for exported files.
pub struct FileEncoder(Box<dyn Encode>);

impl FileEncoder {
    /// Starts a file in `csv`, `tsv`, `jsonl` or `parquet` format. TSV uses CSV quoting, as spreadsheets expect.
    pub fn new(format: &str, fields: &[Field]) -> Result<FileEncoder> {
        if format != "tsv" {
            let types = Vec::from_iter(fields.iter().map(|field| field.ty.into()));
            return Ok(FileEncoder(
                encoder(format, Dialect::Postgres, fields, &types)?.0,
            ));
        }
        let mut lines = Separated::csv(fields, ValueStyle::Usual, true);
        lines.delimiter = b'\t';
        Ok(FileEncoder(Box::new(lines)))
    }

    /// Adds a batch, or finishes the file if given `None`. Returns the next bytes of the file.
    pub fn write(&mut self, batch: Option<&Batch>) -> Result<Vec<u8>> {
        let mut out = Vec::new();
        match batch {
            Some(batch) => self.0.rows(batch, &mut out)?,
            None => self.0.end(&mut out)?,
        }
        Ok(out)
    }
}

/// An encoder that discards the result.
struct Nothing;

impl Encode for Nothing {
    fn rows(&mut self, _: &Batch, _: &mut Vec<u8>) -> Result<()> {
        Ok(())
    }
}

/// An encoder that formats arrays and maps before it passes rows on.
struct WithLists<E> {
    types: Vec<SqlType>,
    format: fn(SqlType, &Value) -> Result<String>,
    inner: E,
}

impl<E: Encode> Encode for WithLists<E> {
    fn rows(&mut self, batch: &Batch, out: &mut Vec<u8>) -> Result<()> {
        let mut batch = batch.clone();
        for (column, ty) in batch
            .columns
            .iter_mut()
            .zip(&self.types)
            .filter(|(_, ty)| ty.subtype.is_composite())
        {
            let mut texts = Builder::new(Type::Text);
            for value in column.values() {
                texts.push(&if value.is_null() {
                    value
                } else {
                    (self.format)(*ty, &value)?.into()
                });
            }
            *column = texts.finish();
        }
        self.inner.rows(&batch, out)
    }

    fn end(&mut self, out: &mut Vec<u8>) -> Result<()> {
        self.inner.end(out)
    }
}

/// An encoder that formats each `numeric` without a precision with its own scale, before it passes rows on.
struct WithScales {
    types: Vec<SqlType>,
    inner: Box<dyn Encode>,
}

impl Encode for WithScales {
    fn rows(&mut self, batch: &Batch, out: &mut Vec<u8>) -> Result<()> {
        let mut batch = batch.clone();
        for (column, ty) in batch.columns.iter_mut().zip(&self.types) {
            if ty.subtype == Subtype::Numeric {
                *column = ty.for_output(column.clone(), &SessionZone::default());
            }
        }
        self.inner.rows(&batch, out)
    }

    fn end(&mut self, out: &mut Vec<u8>) -> Result<()> {
        self.inner.end(out)
    }
}

/// Renames duplicate columns, for formats that identify columns by name.
fn with_unique_names(fields: &[Field]) -> Vec<Field> {
    let mut unique: Vec<Field> = Vec::new();
    for field in fields {
        let mut names = (1..).map(|number| {
            if number == 1 {
                field.name.clone()
            } else {
                format!("{}_{number}", field.name)
            }
        });
        let name = names
            .find(|name| !unique.iter().any(|known| known.name == *name))
            .expect("the names have no end");
        unique.push(Field {
            name,
            ..field.clone()
        });
    }
    unique
}

/// Returns the encoder and media type for a format name of the REST API or of ClickHouse.
pub(crate) fn encoder(
    format: &str,
    dialect: Dialect,
    fields: &[Field],
    types: &[SqlType],
) -> Result<(Box<dyn Encode>, &'static str)> {
    const TEXT: &str = "text/plain; charset=utf-8";
    let lower = format.to_lowercase();
    let is_ours = dialect == Dialect::Postgres;
    let spelling = if is_ours {
        ValueStyle::Usual
    } else {
        ValueStyle::ClickHouse
    };
    let (bare, headers) = [("withnamesandtypes", 2), ("withnames", 1)]
        .into_iter()
        .find_map(|(suffix, lines)| Some((lower.strip_suffix(suffix)?, lines)))
        .unwrap_or((&lower, usize::from(is_ours)));
    let exported = |format| Exporter::new(format, &with_unique_names(fields)).map(Box::new);
    let json = |shape| {
        Box::new(WithLists {
            types: types.to_vec(),
            format: list::in_json,
            inner: json::Json::new(shape, spelling, &with_unique_names(fields), types),
        })
    };
    // ClickHouse's spelling removes the trailing zeros of every decimal itself.
    let with_scales = |inner: Box<dyn Encode>| -> Box<dyn Encode> {
        if !is_ours {
            return inner;
        }
        let types = types.to_vec();
        Box::new(WithScales { types, inner })
    };
    let separated = |mut lines: Separated| -> Box<dyn Encode> {
        lines.headers.extend((headers == 2).then(|| {
            fields
                .iter()
                .zip(types)
                .map(|(field, ty)| type_name(field, *ty))
                .collect()
        }));
        if is_ours {
            return with_scales(Box::new(lines));
        }
        lines.escaped = types.iter().map(|ty| ty.subtype.is_composite()).collect();
        Box::new(WithLists {
            types: types.to_vec(),
            format: list::in_clickhouse,
            inner: lines,
        })
    };
    Ok(match bare {
        "csv" => (
            separated(Separated::csv(fields, spelling, headers > 0)),
            "text/csv; charset=utf-8",
        ),
        "spreadsheet" if is_ours => (with_scales(Box::new(Spreadsheet::new(fields))), "text/csv; charset=utf-8"),
        "tsv" | "tabseparated" => (
            separated(Separated::tsv(fields, spelling, headers > 0)),
            "text/tab-separated-values; charset=utf-8",
        ),
        "json" if is_ours => (with_scales(json(json::Shape::Ours)), "application/json"),
        "json" => (json(json::Shape::Objects), "application/json"),
        "jsoncompact" => (json(json::Shape::Arrays), "application/json"),
        "jsonl" | "ndjson" | "jsonlines" | "jsoneachrow" => {
            (with_scales(json(json::Shape::Lines)), "application/x-ndjson")
        }
        "parquet" => (
            exported(Exchange::Parquet)?,
            "application/vnd.apache.parquet",
        ),
        "arrow" if !is_ours => (
            exported(Exchange::ArrowFile)?,
            "application/vnd.apache.arrow.file",
        ),
        "arrow" | "arrowstream" => (
            exported(Exchange::ArrowStream)?,
            "application/vnd.apache.arrow.stream",
        ),
        "native" => (
            Box::new(NativeWriter::new(fields, types)),
            "application/octet-stream",
        ),
        "null" => (Box::new(Nothing), TEXT),
        _ if bare == "table" || bare.starts_with("pretty") => {
            (with_scales(Box::new(table::Table::new(fields))), TEXT)
        }
        _ if is_ours => return Err(holdfast_sql::ErrorKind::Unsupported.because(
            format!(
                "unknown format {format} (available: table, json, jsonl, csv, tsv, spreadsheet, arrow, parquet)"
            ),
        )),
        _ => return Err(Error::unsupported(format!("format {format}"))),
    })
}
