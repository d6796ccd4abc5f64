//! Detects the layout of a text file: its delimiter, its header, and the mapping from cells to columns.

use super::{
    BoxedRecords, Import, Input, OnError, Reopen, Report, Targets,
    cells::Reading,
    find_target,
    infer::TypeInference,
    json::Objects,
    no_target, plain_name,
    records::{ColumnMapping, Converter, Record, Records},
    separated::{Separated, Syntax},
    table_error,
};
use crate::job::Job;
use holdfast_sql::{Dialect, Error, ErrorKind, Field, Result, Value, quote};
use holdfast_tabular::Mark;
use holdfast_text::{Charset, UTF_8, Window};

/// The number of rows sampled to detect a header.
const SAMPLE: usize = 50;
/// The number of rows sampled to detect number and date formats for an existing table. More are read if a format is
/// still ambiguous.
const ENOUGH: u64 = 20_000;

pub(super) fn open<'a>(
    input: &Input,
    reopen: Reopen<'a, '_>,
    targets: Option<Targets>,
    job: &Job<'_, '_>,
    report: &mut Report,
) -> Result<Converter<'a>> {
    let Some(import) = &input.import else {
        return strict(input, reopen, targets.unwrap_or_default());
    };
    let window = reopen()?;
    let begin = window.text();
    let layout = match input.options.format.as_str() {
        "" if begin.contains('\0') => {
            return Err(ErrorKind::Value.because("the file is not CSV, JSON, Parquet or Arrow"));
        }
        "json" | "jsonl" | "ndjson" => Layout::Json,
        "" if has_objects(begin) => Layout::Json,
        "" | "csv" | "tsv" => table_layout(import, begin, targets.as_ref(), report)?,
        other => {
            return Err(ErrorKind::Unsupported.because(format!(
                "unknown format {other} (available: csv, jsonl, parquet, arrow)"
            )));
        }
    };
    if let Some(encoding) = window.guessed_encoding() {
        report.note(format!("the file is not valid UTF-8 and is read as {}; to override, set an encoding such as encoding=windows-1250", encoding.name()));
    }
    if matches!(layout, Layout::Json) && import.table.decimal == Some(Mark::Comma) {
        import
            .table
            .reject(&["decimal"], "JSON")
            .map_err(table_error)?;
    }

    let (names, guesses) = infer_columns(
        layout.records(window, Vec::new())?,
        &layout,
        import,
        targets.as_ref(),
        job,
    )?;
    import.table.check_header(&names).map_err(table_error)?;
    let mut columns: Vec<ColumnMapping> = Vec::new();
    for (cell, (name, guess)) in names.iter().zip(guesses).enumerate() {
        let name = import.table.field(name);
        let (ty, reading, note) = guess.decide(import);
        let (field, default) = match targets
            .as_ref()
            .map(|targets| (targets, find_target(targets, name)))
        {
            // An unnamed column is the index of a data frame, or comes from a trailing delimiter.
            Some(_) if name.is_empty() => continue,
            None if name.is_empty() && guess.is_empty() => continue,
            Some((targets, found)) => {
                targets[found.ok_or_else(|| no_target(targets, name))?].clone()
            }
            None => (Field::new(new_name(name, cell, &columns), ty), Value::Null),
        };
        note.into_iter()
            .for_each(|note| report.note(format!("column {}: {note}", quote(&field.name))));
        columns.push(ColumnMapping {
            cell,
            field,
            default,
            reading,
            has_rounded: false,
        });
    }
    if columns.is_empty() && targets.is_none() {
        return Err(ErrorKind::Value.because("cannot infer the columns: the file has no rows"));
    }
    let converter = Converter {
        records: layout.records(reopen()?, names)?,
        columns,
        on_error: import.on_error,
        zone: input.zone.clone(),
    };
    let absent = targets.iter().flatten().filter(|(field, _)| {
        !converter
            .columns
            .iter()
            .any(|column| column.field.name == field.name)
    });
    absent.for_each(|(field, _)| {
        report.note(format!(
            "the file has no column {}; using the default value",
            quote(&field.name)
        ))
    });
    import.check_types(&converter.fields()).map(|()| converter)
}

/// Returns whether a file that starts with this text contains JSON objects.
pub(super) fn has_objects(begin: &str) -> bool {
    let begin = begin.as_bytes();
    let first = begin
        .iter()
        .find(|byte| !b" \t\r\n[\xef\xbb\xbf".contains(byte));
    // Objects after a leading comment must not be mistaken for a single-column table.
    let mut top = begin.split(|byte| *byte == b'\n').take(3);
    first == Some(&b'{') || top.any(|line| line.starts_with(b"{\""))
}

