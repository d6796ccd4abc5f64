//! Reads SWIFT MT940 and MT942.

mod details;

use crate::{
    Balance, File, Format, Line, MAX_LINES, Options, Return, Statement, StatementError,
    legacy::Booking,
    values::{check_balances, decimal, is_reference, minor_units, non_empty, one_line, reference},
};
use details::Details;
use holdfast_money::{Currency, Date, Number};

/// The transaction types of field 61 that denote a fee.
const CHARGES: [&str; 3] = ["CHG", "COM", "BRF"];
/// The customer references that only point to field 86.
const POINTERS: [&str; 4] = ["EREF", "KREF", "MARF", "PREF"];

/// A field such as `:61:`, with its continuation lines.
struct Field<'a> {
    tag: &'a str,
    number: usize,
    lines: Vec<&'a str>,
}

impl Field<'_> {
    fn value(&self) -> &str {
        self.lines[0].trim()
    }

    fn invalid(&self, example: &str) -> StatementError {
        let tag = self.tag;
        let name = if tag.starts_with("60") || tag.starts_with("62") {
            "the balance in field"
        } else {
            "field"
        };
        let cause = format!("{name} {tag} is invalid: expected a value such as `:{tag}:{example}`");
        error(self.number, cause)
    }
}

fn error(line: usize, cause: String) -> StatementError {
    StatementError::Text {
        format: Format::Mt940,
        line,
        cause,
    }
}

pub(crate) fn is_mt940(text: &str) -> bool {
    let has = |tag: &str| {
        text.split(['\n', '\r'])
            .any(|line| line.trim_start().starts_with(tag))
    };
    [":25:", ":25P:"].into_iter().any(has)
        && [":60F:", ":60M:", ":61:", ":34F:"].into_iter().any(has)
}

pub(crate) fn read(text: &str, options: &Options) -> Result<File, StatementError> {
    let text = text.replace("\r\n", "\n");
    let fields = fields(&text);
    if fields.iter().filter(|field| field.tag == "61").count() > MAX_LINES {
        return Err(StatementError::TooLong);
    }

    let mut file = File::new(Format::Mt942);
    let mut account = "";
    let mut is_continued = false;
    for fields in pages(&fields) {
        let page = Page(fields);
        account = page.find(&["25", "25P"]).map_or(account, Field::value);
        let statement = page.statement(account, options.currency)?;
        if !statement.is_provisional {
            file.format = Format::Mt940;
        }

        let previous = file.statements.last_mut().filter(|previous| {
            is_continued
                && previous.account == statement.account
                && previous.currency == statement.currency
        });
        match (previous, page.find(&["60M"])) {
            (Some(previous), Some(field)) => append(previous, statement, field)?,
            _ => file.statements.push(statement),
        }
        is_continued = page.find(&["62M"]).is_some();
    }
    Ok(file)
}

/// Adds a page to the statement that it continues.
fn append(
    statement: &mut Statement,
    page: Statement,
    opening: &Field,
) -> Result<(), StatementError> {
    let amount = |balance: Option<Balance>| balance.map(|balance| balance.amount);
    if amount(statement.closing) != amount(page.opening) {
        let cause = "the opening balance differs from the closing balance of the previous page: a page is missing";
        return Err(error(opening.number, cause.into()));
    }
    statement.closing = page.closing;
    statement.lines.extend(page.lines);
    Ok(())
}

