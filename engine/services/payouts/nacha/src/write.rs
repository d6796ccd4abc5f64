//! Writes files of credit entries.

use crate::{
    codes::{is_account_number, is_routing_number, is_routing_point},
    layout::{self, Layout},
    record::{BLOCK, WIDTH},
    totals::Totals,
};
use Value::{Blank, Number, Text};
use holdfast_money::{Date, text::latin};
use std::{borrow::Cow, fmt};

/// The maximum amount of one entry, in cents.
pub const MAX_AMOUNT: i64 = 9_999_999_999;
/// The maximum sequence number in a trace number.
pub const MAX_SEQUENCE: u32 = 9_999_999;

const MAX_BATCH_RECORDS: u64 = 999_999;
const MODIFIERS: &str = "ABCDEFGHIJKLMNOPQRSTUVWXYZ0123456789";
const CREDITS_ONLY: u64 = 220;
const MIXED: u64 = 200;
/// The id and the name of an offset entry.
pub const OFFSET: &str = "OFFSET";
const ROUTING_RULE: &str = "must be nine digits with a valid check digit";
const LETTER_RULE: &str = "must have a Latin letter or a digit";

/// The credits of one company for one day, which become one file.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Order {
    /// The routing number of the company's bank. Its first eight digits begin every trace number.
    pub destination: String,
    /// The name of that bank, truncated to 23 characters.
    pub destination_name: String,
    /// The sender's id at the bank: 9 digits, or 10 letters and digits.
    pub origin: String,
    /// The company's name. Receivers see its first 16 characters.
    pub company_name: String,
    /// The company identification, of at most 10 characters.
    pub company_id: String,
    /// The purpose shown to receivers, truncated to 10 characters.
    pub description: String,
    /// The day, hour and minute of the file's creation.
    pub created: (Date, u8, u8),
    /// The number of the file within its day, from 0 to 35. It is written as A to Z and 0 to 9.
    pub modifier: u32,
    /// At most 8 characters for the header's reference code and each batch's discretionary data.
    pub reference: String,
    /// The day on which the credits should settle.
    pub effective: Date,
    /// The requested same-day settlement time as hour and minute, written as SDHHMM.
    pub same_day: Option<(u8, u8)>,
    /// At least one credit, in any order.
    pub credits: Vec<Credit>,
}

/// One payment to an account.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Credit {
    /// The entry class.
    pub class: Class,
    /// The routing number of the receiver's bank.
    pub routing: String,
    /// The account number: at most 17 letters, digits and hyphens.
    pub account: String,
    /// True for a savings account, false for a checking account.
    pub savings: bool,
    /// The amount in cents, from 1 to [`MAX_AMOUNT`].
    pub amount: i64,
    /// The identification number, of at most 15 characters. Returns repeat it.
    pub id: String,
    /// The receiver's name, truncated to 22 characters.
    pub name: String,
    /// The last seven digits of the trace number, unique within the file.
    pub sequence: u32,
    /// Text for the receiver, truncated to 80 characters and sent as type 05 addenda unless blank.
    pub text: Option<String>,
}

/// The company's own account, which a balanced file debits with the total of each batch.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Offset {
    /// The account number at [`Order::destination`].
    pub account: String,
    /// True for a savings account.
    pub savings: bool,
    /// The sequence number of the first batch's offset entry. Each further batch takes the next.
    pub sequence: u32,
}

impl Offset {
    /// Creates the offset for a checking account.
    pub fn new(account: String, sequence: u32) -> Offset {
        Offset {
            account,
            savings: false,
            sequence,
        }
    }
}

/// The standard entry class of a credit.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Class {
    /// A payment to a consumer.
    Ppd,
    /// A payment to a company.
    Ccd,
}

/// An error for a value that cannot be written to an ACH file.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub struct WriteError {
    /// The index in [`Order::credits`], if the error is in one of the order's credits.
    pub credit: Option<usize>,
    /// The field of the [`Order`] or the [`Credit`], or of the control record whose total is too large.
    pub field: &'static str,
    /// The violated rule.
    pub rule: String,
}

impl fmt::Display for WriteError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        if let Some(index) = self.credit {
            write!(f, "credit {index}, ")?;
        }
        write!(f, "{}: {}", self.field.replace('_', " "), self.rule)
    }
}