fn new_name(written: &str, cell: usize, before: &[ColumnMapping]) -> String {
    match plain_name(written) {
        name if name.is_empty() => format!("column_{}", cell + 1),
        name if name == "_row" || before.iter().any(|column| column.field.name == name) => {
            format!("{name}_{}", cell + 1)
        }
        name => name,
    }
}

/// Opens input in one of the strict formats of `COPY` and ClickHouse.
fn strict<'a>(input: &Input, reopen: Reopen<'a, '_>, targets: Targets) -> Result<Converter<'a>> {
    let options = &input.options;
    let suffixes = [("withnamesandtypes", 2), ("withnames", 1), ("", 0)];
    let (format, named) = suffixes
        .into_iter()
        .find_map(|(suffix, lines)| Some((options.format.strip_suffix(suffix)?, lines)))
        .expect("the last one fits");
    let mut names: Vec<String> = targets
        .iter()
        .map(|(field, _)| field.name.clone())
        .collect();
    let records: BoxedRecords<'a> = match format {
        "jsoneachrow" | "jsonlines" | "ndjson" => Box::new(Objects::new(reopen()?, names.clone())),
        "csv" | "text" | "tsv" | "tabseparated" => {
            let has_quotes = format == "csv";
            let mut header = Record::default();
            let null = options
                .null
                .clone()
                .unwrap_or(if has_quotes { "" } else { "\\N" }.into());
            let mut records = Separated::new(
                reopen()?,
                Syntax {
                    delimiter: options
                        .delimiter
                        .unwrap_or(if has_quotes { b',' } else { b'\t' }),
                    null,
                    has_quotes,
                    is_lenient: false,
                    has_escaped_null: input.is_clickhouse,
                    dialect: if input.is_clickhouse {
                        Dialect::ClickHouse
                    } else {
                        Dialect::Postgres
                    },
                    width: None,
                },
            );
            for line in 0..named.max(options.header.into()) {
                if records.next(&mut header)? && line == 0 && named > 0 {
                    names = (0..header.cells.len())
                        .map(|at| header.get(at).unwrap_or_default().to_owned())
                        .collect();
                }
            }
            records.syntax.width = Some(names.len());
            records.forced_null = cell_indexes(&names, &input.forced_nulls.null)?;
            records.forced_not_null = cell_indexes(&names, &input.forced_nulls.not_null)?;
            Box::new(records)
        }
        _ => {
            return Err(Error::unsupported(format!(
                "input format {}",
                options.format
            )));
        }
    };
    let column = |(cell, name): (usize, &String)| {
        let (field, default) =
            targets[find_target(&targets, name).ok_or_else(|| no_target(&targets, name))?].clone();
        Ok(ColumnMapping {
            cell,
            field,
            default,
            reading: if input.is_clickhouse {
                Reading::ClickHouse
            } else {
                Reading::Strict
            },
            has_rounded: false,
        })
    };
    Ok(Converter {
        records,
        columns: names
            .iter()
            .enumerate()
            .map(column)
            .collect::<Result<_>>()?,
        on_error: OnError::Reject,
        zone: input.zone.clone(),
    })
}

pub(super) enum Layout {
    Json,
    Table {
        syntax: Syntax,
        /// The number of records before the first data row.
        above: usize,
        names: Vec<String>,
        header: Option<String>,
    },
}

impl Layout {
    /// Opens the data rows. For JSON, `names` are assigned to the first cells.
    fn records<'a>(&self, input: Window<'a>, names: Vec<String>) -> Result<BoxedRecords<'a>> {
        let Layout::Table {
            syntax,
            above,
            header,
            ..
        } = self
        else {
            return Ok(Box::new(Objects::new(input, names)));
        };
        let mut records = Separated::new(input, syntax.clone());
        for _ in 0..*above {
            records.next(&mut Record::default())?;
        }
        records.header.clone_from(header);
        Ok(Box::new(records))
    }
}

pub(super) fn window_of(text: &str) -> Window<'_> {
    Window::open(text.as_bytes(), Charset::Exact(UTF_8)).expect("a string is UTF-8")
}

/// Parses the first rows with this delimiter.
fn sample(begin: &str, delimiter: u8) -> (Syntax, Vec<Record>) {
    let syntax = Syntax {
        delimiter,
        null: String::new(),
        has_quotes: true,
        is_lenient: true,
        has_escaped_null: true,
        dialect: Dialect::Postgres,
        width: None,
    };
    let mut records = Separated::new(window_of(begin), syntax.clone());
    let mut record = Record::default();
    (
        syntax,
        std::iter::from_fn(|| {
            records
                .next(&mut record)
                .is_ok_and(|is_read| is_read)
                .then(|| record.clone())
        })
        .take(SAMPLE)
        .collect(),
    )
}

