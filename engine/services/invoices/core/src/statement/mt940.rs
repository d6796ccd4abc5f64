//! Reads SWIFT MT940, including the German and Dutch structured formats of field 86.

use super::{Booking, StatementError, is_reference, one_line};
use crate::{Currency, Date, Number, iban};

/// The length at which field 86 is wrapped, even within a word.
const LINE_LENGTH: usize = 65;
/// The length at which German banks split remittance information into subfields.
const SUBFIELD_LENGTH: usize = 27;

/// A field such as `:61:`, with its continuation lines.
struct Field<'a> {
    tag: &'a str,
    number: usize,
    lines: Vec<&'a str>,
}

pub(super) fn is_mt940(text: &str) -> bool {
    let has = |tag| {
        text.split(['\n', '\r'])
            .any(|line| line.trim_start().starts_with(tag))
    };
    has(":25:") && (has(":60F:") || has(":60M:") || has(":61:"))
}

pub(super) fn read(text: &str) -> Result<Vec<Booking>, StatementError> {
    let text = text.replace("\r\n", "\n");
    let mut fields = fields(&text).into_iter().peekable();
    let (mut account, mut currency) = ("", None);
    let mut bookings = Vec::new();
    while let Some(field) = fields.next() {
        let first = field.lines[0].trim();
        let wrong = |example| StatementError::Mt940 {
            line: field.number,
            cause: format!(
                "field {} is invalid: expected a value such as `:{0}:{example}`",
                field.tag
            ),
        };
        match field.tag {
            "25" => account = first,
            "60F" | "60M" => {
                let code = first
                    .get("C270131".len()..)
                    .and_then(|rest| rest.get(..3)?.parse().ok());
                currency = Some(code.ok_or_else(|| wrong("C270131EUR1234,50"))?);
            }
            "61" => {
                let entry =
                    Entry::parse(first).ok_or_else(|| wrong("2701310131C1234,50NTRFNONREF"))?;
                let mut lines = Vec::new();
                while let Some(more) = fields.next_if(|next| next.tag == "86") {
                    lines.extend(more.lines);
                }
                let details = Details::parse(&lines);
                bookings.push(entry.booking(account, currency, details, &field.lines[1..]));
            }
            _ => {}
        }
    }
    Ok(bookings)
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
    customer_reference: &'a str,
    bank_reference: &'a str,
}

impl<'a> Entry<'a> {
    fn parse(line: &'a str) -> Option<Entry<'a>> {
        let (dates, rest) = line.split_at(line.find(['C', 'D', 'R'])?);
        // RC reverses a credit, and RD a debit. The third letter of the currency may follow.
        let is_credit = rest.starts_with('C') || rest.starts_with("RD");
        let rest = rest.trim_start_matches(|c: char| c.is_ascii_uppercase());
        let tail = rest.trim_start_matches(|c: char| c.is_ascii_digit() || c == ',' || c == '.');
        let digits = rest[..rest.len() - tail.len()].replace(',', ".");
        let size: Number = digits.trim_end_matches('.').parse().ok()?;
        let references = tail.get("NTRF".len()..)?;
        let (customer, bank) = references.split_once("//").unwrap_or((references, ""));
        Some(Entry {
            date: booking_date(dates.trim_end())?,
            amount: if is_credit { size } else { -size },
            customer_reference: customer.trim(),
            bank_reference: bank.trim(),
        })
    }

    fn booking(
        self,
        account: &str,
        currency: Option<Currency>,
        details: Details,
        more: &[&str],
    ) -> Booking {
        let reference = Some(self.customer_reference).filter(|text| is_reference(text));
        let texts = [details.text.as_str()]
            .into_iter()
            .chain(reference)
            .chain(more.iter().copied());
        Booking {
            account: account.to_owned(),
            reference: is_reference(self.bank_reference).then(|| self.bank_reference.to_owned()),
            date: self.date,
            amount: self.amount,
            currency,
            payer: Some(one_line([details.name])).filter(|name| !name.is_empty()),
            iban: details.iban,
            text: one_line(texts),
        }
    }
}

/// Parses the value date, `YYMMDD`, and the optional booking date, `MMDD`, that follows it.
fn booking_date(digits: &str) -> Option<Date> {
    let pair = |at: usize| digits.get(at..at + 2)?.parse::<i8>().ok();
    let (year, month, day) = (2000 + i16::from(pair(0)?), pair(2)?, pair(4)?);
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

/// The content of field 86.
#[derive(Default)]
struct Details {
    name: String,
    iban: Option<String>,
    text: String,
}

impl Details {
    fn parse(lines: &[&str]) -> Details {
        let joined = lines.concat();
        match joined.as_bytes() {
            [b'0'..=b'9', b'0'..=b'9', b'0'..=b'9', b'?', ..] => Details::german(&joined),
            [b'/', ..] => Details::dutch(&joined),
            _ => Details {
                text: lines
                    .iter()
                    .map(|line| continued(line, LINE_LENGTH))
                    .collect(),
                ..Details::default()
            },
        }
    }

    /// Reads numbered subfields: `166?00GUTSCHRIFT?20Invoice 7?31DE89…?32Name`.
    fn german(field: &str) -> Details {
        let mut details = Details::default();
        for subfield in field.split('?').skip(1) {
            let numbered = subfield.split_at_checked(2);
            match numbered.and_then(|(number, text)| Some((number.parse::<u8>().ok()?, text))) {
                Some((20..=29 | 60..=63, text)) => {
                    details.text += &continued(text, SUBFIELD_LENGTH)
                }
                Some((31 | 38, text)) => details.iban = iban(text).ok().or(details.iban),
                Some((32 | 33, text)) => details.name += &continued(text, SUBFIELD_LENGTH),
                Some(_) => {}
                None => details.text.extend(["?", subfield, " "]),
            }
        }
        details
    }

    /// Reads code words: `/IBAN/NL91…/NAME/Name/REMI/Invoice 7`, or `/CNTP/NL91…/BIC/Name/`. The text is the whole field.
    fn dutch(field: &str) -> Details {
        let after = |code: &str, position| field.split_once(code)?.1.split('/').nth(position);
        let account = after("/IBAN/", 0).or(after("/CNTP/", 0));
        Details {
            name: after("/NAME/", 0)
                .or(after("/CNTP/", 2))
                .unwrap_or_default()
                .to_owned(),
            iban: account.and_then(|account| iban(account).ok()),
            text: field.to_owned(),
        }
    }
}

/// Appends a space to a text fragment, unless its length indicates that it was split within a word.
fn continued(part: &str, length: usize) -> String {
    // Some banks count the tag `:86:` as part of the first line.
    let was_cut = [length, LINE_LENGTH - ":86:".len()].contains(&part.chars().count());
    [part, if was_cut { "" } else { " " }].concat()
}