/// Returns an error for the first violated rule. Each rule is given with its field.
fn first_broken(rules: &[(&'static str, bool, &str)]) -> Result<(), WriteError> {
    match rules.iter().find(|(_, holds, _)| !holds) {
        Some(&(field, _, rule)) => Err(WriteError {
            credit: None,
            field,
            rule: rule.into(),
        }),
        None => Ok(()),
    }
}

impl Credit {
    /// Validates a single credit, so that the caller can reject it before it invalidates a whole file.
    ///
    /// # Errors
    /// Reports the first field that cannot be written.
    pub fn check(&self) -> Result<(), WriteError> {
        first_broken(&[
            ("routing", is_routing_number(&self.routing), ROUTING_RULE),
            (
                "account",
                is_account_number(&self.account),
                "must be 1 to 17 letters, digits and hyphens",
            ),
            (
                "amount",
                (1..=MAX_AMOUNT).contains(&self.amount),
                "must be from 0.01 to 99,999,999.99 dollars",
            ),
            (
                "id",
                fits(&self.id, 15),
                "must be at most 15 ASCII characters",
            ),
            ("name", is_legible(&self.name), LETTER_RULE),
            (
                "sequence",
                self.sequence <= MAX_SEQUENCE,
                "must have at most 7 digits",
            ),
        ])
    }

    fn addenda(&self) -> Option<Cow<'_, str>> {
        self.text
            .as_deref()
            .map(plain)
            .filter(|text| !text.is_empty())
    }

    fn records(&self) -> u64 {
        1 + u64::from(self.addenda().is_some())
    }
}

impl Order {
    /// Validates all fields except the credits, so that the caller can reject invalid settings early.
    ///
    /// # Errors
    /// Reports the first field that cannot be written.
    pub fn check(&self) -> Result<(), WriteError> {
        let is_day = |date: Date| (2000..2100).contains(&date.parts().0);
        let is_time = |(hour, minute)| hour < 24 && minute < 60;
        let (day, hour, minute) = self.created;
        first_broken(&[
            (
                "destination",
                is_routing_number(&self.destination),
                ROUTING_RULE,
            ),
            (
                "origin",
                is_routing_point(&self.origin),
                "must be 9 digits, or 10 letters and digits",
            ),
            ("company_name", is_legible(&self.company_name), LETTER_RULE),
            (
                "company_id",
                fits(&self.company_id, 10) && is_legible(&self.company_id),
                "must be 1 to 10 ASCII characters",
            ),
            ("description", is_legible(&self.description), LETTER_RULE),
            (
                "created",
                is_day(day) && is_time((hour, minute)),
                "must be a time in the years 2000 to 2099",
            ),
            (
                "modifier",
                (self.modifier as usize) < MODIFIERS.len(),
                "must be below 36, the most files in a day",
            ),
            (
                "reference",
                fits(&self.reference, 8),
                "must be at most 8 ASCII characters",
            ),
            (
                "effective",
                is_day(self.effective),
                "must be in the years 2000 to 2099",
            ),
            (
                "same_day",
                self.same_day.is_none_or(is_time),
                "must be a time of day",
            ),
        ])
    }

    /// Checks the credits, and sorts them by class and sequence number.
    fn sorted(&self) -> Result<Vec<&Credit>, WriteError> {
        first_broken(&[("credits", !self.credits.is_empty(), "must not be empty")])?;
        let at = |index| {
            move |error| WriteError {
                credit: Some(index),
                ..error
            }
        };
        let mut credits: Vec<(usize, &Credit)> = self.credits.iter().enumerate().collect();
        for (index, credit) in &credits {
            credit.check().map_err(at(*index))?;
        }
        credits.sort_by_cached_key(|(_, credit)| credit.sequence);
        for [(_, first), (index, second)] in credits.array_windows() {
            let differs = first.sequence != second.sequence;
            first_broken(&[("sequence", differs, "must be unique in the file")])
                .map_err(at(*index))?;
        }
        credits.sort_by_key(|(_, credit)| credit.class);
        Ok(credits.into_iter().map(|(_, credit)| credit).collect())
    }
}

/// Writes an order as LF-terminated ASCII lines, padded to whole blocks.
///
/// Each class gets one batch, or more if it has over 999,999 records. Names and texts are transliterated and truncated.
///
/// # Errors
/// Fails on a number, account or id that does not fit, a duplicate sequence number, or a total of ten billion dollars
/// or more.
pub fn write(order: &Order) -> Result<Vec<u8>, WriteError> {
    write_file(order, None)
}

/// Writes an order like [`write`], with a debit in each batch that equals its credits.
///
/// # Errors
/// Also fails if a batch's total exceeds [`MAX_AMOUNT`], or an offset entry's sequence number is taken.
pub fn write_balanced(order: &Order, offset: &Offset) -> Result<Vec<u8>, WriteError> {
    write_file(order, Some(offset))
}

fn write_file(order: &Order, offset: Option<&Offset>) -> Result<Vec<u8>, WriteError> {
    order.check()?;
    let credits = order.sorted()?;
    let mut writer = Writer {
        order,
        offset,
        bytes: Vec::with_capacity((credits.len() + 20) * (WIDTH + 1)),
    };
    writer.file_header()?;
    let mut batches = 0;
    let mut totals = Totals::default();
    for mut rest in credits.chunk_by(|first, second| first.class == second.class) {
        while !rest.is_empty() {
            let mut records = u64::from(offset.is_some());
            let fitting = rest.iter().take_while(|credit| {
                records += credit.records();
                records <= MAX_BATCH_RECORDS
            });
            let (batch, tail) = rest.split_at(fitting.count());
            batches += 1;
            totals.add(writer.batch(batches, batch)?);
            rest = tail;
        }
    }
    writer.file_control(batches, totals)?;
    Ok(writer.bytes)
}

/// The content of a field.
enum Value<'a> {
    /// Right-aligned and zero-padded.
    Number(u64),
    /// Printable ASCII, left-aligned and truncated.
    Text(&'a str),
    Blank,
}

#[derive(Clone, Copy)]
enum Side {
    Credit,
    Debit,
}

struct Writer<'a> {
    order: &'a Order,
    offset: Option<&'a Offset>,
    bytes: Vec<u8>,
}

