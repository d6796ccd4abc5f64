//! Converts a sheet of an xlsx workbook to CSV, so that it takes the same code path as any other table.

use crate::{
    Error, Mark, Options, Quoting,
    archive::{Archive, MAX_ARCHIVE_BYTES, corrupt},
    write_cell,
};
use calamine::{DataRef, ExcelDateTime, Reader, SheetType, SheetVisible, Xlsx};
use std::io::{self, Cursor, Read};

/// The limit on a workbook's XML, as a multiple of the limit on its CSV.
const XML_FACTOR: u64 = 8;
/// The maximum number of columns in an Excel sheet.
const MAX_COLUMNS: u32 = 16_384;
/// The serial number of the day after 9999-12-31.
const END_OF_DATES: f64 = 2_958_466.0;

type Workbook<'a> = Xlsx<Cursor<&'a [u8]>>;

/// Returns at most `limit` bytes of CSV, using the delimiter and decimal mark from `options`. Row numbers are
/// preserved.
pub(crate) fn to_csv(
    mut archive: Archive<'_>,
    options: &Options,
    limit: u64,
) -> Result<Vec<u8>, Error> {
    options.reject(&["encoding"], "an .xlsx workbook")?;
    check_size(&mut archive, MAX_ARCHIVE_BYTES.min(limit * XML_FACTOR))?;
    let mut workbook = Xlsx::new(archive.into_inner()).map_err(corrupt)?;
    let (sheet, width) = choose_sheet(&mut workbook, options.sheet.as_deref())?;

    let separator = options.delimiter.unwrap_or(b',');
    let mark = options.decimal.unwrap_or(Mark::Point);
    let mut csv = Vec::new();
    // Cells are indexed in row-major order. Each is followed by a separator, or by a line feed at the end of a row.
    let mut current = 0;
    let mut move_to = |csv: &mut Vec<u8>, index: u64| {
        if index.saturating_sub(current) + csv.len() as u64 > limit {
            return Err(Error::TooLarge(limit));
        }
        let is_last = |cell: u64| (cell + 1).is_multiple_of(width);
        csv.extend((current..index).map(|cell| if is_last(cell) { b'\n' } else { separator }));
        current = index;
        Ok(())
    };

    let mut next = 0;
    for_each_cell(&mut workbook, &sheet, |(row, column), value| {
        let index = u64::from(row) * width + u64::from(column);
        if index < next {
            return Err(corrupt("its cells are not in order"));
        }
        next = index + 1;
        move_to(&mut csv, index)?;
        // Quoting prevents other characters from being detected as the separator.
        let text = cell_text(value, mark);
        write_cell(text.as_bytes(), separator, Quoting::Always, &mut csv);
        Ok(())
    })?;
    move_to(&mut csv, next.next_multiple_of(width))?;
    Ok(csv)
}

/// Decompresses and discards every part to check the size, because calamine has no limits and the declared sizes may be
/// false.
fn check_size(archive: &mut Archive<'_>, limit: u64) -> Result<(), Error> {
    let mut total = 0;
    for index in 0..archive.len() {
        let part = archive.by_index(index).map_err(corrupt)?;
        total += io::copy(&mut part.take(limit - total + 1), &mut io::sink()).map_err(corrupt)?;
        if total > limit {
            return Err(Error::TooLarge(limit));
        }
    }
    Ok(())
}

/// Returns the requested sheet, or else the only visible non-empty one, with its column count.
fn choose_sheet(
    workbook: &mut Workbook<'_>,
    requested: Option<&str>,
) -> Result<(String, u64), Error> {
    let all = workbook.sheets_metadata().to_vec();
    let is_found = all.iter().any(|sheet| Some(&*sheet.name) == requested);
    let candidates = all.into_iter().filter(|sheet| {
        let is_visible =
            sheet.typ == SheetType::WorkSheet && sheet.visible == SheetVisible::Visible;
        Some(&*sheet.name) == requested || !is_found && is_visible
    });

    let mut filled = Vec::new();
    for sheet in candidates {
        let mut width = 0;
        for_each_cell(workbook, &sheet.name, |(_, column), _| {
            width = width.max(u64::from(column) + 1);
            Ok(())
        })?;
        filled.extend((width > 0).then_some((sheet.name, width)));
    }

    match &filled[..] {
        [] => Err(corrupt("the sheet is empty")),
        [only] if is_found || requested.is_none() => Ok(only.clone()),
        _ => {
            let names: Vec<_> = filled.iter().map(|(name, _)| format!("`{name}`")).collect();
            Err(Error::Sheet(names.join(", ")))
        }
    }
}