/// Splits the fields into messages. Some banks omit the header of all but the first.
fn pages<'a>(fields: &'a [Field<'a>]) -> Vec<&'a [Field<'a>]> {
    let mut pages = Vec::new();
    let mut start = 0;
    let mut has_body = false;
    let mut is_closed = false;
    for (index, field) in fields.iter().enumerate() {
        let group = &field.tag[..2];
        let is_header = matches!(group, "20" | "25" | "28");
        if (has_body && is_header) || (is_closed && matches!(group, "60" | "61")) {
            pages.push(&fields[start..index]);
            start = index;
            has_body = false;
            is_closed = false;
        }
        has_body |= matches!(group, "34" | "60" | "61" | "62");
        is_closed |= group == "62";
    }
    pages.extend(Some(&fields[start..]).filter(|rest| !rest.is_empty()));
    pages
}

/// The fields of one message.
struct Page<'a>(&'a [Field<'a>]);

impl<'a> Page<'a> {
    fn find(&self, tags: &[&str]) -> Option<&'a Field<'a>> {
        self.0.iter().find(|field| tags.contains(&field.tag))
    }

    fn statement(&self, account: &str, default: Currency) -> Result<Statement, StatementError> {
        let end = self.0.last().map_or(1, |field| field.number);
        let opening = self
            .find(&["60F", "60M", "60"])
            .map(Stated::parse)
            .transpose()?;
        let closing = self
            .find(&["62F", "62M", "62"])
            .map(Stated::parse)
            .transpose()?;
        let is_report =
            opening.is_none() && self.find(&["34F", "13D", "13", "90C", "90D"]).is_some();
        if closing.is_none() && !is_report {
            let cause = "the closing balance (field 62F) is missing: the file is incomplete";
            return Err(error(end, cause.into()));
        }

        let of_limit = self
            .find(&["34F"])
            .and_then(|field| field.value().get(..3)?.parse().ok());
        let mut stated = opening
            .iter()
            .chain(&closing)
            .filter_map(|balance| balance.currency);
        let named = stated.next().or(of_limit);
        if stated.any(|other| Some(other) != named) {
            return Err(error(
                end,
                "the opening and the closing balance have different currencies".into(),
            ));
        }

        let currency = named.unwrap_or(default);
        let mut statement = Statement::new(account, currency);
        statement.is_provisional = closing.is_none();
        statement.lines = self.lines(account, named, currency)?;
        statement.sequence = self
            .find(&["28C", "28"])
            .and_then(|field| field.value().split('/').next()?.parse().ok());
        statement.sequence = statement.sequence.filter(|number| *number > 0);

        // The first statement of an account may have the date 000000.
        let date = closing
            .and_then(|balance| balance.date)
            .or(statement.lines.last().map(|line| line.date));
        let date = date.or(opening.and_then(|balance| balance.date));
        let balance = |stated: Stated| {
            let amount = minor_units(stated.amount, currency)
                .map_err(|cause| error(end, format!("the balance {cause}")))?;
            let date = stated
                .date
                .or(date)
                .ok_or_else(|| error(end, "the balance has an invalid date".into()))?;
            Ok::<_, StatementError>(Balance { amount, date })
        };
        statement.opening = opening.map(balance).transpose()?;
        statement.closing = closing.map(balance).transpose()?;
        check_balances(&statement).map_err(|cause| error(end, cause.to_string()))?;
        self.check_count(statement.lines.len())?;
        Ok(statement)
    }

    /// Checks the numbers of debits and credits with which a report may end.
    fn check_count(&self, found: usize) -> Result<(), StatementError> {
        let count = |field: &Field| {
            field
                .value()
                .split(|c: char| !c.is_ascii_digit())
                .next()?
                .parse::<u32>()
                .ok()
        };
        let (Some(debits), Some(credits)) = (self.find(&["90D"]), self.find(&["90C"])) else {
            return Ok(());
        };
        let stated: usize = [debits, credits]
            .into_iter()
            .filter_map(count)
            .map(|count| count as usize)
            .sum();
        if stated == found {
            return Ok(());
        }
        let cause = format!(
            "the report does not balance: fields 90D and 90C count {stated} entries, but there are {found}"
        );
        Err(error(debits.number, cause))
    }

    fn lines(
        &self,
        account: &str,
        named: Option<Currency>,
        currency: Currency,
    ) -> Result<Vec<Line>, StatementError> {
        let mut lines = Vec::new();
        for (index, field) in self
            .0
            .iter()
            .enumerate()
            .filter(|(_, field)| field.tag == "61")
        {
            let entry = Entry::parse(field.value())
                .ok_or_else(|| field.invalid("2701310131C1234,50NTRFNONREF"))?;
            let amount = minor_units(entry.amount, currency)
                .map_err(|cause| error(field.number, cause.to_string()))?;
            let following = self.0[index + 1..]
                .iter()
                .take_while(|next| next.tag == "86");
            let texts: Vec<&str> = following
                .flat_map(|next| next.lines.iter().copied())
                .collect();

            let mut line = entry.line(amount, Details::parse(&texts), &field.lines[1..]);
            line.invoice_key = Some(
                Booking {
                    account,
                    reference: Some(entry.bank_reference).filter(|text| is_reference(text)),
                    date: line.date,
                    amount: entry.amount,
                    currency: named,
                    name: line.name.as_deref(),
                    iban: line.account.as_deref(),
                    text: &line.text,
                }
                .key(),
            );
            lines.push(line);
        }
        Ok(lines)
    }
}

/// A balance as field 60 or 62 states it.
#[derive(Clone, Copy)]
struct Stated {
    amount: Number,
    date: Option<Date>,
    currency: Option<Currency>,
}

impl Stated {
    fn parse(field: &Field) -> Result<Stated, StatementError> {
        let parse = || {
            let (sign, rest) = field.value().split_at_checked(1)?;
            let (date, rest) = rest.split_at_checked(6)?;
            let digits = rest.trim_start_matches(|c: char| c.is_ascii_alphabetic());
            let code = non_empty(&rest[..rest.len() - digits.len()]);
            // The trailer of the message may follow on the same line.
            let size = decimal(digits.split(['-', '}']).next()?)?;
            Some(Stated {
                amount: match sign {
                    "C" => size,
                    "D" => -size,
                    _ => return None,
                },
                date: booking_date(date),
                currency: code.map(|code| code.parse()).transpose().ok()?,
            })
        };
        parse().ok_or_else(|| field.invalid("C270131EUR1234,50"))
    }
}

/// Splits a file into fields, skipping message headers and trailers.
fn fields(text: &str) -> Vec<Field<'_>> {
    let mut fields: Vec<Field> = Vec::new();
    let mut is_open = false;
    for (number, line) in (1..).zip(text.split(['\n', '\r'])) {
        let tagged = line
            .trim_start()
            .strip_prefix(':')
            .and_then(|rest| rest.split_once(':'));
        let is_tag = |tag: &str| {
            matches!(
                tag.as_bytes(),
                [b'0'..=b'9', b'0'..=b'9'] | [b'0'..=b'9', b'0'..=b'9', b'A'..=b'Z'] | b"NS"
            )
        };
        match (tagged, fields.last_mut()) {
            (Some((tag, rest)), _) if is_tag(tag) => {
                is_open = true;
                fields.push(Field {
                    tag,
                    number,
                    lines: vec![rest],
                });
            }
            _ if line.trim() == "-" || line.starts_with("-}") => is_open = false,
            (_, Some(field)) if is_open => field.lines.push(line),
            _ => {}
        }
    }
    fields
}

/// The first line of field 61.
struct Entry<'a> {
    date: Date,
    amount: Number,
    is_reversal: bool,
    /// The transaction type, such as `TRF`.
    code: &'a str,
    customer_reference: &'a str,
    bank_reference: &'a str,
}

