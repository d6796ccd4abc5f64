//! Reads BAI2 balance reports.

use crate::{
    Balance, File, Format, Line, MAX_LINES, Return, Statement, StatementError,
    values::{check_balances, compact_date, is_reference, one_line, reference},
};
use holdfast_money::{Currency, Date, MAX_AMOUNT};
use std::collections::VecDeque;

const RECORDS: [&str; 8] = ["01,", "02,", "03,", "16,", "49,", "88,", "98,", "99,"];
/// The type codes of returns and reversals, and of fees.
const RETURNS: [u16; 13] = [
    168, 252, 255, 257, 258, 266, 268, 468, 552, 555, 557, 558, 566,
];
const CHARGES: [u16; 4] = [564, 567, 661, 698];
/// The usual length at which a text is wrapped, even within a word.
const LINE_LENGTH: usize = 80;

pub(crate) fn is_bai2(text: &str) -> bool {
    let fields: Vec<&str> = text.splitn(6, ',').map(str::trim).collect();
    let is_date = |field: &str| field.len() == 6 && field.bytes().all(|byte| byte.is_ascii_digit());
    // The standard has HHMM, but banks add seconds and colons, or drop a leading zero.
    let is_time = |field: &str| {
        let digits = field.replace(':', "");
        matches!(digits.len(), 0 | 3..=6) && digits.bytes().all(|byte| byte.is_ascii_digit())
    };
    matches!(fields[..], ["01", _, _, date, time, _] if is_date(date) && is_time(time))
}

fn error(line: usize, cause: impl Into<String>) -> StatementError {
    StatementError::Text {
        format: Format::Bai2,
        line,
        cause: cause.into(),
    }
}

/// A record with its continuations.
struct Record<'a> {
    code: &'a str,
    line: usize,
    /// The number of physical records.
    count: i128,
    /// The unread text of each physical record, and whether it was wrapped within a word.
    parts: VecDeque<(&'a str, bool)>,
}

impl<'a> Record<'a> {
    /// Returns the next field. Omitted fields are empty.
    fn field(&mut self) -> &'a str {
        let Some((part, was_cut)) = self.parts.pop_front() else {
            return "";
        };
        match part.split_once(',') {
            Some((field, "")) => field.trim(),
            Some((field, rest)) => {
                self.parts.push_front((rest, was_cut));
                field.trim()
            }
            None => part.trim_end_matches('/').trim(),
        }
    }

    fn invalid(&self, field: &str, kind: &str) -> StatementError {
        error(
            self.line,
            format!(
                "`{field:.40}` in record {} is not a valid {kind}",
                self.code
            ),
        )
    }

    fn number(&mut self) -> Result<Option<i128>, StatementError> {
        match self.field() {
            "" => Ok(None),
            field => field
                .parse()
                .map(Some)
                .map_err(|_| self.invalid(field, "whole number")),
        }
    }

    fn amount(&mut self) -> Result<Option<i64>, StatementError> {
        let convert = |number| {
            i64::try_from(number)
                .ok()
                .filter(|amount| (-MAX_AMOUNT..=MAX_AMOUNT).contains(amount))
        };
        let number = self.number()?;
        number
            .map(|number| {
                convert(number).ok_or_else(|| error(self.line, "the amount is too large"))
            })
            .transpose()
    }

    fn currency(&mut self, default: Currency) -> Result<Currency, StatementError> {
        match self.field() {
            "" => Ok(default),
            code => code.parse().map_err(|_| self.invalid(code, "currency")),
        }
    }

    /// Skips the funds type and the availability that follows it.
    fn skip_funds(&mut self) -> Result<(), StatementError> {
        let count = match self.field() {
            "" | "Z" | "0" | "1" | "2" => 0,
            "V" => 2,
            "S" => 3,
            "D" => self.number()?.unwrap_or(0).saturating_mul(2),
            other => return Err(self.invalid(other, "funds type")),
        };
        for _ in 0..count {
            if self.parts.is_empty() {
                break;
            }
            self.field();
        }
        Ok(())
    }

    /// Returns the remaining fields as text.
    fn text(&self) -> String {
        let parts = self.parts.iter();
        parts
            .flat_map(|(part, was_cut)| {
                if *was_cut {
                    [*part, ""]
                } else {
                    [part.trim_end_matches('/'), " "]
                }
            })
            .collect()
    }

    /// Checks the next field of a trailer.
    fn check(&mut self, name: &str, found: i128) -> Result<(), StatementError> {
        match self.number()? {
            Some(stated) if stated == found => Ok(()),
            Some(stated) => Err(error(
                self.line,
                format!(
                    "the file does not balance: the {name} in record {} is {stated}, but should be {found}",
                    self.code
                ),
            )),
            None => Err(error(
                self.line,
                format!("the {name} is missing in record {}", self.code),
            )),
        }
    }
}

