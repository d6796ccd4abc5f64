//! Finds out how a text is laid out: its separator, its header, and which cell goes to which column.

use super::{
    BoxedRecords, Import, Input, OnError, Reopen, Report, Targets,
    cells::{Reading, number},
    find_target,
    guess::Guess,
    json::Objects,
    no_target, plain_name,
    records::{Converter, Filled, Record, Records},
    separated::{Separated, Syntax},
};
use crate::job::Job;
use holdfast_columnar::sql::{Dialect, Error, ErrorKind, Field, Result, Value, quote};

/// The number of rows by which separator and header are chosen.
const SAMPLE: usize = 50;
/// The number of rows that tell how the numbers and dates for an existing table are written, unless they leave a doubt.
const ENOUGH: u64 = 20_000;

pub(super) fn open<'a>(
    input: &Input,
    begin: &[u8],
    reopen: Reopen<'a, '_>,
    targets: Option<Targets>,
    job: &Job<'_, '_>,
    report: &mut Report,
) -> Result<Converter<'a>> {
    let Some(import) = &input.import else {
        return strict(input, reopen, targets.unwrap_or_default());
    };
    let delimiter = input.options.delimiter;
    let layout = match input.options.format.as_str() {
        "" if begin.contains(&0) => {
            return Err(ErrorKind::Value.because("the file is no CSV, JSON, Parquet or Arrow"));
        }
        "json" | "jsonl" | "ndjson" => Layout::Json,
        "" if has_objects(begin) => Layout::Json,
        "" | "csv" | "tsv" => table_layout(delimiter, import, begin, targets.as_ref(), report)?,
        other => {
            return Err(ErrorKind::Unsupported.because(format!(
                "there is no format {other}; there are csv, jsonl, parquet and arrow"
            )));
        }
    };
    let (names, guesses) = survey(
        layout.records(reopen, Vec::new())?,
        &layout,
        import,
        targets.as_ref(),
        job,
    )?;
    let mut columns: Vec<Filled> = Vec::new();
    for (cell, (name, guess)) in names.iter().zip(guesses).enumerate() {
        let (ty, reading, note) = guess.decide(import);
        let (field, default) = match targets
            .as_ref()
            .map(|targets| (targets, find_target(targets, name)))
        {
            // A column without a name is the index of a data frame, or comes from a separator at the end of each line.
            Some(_) if name.is_empty() => continue,
            None if name.is_empty() && guess.is_empty() => continue,
            Some((targets, found)) => {
                targets[found.ok_or_else(|| no_target(targets, name))?].clone()
            }
            None => (Field::new(new_name(name, cell, &columns), ty), Value::Null),
        };
        note.into_iter()
            .for_each(|note| report.note(format!("column {}: {note}", quote(&field.name))));
        columns.push(Filled {
            cell,
            field,
            default,
            reading,
            has_rounded: false,
        });
    }
    if columns.is_empty() && targets.is_none() {
        return Err(ErrorKind::Value.because("the file has no rows that tell its columns"));
    }
    let converter = Converter {
        records: layout.records(reopen, names)?,
        columns,
        on_error: import.on_error,
    };
    let absent = targets.iter().flatten().filter(|(field, _)| {
        !converter
            .columns
            .iter()
            .any(|column| column.field.name == field.name)
    });
    absent.for_each(|(field, _)| {
        report.note(format!(
            "the file has no column {}, so its rows get the default",
            quote(&field.name)
        ))
    });
    import.check_types(&converter.fields()).map(|()| converter)
}

/// True if a text that begins so has objects of JSON.
pub(super) fn has_objects(begin: &[u8]) -> bool {
    let first = begin
        .iter()
        .find(|byte| !b" \t\r\n[\xef\xbb\xbf".contains(byte));
    // Objects below a comment are no table with one column.
    let mut top = begin.split(|byte| *byte == b'\n').take(3);
    first == Some(&b'{') || top.any(|line| line.starts_with(b"{\""))
}