/// Streams the non-empty cells. A calamine range would allocate their whole bounding rectangle.
fn for_each_cell(
    workbook: &mut Workbook<'_>,
    sheet: &str,
    mut visit: impl FnMut((u32, u32), &DataRef<'_>) -> Result<(), Error>,
) -> Result<(), Error> {
    let mut cells = workbook.worksheet_cells_reader(sheet).map_err(corrupt)?;
    while let Some(cell) = cells.next_cell().map_err(corrupt)? {
        match cell.get_value() {
            DataRef::Empty | DataRef::SharedString("") => {}
            DataRef::String(text) if text.is_empty() => {}
            _ if cell.get_position().1 >= MAX_COLUMNS => {
                return Err(corrupt("a cell is beyond the last column"));
            }
            value => visit(cell.get_position(), value)?,
        }
    }
    Ok(())
}

fn cell_text(value: &DataRef<'_>, mark: Mark) -> String {
    match value {
        DataRef::Int(number) => number.to_string(),
        DataRef::Float(number) => number_text(*number, mark),
        DataRef::DateTime(time) if (0.0..END_OF_DATES).contains(&time.as_f64()) => time_text(time),
        DataRef::DateTime(time) => number_text(time.as_f64(), mark),
        DataRef::Bool(value) => value.to_string(),
        DataRef::String(text) | DataRef::DateTimeIso(text) | DataRef::DurationIso(text) => {
            text.clone()
        }
        DataRef::SharedString(text) => (*text).to_owned(),
        DataRef::Error(error) => error.to_string(),
        DataRef::Empty => String::new(),
    }
}

/// Formats a number unambiguously, with the 15 significant digits that Excel keeps.
fn number_text(number: f64, mark: Mark) -> String {
    let scientific = format!("{number:.14e}");
    let mut text = match scientific.parse::<f64>() {
        Ok(rounded) if rounded.abs() < 1e15 => rounded.to_string(),
        // Digits may have been lost. Importers reject an id or account number in scientific notation.
        _ => scientific.replace('e', "E+"),
    };

    // The dot in 1.125 could be read as a thousands separator.
    if text.rfind('.').is_some_and(|point| text.len() - point == 4) {
        text.push('0');
    }
    text.replace('.', mark.as_char().encode_utf8(&mut [0; 4]))
}

fn time_text(time: &ExcelDateTime) -> String {
    if time.is_duration() || time.as_f64() < 1.0 {
        let seconds = (time.as_f64() * 86_400.0).round() as u64;
        return format!(
            "{:02}:{:02}:{:02}",
            seconds / 3600,
            seconds / 60 % 60,
            seconds % 60
        );
    }

    let (year, month, day, hour, minute, second, millis) = time.to_ymd_hms_milli();
    let date = format!("{year:04}-{month:02}-{day:02}");
    match (hour, minute, second, millis) {
        (0, 0, 0, 0) => date,
        (.., 0) => format!("{date} {hour:02}:{minute:02}:{second:02}"),
        _ => format!("{date} {hour:02}:{minute:02}:{second:02}.{millis:03}"),
    }
}

#[cfg(test)]
mod tests {
    use crate::{Error, Options, read, unpack::tests::zip};
    use rand::{RngExt, SeedableRng};
    use std::assert_matches;

    const ROWS: &str = r#"<row r="1"><c r="A1" t="s"><v>0</v></c><c r="C1" t="inlineStr"><is><t>day</t></is></c></row>
        <row r="3"><c r="A3"><v>1.125</v></c><c r="B3"><v>0.30000000000000004</v></c><c r="C3" s="1"><v>46421.5</v></c></row>
        <row r="4"><c r="A4" t="b"><v>1</v></c><c r="B4"><v>370400440532013000</v></c></row>"#;

    /// Builds a workbook with the sheets `A` and `B`.
    fn workbook(first: &[u8], second: &str) -> Vec<u8> {
        let sheet =
            |rows: &[u8]| [b"<worksheet><sheetData>", rows, b"</sheetData></worksheet>"].concat();
        let kind = "http://schemas.openxmlformats.org/officeDocument/2006/relationships";
        let root = format!(
            r#"<Relationships><Relationship Id="w" Type="{kind}/officeDocument" Target="xl/workbook.xml"/></Relationships>"#
        );
        let parts = ["a", "b"].map(|id| {
            format!(
                r#"<Relationship Id="{id}" Type="{kind}/worksheet" Target="worksheets/{id}.xml"/>"#
            )
        });
        let parts = format!("<Relationships>{}</Relationships>", parts.concat());
        zip(&[
            ("_rels/.rels", root.as_bytes()),
            ("xl/_rels/workbook.xml.rels", parts.as_bytes()),
            ("xl/workbook.xml", br#"<workbook><sheets><sheet name="A" r:id="a"/><sheet name="B" r:id="b"/></sheets></workbook>"#),
            ("xl/styles.xml", br#"<styleSheet><cellXfs><xf numFmtId="0"/><xf numFmtId="22"/></cellXfs></styleSheet>"#),
            ("xl/sharedStrings.xml", br#"<sst><si><t>a;"b"</t></si></sst>"#),
            ("xl/worksheets/a.xml", &sheet(first)),
            ("xl/worksheets/b.xml", &sheet(second.as_bytes())),
        ])
    }

    #[test]
    fn sheet_converts_to_csv_with_unambiguous_values() {
        let expected = r#""a;""b""",,"day"
,,
"1.1250","0.3","2027-02-03 12:00:00"
"true","3.70400440532013E+17",
"#;
        let csv = read(workbook(b"", ROWS), &Options::default());
        assert_eq!(csv.unwrap(), expected);
    }

    #[test]
    fn multi_sheet_workbook_requires_a_valid_sheet_name() {
        let file = workbook(ROWS.as_bytes(), r#"<row><c r="A1"><v>7</v></c></row>"#);
        let sheet = |name: Option<&str>| {
            let options = Options {
                sheet: name.map(str::to_owned),
                ..Options::default()
            };
            read(file.clone(), &options)
        };
        assert_eq!(sheet(Some("B")).unwrap(), "\"7\"\n");
        for name in [None, Some("C")] {
            assert_matches!(sheet(name), Err(Error::Sheet(names)) if names == "`A`, `B`");
        }
    }

    #[test]
    fn large_parts_and_distant_cells_are_rejected() {
        let distant = r#"<row><c r="XFD1048576"><v>1</v></c></row>"#;
        for rows in [distant, &" ".repeat(100_000)] {
            let result = read(workbook(b"", rows), &Options::default().with_limit(10_000));
            assert_matches!(result, Err(Error::TooLarge(_)));
        }
    }

    #[test]
    fn corrupt_workbooks_do_not_panic() {
        let mut rng = rand_chacha::ChaCha8Rng::seed_from_u64(60);
        let options = Options::default().with_limit(100_000);
        for _ in 0..1_000 {
            let mut rows = ROWS.as_bytes().to_vec();
            let at = rng.random_range(0..rows.len());
            let byte = rows[rng.random_range(0..rows.len())];
            rows.splice(at..at + 1, vec![byte; rng.random_range(0..24)]);

            let mut file = workbook(&rows, "");
            let _ = read(file.clone(), &options);
            let at = rng.random_range(0..file.len());
            file[at] = rng.random();
            let _ = read(file, &options);
        }
    }
}