fn starts_record(text: &str) -> bool {
    RECORDS.iter().any(|code| text.starts_with(code))
}

/// Splits a line into physical records. Texts contain slashes too, so a space must follow the slash unless the file
/// has only one line.
fn physical_records(line: &str, lines: usize) -> Vec<&str> {
    let mut records = Vec::new();
    let mut start = 0;
    for (slash, _) in line.match_indices('/') {
        let rest = &line[slash + 1..];
        if (lines == 1 || rest.starts_with(' ')) && starts_record(rest.trim_start()) {
            records.push(line[start..=slash].trim());
            start = slash + 1;
        }
    }
    records.push(line[start..].trim());
    records
}

fn records(text: &str) -> Result<VecDeque<Record<'_>>, StatementError> {
    let text = text.trim_end_matches(|c: char| c.is_whitespace() || c.is_control());
    let separator = if text.contains('\n') { '\n' } else { '\r' };
    let lines = text.split(separator).count();
    let mut records: VecDeque<Record> = VecDeque::new();
    for (line, content) in (1..).zip(text.split(separator)) {
        for physical in physical_records(content, lines)
            .into_iter()
            .filter(|text| !text.is_empty())
        {
            let was_cut = physical.len() == LINE_LENGTH && !physical.ends_with('/');
            match (
                starts_record(physical).then(|| &physical[..2]),
                records.back_mut(),
            ) {
                (Some("88"), Some(record)) => {
                    record.count += 1;
                    record.parts.push_back((&physical[3..], was_cut));
                }
                (Some(code), _) => records.push_back(Record {
                    code,
                    line,
                    count: 1,
                    parts: [(&physical[3..], was_cut)].into(),
                }),
                // Some banks leave line breaks in a text.
                (None, Some(record)) if record.code == "16" => {
                    record.parts.push_back((physical, false))
                }
                (None, _) => {
                    return Err(error(
                        line,
                        "the line does not begin with a BAI2 record code",
                    ));
                }
            }
        }
        if records.len() > 2 * MAX_LINES {
            return Err(StatementError::TooLong);
        }
    }
    Ok(records)
}

pub(crate) fn read(text: &str) -> Result<File, StatementError> {
    let mut reader = Reader {
        records: records(text)?,
        file: File::new(Format::Bai2),
        total: 0,
        count: 0,
        line: 1,
    };
    loop {
        reader.section("01", "99", |reader, _| {
            let mut groups = 0;
            while reader.is_at("02") {
                reader.section("02", "98", Reader::group)?;
                groups += 1;
            }
            Ok(Some(groups))
        })?;
        if reader.records.is_empty() {
            return Ok(reader.file);
        }
    }
}

/// The defaults that a group header gives its accounts.
struct Group<'a> {
    date: Date,
    currency: Currency,
    /// 1 or 2 for interim or final data of the previous day, and 3 or 4 for those of the same day.
    modifier: &'a str,
}

struct Reader<'a> {
    records: VecDeque<Record<'a>>,
    file: File,
    /// The sum of all amounts so far.
    total: i128,
    /// The number of physical records so far.
    count: i128,
    line: usize,
}

impl<'a> Reader<'a> {
    fn is_at(&self, code: &str) -> bool {
        self.records
            .front()
            .is_some_and(|record| record.code == code)
    }