impl<'a> Entry<'a> {
    fn parse(line: &'a str) -> Option<Entry<'a>> {
        let (dates, rest) = line.split_at(line.find(['C', 'D', 'R'])?);
        // RC reverses a credit, and RD a debit. The third letter of the currency may follow.
        let is_credit = rest.starts_with('C') || rest.starts_with("RD");
        let is_reversal = rest.starts_with('R');
        let rest = rest.trim_start_matches(|c: char| c.is_ascii_uppercase());
        let tail = rest.trim_start_matches(|c: char| c.is_ascii_digit() || c == ',' || c == '.');
        let size = decimal(&rest[..rest.len() - tail.len()])?;
        let references = tail.get("NTRF".len()..)?;
        let (customer, bank) = references.split_once("//").unwrap_or((references, ""));
        Some(Entry {
            date: booking_date(dates.trim_end())?,
            amount: if is_credit { size } else { -size },
            is_reversal,
            code: tail.get(1..4).unwrap_or_default(),
            customer_reference: customer.trim(),
            bank_reference: bank.trim(),
        })
    }

    fn line(&self, amount: i64, details: Details, more: &[&str]) -> Line {
        let customer = Some(self.customer_reference).filter(|text| is_reference(text));
        let texts = [details.text.as_str()]
            .into_iter()
            .chain(customer)
            .chain(more.iter().copied());
        let own_batch = customer.filter(|text| !POINTERS.contains(&text.trim_end_matches('+')));
        let is_return = self.is_reversal || self.code == "RTI";
        Line {
            reference: reference(self.bank_reference),
            end_to_end: details.value("EREF").into_iter().collect(),
            batch: details
                .value("KREF")
                .or_else(|| details.value("PREF"))
                .or(own_batch.map(str::to_owned)),
            name: non_empty(&one_line([&details.name])),
            text: one_line(texts),
            is_charge: CHARGES.contains(&self.code) || details.is_charge(),
            returned: details.returned().or(is_return.then(Return::default)),
            account: details.iban,
            ..Line::new(self.date, amount)
        }
    }
}

/// Parses the value date, `YYMMDD`, and the optional booking date, `MMDD`, that follows it.
fn booking_date(digits: &str) -> Option<Date> {
    let pair = |at: usize| digits.get(at..at + 2)?.parse::<i8>().ok();
    let year = 2000 + i16::from(pair(0)?);
    let month = pair(2)?;
    let day = pair(4)?;
    match digits.len() {
        // Banks that use 30-day months may write 30 February.
        6 => (day.min(28)..=day)
            .rev()
            .find_map(|day| Date::new(year, month, day))
            .filter(|_| day <= 31),
        10 => {
            let booked = pair(6)?;
            let years = (i16::from(month) - i16::from(booked)) / 7;
            Date::new(year + years, booked, pair(8)?)
        }
        _ => None,
    }
}