pub(super) fn table_layout(
    import: &Import,
    begin: &str,
    targets: Option<&Targets>,
    report: &mut Report,
) -> Result<Layout> {
    let detected = holdfast_tabular::Layout::detect(begin, import.table.delimiter);
    let width = detected.width;
    let (mut syntax, rows) = sample(begin, detected.separator);
    let rows_above = |line| rows.partition_point(|row| row.line < line);
    let start = rows_above(detected.start);
    let titles = match import.has_header {
        Some(false) => start,
        _ => rows_above(detected.header),
    };
    let first = rows.get(titles).ok_or_else(|| {
        ErrorKind::Value.because("the file is empty, or its first line has an unterminated quote")
    })?;
    // A header may contain years, but then it also has text labels above numeric columns.
    let labels_data = |at: usize| {
        first
            .get(at)
            .is_some_and(|name| !TypeInference::is_data(name))
            && rows[titles + 1..]
                .iter()
                .filter_map(|row| row.get(at))
                .any(TypeInference::is_data)
    };
    let has_years = first.filled().all(|name| {
        !TypeInference::is_data(name)
            || name
                .parse()
                .is_ok_and(|year: u16| (1900..2100).contains(&year))
    }) && first
        .filled()
        .filter(|name| TypeInference::is_data(name))
        .count()
        > 1;
    let names_target = targets.map(|targets| {
        first
            .filled()
            .any(|name| find_target(targets, import.table.field(name)).is_some())
    });
    let has_header = import.has_header.unwrap_or(
        names_target == Some(true)
            || !first.filled().any(TypeInference::is_data)
            || has_years
            || (0..width).any(labels_data),
    );
    let titles = if has_header { titles } else { start };
    rows[start..titles].iter().for_each(|row| {
        report.note(format!(
            "skipped line {}: treated as a title above the header",
            row.line
        ))
    });
    let names: Vec<String> = match targets {
        _ if has_header => (0..first.cells.len())
            .map(|at| first.get(at).unwrap_or_default().trim().to_owned())
            .collect(),
        Some(targets) => targets
            .iter()
            .map(|(field, _)| field.name.clone())
            .collect(),
        None => (1..=width)
            .map(|number| format!("column_{number}"))
            .collect(),
    };
    if !has_header && import.has_header.is_none() {
        report.note("the first line is treated as data because it contains numbers or dates; to override, set header=true".into());
    }
    let is_proven = names_target.is_some() || has_years || (0..width).any(labels_data);
    if has_header && import.has_header.is_none() && !is_proven {
        report.note(
            "the first line is assumed to be the header; to override, set header=false".into(),
        );
    }
    syntax.width = Some(names.len());
    Ok(Layout::Table {
        syntax,
        above: titles + usize::from(has_header),
        names,
        header: (has_header && width > 1).then(|| first.text.clone()),
    })
}

/// Scans the rows to infer the column names and types.
fn infer_columns(
    mut records: BoxedRecords<'_>,
    layout: &Layout,
    import: &Import,
    targets: Option<&Targets>,
    job: &Job<'_, '_>,
) -> Result<(Vec<String>, Vec<TypeInference>)> {
    let (mut names, delimiter) = match layout {
        Layout::Json => (Vec::new(), b','),
        Layout::Table { syntax, names, .. } => (names.clone(), syntax.delimiter),
    };
    let known = |name: &String| {
        let name = import.table.field(name);
        targets.map_or_else(
            || import.type_of(name),
            |targets| {
                Some(
                    find_target(targets, name)
                        .map_or(holdfast_sql::Type::Text, |at| targets[at].0.ty),
                )
            },
        )
    };
    let (mut guesses, mut record): (Vec<TypeInference>, _) = (Vec::new(), Record::default());
    for count in 0u64.. {
        let is_read = records.next(&mut record)?;
        names.extend(records.names().iter().skip(names.len()).cloned());
        guesses.extend(
            names[guesses.len()..]
                .iter()
                .map(|name| TypeInference::new(known(name), delimiter, import)),
        );
        if count % ENOUGH == ENOUGH - 1 {
            job.check()?;
        }
        if !is_read
            || count >= ENOUGH
                && matches!(layout, Layout::Table { .. })
                && !guesses.iter().any(TypeInference::is_open)
        {
            break;
        }
        guesses
            .iter_mut()
            .enumerate()
            .filter(|_| record.fault.is_none())
            .for_each(|(at, guess)| guess.see(&record, at));
    }
    Ok((names, guesses))
}

/// Finds the columns of a `COPY` option among those that are copied.
fn cell_indexes(names: &[String], columns: &[String]) -> Result<Vec<usize>> {
    let index = |column: &String| {
        let found = holdfast_sql::statement::find_name(names.iter().map(String::as_str), column);
        found.ok_or_else(|| {
            ErrorKind::NoColumn.because(format!(
                "column {} of FORCE_NULL or FORCE_NOT_NULL is not copied",
                quote(column)
            ))
        })
    };
    columns.iter().map(index).collect()
}