impl Writer<'_> {
    /// Appends a record, given one value for each field of its layout.
    fn record(&mut self, layout: &Layout, values: &[Value]) -> Result<(), WriteError> {
        assert_eq!(layout.fields.len(), values.len(), "{}", layout.name);
        let mut line = [b' '; WIDTH];
        for (&(field, first, last), value) in layout.fields.iter().zip(values) {
            let columns = &mut line[first - 1..last];
            match *value {
                Number(mut number) => {
                    for column in columns.iter_mut().rev() {
                        *column = b'0' + (number % 10) as u8;
                        number /= 10;
                    }
                    first_broken(&[(field, number == 0, "is too large for one file")])?;
                }
                Text(text) => columns
                    .iter_mut()
                    .zip(text.bytes())
                    .for_each(|(column, byte)| *column = byte),
                Blank => {}
            }
        }
        self.line(&line);
        Ok(())
    }

    fn line(&mut self, line: &[u8; WIDTH]) {
        self.bytes.extend_from_slice(line);
        self.bytes.push(b'\n');
    }

    fn file_header(&mut self) -> Result<(), WriteError> {
        let order = self.order;
        let (day, hour, minute) = order.created;
        self.record(
            &layout::FILE_HEADER,
            &[
                Number(1),
                Number(1),
                Text(&format!("{:>10}", order.destination)),
                Text(&format!("{:>10}", order.origin)),
                Number(yymmdd(day)),
                Text(&format!("{hour:02}{minute:02}")),
                Text(&MODIFIERS[order.modifier as usize..]),
                Number(WIDTH as u64),
                Number(BLOCK),
                Number(1),
                Text(&plain(&order.destination_name)),
                Text(&plain(&order.company_name)),
                Text(&order.reference),
            ],
        )
    }

    fn batch(&mut self, number: u64, credits: &[&Credit]) -> Result<Totals, WriteError> {
        let order = self.order;
        let bank = identification(&order.destination);
        let offset = self
            .offset
            .map(|offset| self.offset_entry(offset, number, credits))
            .transpose()?;
        let service_class = offset.as_ref().map_or(CREDITS_ONLY, |_| MIXED);
        let class = match credits[0].class {
            Class::Ppd => "PPD",
            Class::Ccd => "CCD",
        };
        let same_day = order
            .same_day
            .map(|(hour, minute)| format!("SD{hour:02}{minute:02}"));
        self.record(
            &layout::BATCH_HEADER,
            &[
                Number(5),
                Number(service_class),
                Text(&plain(&order.company_name)),
                Text(&order.reference),
                Text(&order.company_id),
                Text(class),
                Text(&plain(&order.description)),
                same_day.as_deref().map_or(Blank, Text),
                Number(yymmdd(order.effective)),
                Blank,
                Number(1),
                Number(bank),
                Number(number),
            ],
        )?;
        let mut totals = Totals::default();
        let mut entries = Vec::from_iter(credits.iter().map(|credit| (*credit, Side::Credit)));
        entries.extend(offset.iter().map(|offset| (offset, Side::Debit)));
        // The offset is last, unless the sequence numbers have wrapped around.
        entries.sort_by_key(|(entry, _)| entry.sequence);
        for (entry, side) in entries {
            totals.add(self.entry(bank, entry, side)?);
        }
        self.record(
            &layout::BATCH_CONTROL,
            &[
                Number(8),
                Number(service_class),
                Number(totals.records),
                Number(totals.hash),
                Number(totals.debit),
                Number(totals.credit),
                Text(&order.company_id),
                Blank,
                Blank,
                Number(bank),
                Number(number),
            ],
        )?;
        Ok(totals)
    }

    /// Returns the fields of the debit that balances a batch.
    fn offset_entry(
        &self,
        offset: &Offset,
        batch: u64,
        credits: &[&Credit],
    ) -> Result<Credit, WriteError> {
        let sequence = (u64::from(offset.sequence) + batch - 1) % (u64::from(MAX_SEQUENCE) + 1);
        let entry = Credit {
            class: credits[0].class,
            routing: self.order.destination.clone(),
            account: offset.account.clone(),
            savings: offset.savings,
            amount: credits.iter().map(|credit| credit.amount).sum(),
            id: OFFSET.to_owned(),
            name: self.order.company_name.clone(),
            sequence: sequence as u32,
            text: None,
        };
        let mut all = self.order.credits.iter();
        let is_unique = all.all(|credit| credit.sequence != entry.sequence);
        first_broken(&[("offset_sequence", is_unique, "must be unique in the file")])?;
        entry.check().map(|()| entry)
    }

    fn entry(&mut self, bank: u64, credit: &Credit, side: Side) -> Result<Totals, WriteError> {
        let receiver = identification(&credit.routing);
        let addenda = credit.addenda();
        let amount = credit.amount.unsigned_abs();
        let sequence = u64::from(credit.sequence);
        let (action, debit) = match side {
            Side::Credit => (2, 0),
            Side::Debit => (7, amount),
        };
        self.record(
            &layout::ENTRY,
            &[
                Number(6),
                Number(if credit.savings { 30 } else { 20 } + action),
                Number(receiver),
                Text(&credit.routing[8..]),
                Text(&credit.account),
                Number(amount),
                Text(&credit.id),
                Text(&plain(&credit.name)),
                Blank,
                Number(addenda.is_some().into()),
                Number(bank * 10_000_000 + sequence),
            ],
        )?;
        if let Some(text) = &addenda {
            let values = [
                Number(7),
                Number(5),
                Text(text),
                Number(1),
                Number(sequence),
            ];
            self.record(&layout::ADDENDA_05, &values)?;
        }
        Ok(Totals {
            records: 1 + u64::from(addenda.is_some()),
            hash: receiver,
            debit,
            credit: amount - debit,
        })
    }

    fn file_control(&mut self, batches: u64, totals: Totals) -> Result<(), WriteError> {
        let records = 2 + 2 * batches + totals.records;
        self.record(
            &layout::FILE_CONTROL,
            &[
                Number(9),
                Number(batches),
                Number(records.div_ceil(BLOCK)),
                Number(totals.records),
                Number(totals.hash),
                Number(totals.debit),
                Number(totals.credit),
                Blank,
            ],
        )?;
        for _ in records..records.next_multiple_of(BLOCK) {
            self.line(&[b'9'; WIDTH]);
        }
        Ok(())
    }
}

/// Returns the first eight digits of a validated routing number.
fn identification(routing: &str) -> u64 {
    routing
        .bytes()
        .take(8)
        .fold(0, |number, digit| number * 10 + u64::from(digit - b'0'))
}

fn yymmdd(date: Date) -> u64 {
    let (year, month, day) = date.parts();
    year as u64 % 100 * 10_000 + month as u64 * 100 + day as u64
}

fn is_printable(character: char) -> bool {
    matches!(character, ' '..='~')
}

fn fits(text: &str, width: usize) -> bool {
    text.len() <= width && text.chars().all(is_printable)
}

fn is_legible(text: &str) -> bool {
    let has_letter = |text: &str| text.bytes().any(|byte| byte.is_ascii_alphanumeric());
    has_letter(text) || has_letter(&latin(text))
}

/// Transliterates text to printable ASCII and trims it.
fn plain(text: &str) -> Cow<'_, str> {
    if text.chars().all(is_printable) {
        return text.trim().into();
    }
    latin(text).into()
}