fn new_name(written: &str, cell: usize, before: &[Filled]) -> String {
    match plain_name(written) {
        name if name.is_empty() => format!("column_{}", cell + 1),
        name if name == "_row" || before.iter().any(|column| column.field.name == name) => {
            format!("{name}_{}", cell + 1)
        }
        name => name,
    }
}

/// The formats of `COPY` and of ClickHouse.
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
        "jsoneachrow" | "jsonlines" | "ndjson" => Box::new(Objects::new(reopen(), names.clone())),
        "csv" | "text" | "tsv" | "tabseparated" => {
            let (has_quotes, mut header) = (format == "csv", Record::default());
            let null = options
                .null
                .clone()
                .unwrap_or(if has_quotes { "" } else { "\\N" }.into());
            let mut records = Separated::new(
                reopen(),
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
            Box::new(records)
        }
        _ => {
            return Err(Error::unsupported(format!(
                "the format {} for new rows",
                options.format
            )));
        }
    };
    let column = |(cell, name): (usize, &String)| {
        let (field, default) =
            targets[find_target(&targets, name).ok_or_else(|| no_target(&targets, name))?].clone();
        Ok(Filled {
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
        on_error: OnError::Refuse,
    })
}

pub(super) enum Layout {
    Json,
    Table {
        syntax: Syntax,
        /// The number of records before the first row.
        above: usize,
        names: Vec<String>,
        header: Option<String>,
    },
}

impl Layout {
    /// Opens the rows. Objects have these names in their first cells.
    fn records<'a>(&self, reopen: Reopen<'a, '_>, names: Vec<String>) -> Result<BoxedRecords<'a>> {
        let Layout::Table {
            syntax,
            above,
            header,
            ..
        } = self
        else {
            return Ok(Box::new(Objects::new(reopen(), names)));
        };
        let mut records = Separated::new(reopen(), syntax.clone());
        for _ in 0..*above {
            records.next(&mut Record::default())?;
        }
        records.header.clone_from(header);
        Ok(Box::new(records))
    }
}