    fn take(&mut self, code: &str) -> Result<Record<'a>, StatementError> {
        let Some(record) = self.records.pop_front() else {
            return Err(error(
                self.line,
                format!("record {code} is missing: the file is incomplete and does not balance"),
            ));
        };
        if record.code != code {
            return Err(error(
                record.line,
                format!("expected record {code}, but found record {}", record.code),
            ));
        }
        self.count += record.count;
        self.line = record.line;
        Ok(record)
    }

    /// Reads a header, a body and a trailer, and checks the trailer. `body` returns the number of inner sections.
    fn section(
        &mut self,
        header: &str,
        trailer: &str,
        body: impl FnOnce(&mut Self, Record<'a>) -> Result<Option<i128>, StatementError>,
    ) -> Result<(), StatementError> {
        let total = self.total;
        let count = self.count;
        let header = self.take(header)?;
        let sections = body(self, header)?;

        let mut trailer = self.take(trailer)?;
        trailer.check("control total", self.total - total)?;
        if let Some(sections) = sections {
            trailer.check("number of groups or accounts", sections)?;
        }
        trailer.check("number of records", self.count - count)
    }

    fn group(&mut self, mut header: Record<'a>) -> Result<Option<i128>, StatementError> {
        let [_receiver, _bank, status, date, _time] = [(); 5].map(|()| header.field());
        if matches!(status, "2" | "4") {
            return Err(error(
                header.line,
                "the group is a deletion or a test, so it contains no bookings",
            ));
        }
        let parsed = compact_date(&format!("20{date}")).filter(|_| date.len() == 6);
        let group = Group {
            date: parsed.ok_or_else(|| header.invalid(date, "date such as 270131"))?,
            currency: header.currency(Currency::USD)?,
            modifier: header.field(),
        };

        let mut accounts = 0;
        while self.is_at("03") {
            self.section("03", "49", |reader, header| {
                reader.account(header, &group).map(|()| None)
            })?;
            accounts += 1;
        }
        Ok(Some(accounts))
    }

    fn account(&mut self, mut header: Record<'a>, group: &Group) -> Result<(), StatementError> {
        let account = header.field();
        let mut statement = Statement::new(account, header.currency(group.currency)?);
        while !header.parts.is_empty() {
            let code = header.field();
            let amount = header.amount()?;
            let _item_count = header.field();
            header.skip_funds()?;
            self.total += i128::from(amount.unwrap_or(0));
            let balance = amount.map(|amount| Balance {
                amount,
                date: group.date,
            });
            match code {
                "010" => statement.opening = balance,
                "015" => statement.closing = balance,
                _ => {}
            }
        }
        while self.is_at("16") {
            let record = self.take("16")?;
            let line = self.transaction(record, group.date)?;
            statement.lines.push(line);
        }

        statement.is_provisional = matches!(group.modifier, "1" | "3")
            || (group.modifier == "4" && statement.closing.is_none());
        let checked = check_balances(&statement);
        // Interim balances may refer to another time than the details, and a summary report omits the details.
        if statement.is_provisional || (statement.lines.is_empty() && checked.is_err()) {
            statement.opening = None;
            statement.closing = None;
        } else {
            checked.map_err(|cause| error(header.line, cause.to_string()))?;
        }
        self.file.statements.push(statement);
        Ok(())
    }

    fn transaction(&mut self, mut record: Record, date: Date) -> Result<Line, StatementError> {
        let field = record.field();
        let code: u16 = field
            .parse()
            .map_err(|_| record.invalid(field, "type code"))?;
        let size = record.amount()?.unwrap_or(0);
        self.total += i128::from(size);
        let amount = match code {
            100..=399 | 920..=959 => size,
            400..=699 | 960..=999 => -size,
            _ if code == 890 || size == 0 => 0,
            _ => return Err(record.invalid(field, "type code of a credit or a debit")),
        };

        record.skip_funds()?;
        let bank_reference = record.field();
        let customer_reference = Some(record.field()).filter(|text| is_reference(text));
        Ok(Line {
            reference: reference(bank_reference),
            text: one_line([
                record.text().as_str(),
                customer_reference.unwrap_or_default(),
            ]),
            is_charge: CHARGES.contains(&code),
            returned: RETURNS.contains(&code).then(Return::default),
            ..Line::new(date, amount)
        })
    }
}