/// The first rows, if this is the separator.
fn sample(begin: &[u8], delimiter: u8) -> (Syntax, Vec<Record>) {
    let syntax = Syntax {
        delimiter,
        null: String::new(),
        has_quotes: true,
        is_lenient: true,
        has_escaped_null: true,
        dialect: Dialect::Postgres,
        width: None,
    };
    let (mut records, mut record) = (
        Separated::new(Box::new(begin), syntax.clone()),
        Record::default(),
    );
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

/// The number of rows that have the commonest number of cells, and that number.
fn usual_width(rows: &[Record]) -> (usize, usize) {
    let count = |width: usize| {
        rows.iter()
            .filter(|row| row.cells.len() == width && row.fault.is_none())
            .count()
    };
    let usual = rows
        .iter()
        .map(|row| row.cells.len())
        .filter(|width| *width > 1)
        .map(|width| (count(width), width))
        .max();
    usual
        .filter(|(rows, _)| *rows >= count(1))
        .unwrap_or((0, 1))
}

pub(super) fn table_layout(
    delimiter: Option<u8>,
    import: &Import,
    begin: &[u8],
    targets: Option<&Targets>,
    report: &mut Report,
) -> Result<Layout> {
    // Of equally good ones the last wins, and so for a single column one that texts do not have.
    let delimiters = delimiter.map_or(b"|,;\t".to_vec(), |delimiter| vec![delimiter]);
    let (mut syntax, mut rows) = delimiters
        .into_iter()
        .map(|delimiter| sample(begin, delimiter))
        .max_by_key(|(_, rows)| usual_width(rows))
        .expect("there is a separator");
    // One name above 1,5 and 2,5 is one column.
    let is_number = |row: &Record| number(row.text.trim(), b',').is_some();
    if delimiter.is_none()
        && syntax.delimiter == b','
        && let [name, below @ ..] = &rows[..]
        && name.cells.len() == 1
        && below.iter().all(is_number)
    {
        (syntax, rows) = sample(begin, b';');
    }
    let width = usual_width(&rows).1;
    let is_title = |row: &Record| {
        row.text.starts_with("sep=")
            || row.cells.len() + 1 < width
            || row.filled().count() * 2 <= width
                && row.get(0).is_some()
                && width > 1
                && (width > 2 || row.cells.len() == 1 || rows.len() > 2)
    };
    let titles = if import.has_header == Some(false) {
        0
    } else {
        rows.iter().position(|row| !is_title(row)).unwrap_or(0)
    };
    let first = rows.get(titles).ok_or_else(|| {
        ErrorKind::Value.because("the file is empty, or a quote in its first line is not closed")
    })?;
    // A header may have years, but then it has texts above numbers, too.
    let labels_data = |at: usize| {
        first.get(at).is_some_and(|name| !Guess::is_data(name))
            && rows[titles + 1..]
                .iter()
                .filter_map(|row| row.get(at))
                .any(Guess::is_data)
    };
    let has_years = first.filled().all(|name| {
        !Guess::is_data(name)
            || name
                .parse()
                .is_ok_and(|year: u16| (1900..2100).contains(&year))
    }) && first.filled().filter(|name| Guess::is_data(name)).count() > 1;
    let names_target = targets.map(|targets| {
        first
            .filled()
            .any(|name| find_target(targets, name).is_some())
    });
    let has_header = import.has_header.unwrap_or(
        names_target == Some(true)
            || !first.filled().any(Guess::is_data)
            || has_years
            || (0..width).any(labels_data),
    );
    let titles = if has_header {
        titles
    } else {
        usize::from(rows[0].text.starts_with("sep="))
    };
    rows[..titles]
        .iter()
        .filter(|row| !row.text.starts_with("sep="))
        .for_each(|row| {
            report.note(format!(
                "line {} is skipped as a title above the header",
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
        report.note("the first line is taken as a row, since it has numbers or dates; header=true says otherwise".into());
    }
    let is_proven = names_target.is_some() || has_years || (0..width).any(labels_data);
    if has_header && import.has_header.is_none() && !is_proven {
        report.note("the first line is taken as the header, though nothing proves it; header=false says otherwise".into());
    }
    if str::from_utf8(begin).is_err_and(|error| error.error_len().is_some()) {
        report.note("the file is not UTF-8, so it is read as Windows-1252; convert other encodings first, for example with iconv".into());
    }
    syntax.width = Some(names.len());
    Ok(Layout::Table {
        syntax,
        above: titles + usize::from(has_header),
        names,
        header: (has_header && width > 1).then(|| first.text.clone()),
    })
}

/// Reads the rows for their names and types.
fn survey(
    mut records: BoxedRecords<'_>,
    layout: &Layout,
    import: &Import,
    targets: Option<&Targets>,
    job: &Job<'_, '_>,
) -> Result<(Vec<String>, Vec<Guess>)> {
    let (mut names, delimiter) = match layout {
        Layout::Json => (Vec::new(), b','),
        Layout::Table { syntax, names, .. } => (names.clone(), syntax.delimiter),
    };
    let known = |name: &String| {
        targets.map_or_else(
            || import.type_of(name),
            |targets| {
                Some(
                    find_target(targets, name)
                        .map_or(holdfast_columnar::sql::Type::Text, |at| targets[at].0.ty),
                )
            },
        )
    };
    let (mut guesses, mut record): (Vec<Guess>, _) = (Vec::new(), Record::default());
    for count in 0u64.. {
        let is_read = records.next(&mut record)?;
        names.extend(records.names().iter().skip(names.len()).cloned());
        guesses.extend(
            names[guesses.len()..]
                .iter()
                .map(|name| Guess::new(known(name), delimiter, import)),
        );
        if count % ENOUGH == ENOUGH - 1 {
            job.check()?;
        }
        if !is_read
            || count >= ENOUGH
                && matches!(layout, Layout::Table { .. })
                && !guesses.iter().any(Guess::is_open)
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
