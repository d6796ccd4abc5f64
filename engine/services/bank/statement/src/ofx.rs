//! Reads the bank and credit card statements of OFX 1 (SGML) and OFX 2 (XML).

use crate::{
    Balance, File, Format, Line, MAX_LINES, Options, Statement, StatementError,
    values::{
        compact_date, decimal, is_reference, minor_units, non_empty, one_line, reference,
        without_spaces,
    },
};
use holdfast_money::{Currency, Number};
use std::collections::BTreeMap;

/// The aggregates whose values are stored as `AGGREGATE/NAME`. SGML closes aggregates, but not values.
const GROUPS: [&str; 10] = [
    "BANKACCTFROM",
    "CCACCTFROM",
    "BANKACCTTO",
    "CCACCTTO",
    "LEDGERBAL",
    "AVAILBAL",
    "BALLIST",
    "CURRENCY",
    "ORIGCURRENCY",
    "STMTTRNP",
];

fn error(line: usize, cause: impl Into<String>) -> StatementError {
    StatementError::Text {
        format: Format::Ofx,
        line,
        cause: cause.into(),
    }
}

/// The tags of a document in upper case, each with its line number and the text that follows it.
struct Tags<'a> {
    rest: &'a str,
    line: usize,
}

impl<'a> Tags<'a> {
    /// Consumes the text up to and including `end`, and returns it without `end`.
    fn until(&mut self, end: &str) -> Option<&'a str> {
        let (text, rest) = self.rest.split_once(end)?;
        self.line += text.matches('\n').count();
        self.rest = rest;
        Some(text)
    }
}

impl Iterator for Tags<'_> {
    type Item = (usize, String, String);

    /// Expects to be just after a `<`.
    fn next(&mut self) -> Option<Self::Item> {
        let line = self.line;
        let name = self
            .until(">")?
            .split_whitespace()
            .next()
            .unwrap_or_default()
            .to_ascii_uppercase();
        let mut value = String::new();
        while let Some(text) = self.until("<") {
            value += &unescape(text);
            if let Some(rest) = self.rest.strip_prefix("![CDATA[") {
                self.rest = rest;
                value += self.until("]]>")?;
            } else if self.rest.starts_with("!--") {
                self.until("-->")?;
            } else if self
                .rest
                .starts_with(|c: char| c.is_ascii_alphabetic() || "/?!".contains(c))
            {
                break;
            } else {
                value.push('<');
            }
        }
        Some((line, name, one_line([value])))
    }
}

/// Replaces character references. Banks also write a bare `&`.
fn unescape(text: &str) -> String {
    let character = |name: &str| match name {
        "amp" => Some('&'),
        "lt" => Some('<'),
        "gt" => Some('>'),
        "quot" => Some('"'),
        "apos" => Some('\''),
        "nbsp" => Some(' '),
        _ => char::from_u32(match name.strip_prefix("#x") {
            Some(digits) => u32::from_str_radix(digits, 16).ok()?,
            None => name.strip_prefix('#')?.parse().ok()?,
        }),
    };
    let mut parts = text.split('&');
    let mut plain = parts.next().unwrap_or_default().to_owned();
    for part in parts {
        let (first, rest) = part
            .split_once(';')
            .and_then(|(name, rest)| Some((character(name)?, rest)))
            .unwrap_or(('&', part));
        plain.push(first);
        plain += rest;
    }
    plain
}

/// The values of a statement or a transaction.
struct Values {
    line: usize,
    by_name: BTreeMap<String, String>,
}

impl Values {
    fn new(line: usize) -> Values {
        Values {
            line,
            by_name: BTreeMap::new(),
        }
    }

    fn get(&self, name: &str) -> &str {
        self.by_name.get(name).map_or("", String::as_str)
    }

    fn first(&self, names: &[&str]) -> &str {
        names
            .iter()
            .map(|name| self.get(name))
            .find(|value| !value.is_empty())
            .unwrap_or_default()
    }

    fn parse<T>(&self, name: &str, parse: impl Fn(&str) -> Option<T>) -> Result<T, StatementError> {
        let value = self.get(name);
        parse(value).ok_or_else(|| {
            error(
                self.line,
                format!("{name} is missing or invalid: `{value:.40}`"),
            )
        })
    }

    fn amount(&self, name: &str, currency: Currency) -> Result<i64, StatementError> {
        minor_units(self.parse(name, number)?, currency)
            .map_err(|cause| error(self.line, cause.to_string()))
    }
}

/// Parses an amount. If it has both marks, the first one separates thousands.
fn number(text: &str) -> Option<Number> {
    let text = without_spaces(text);
    match (text.find(','), text.find('.')) {
        (Some(comma), Some(point)) => {
            decimal(&text.replace(if comma < point { ',' } else { '.' }, ""))
        }
        _ => decimal(&text),
    }
}

pub(crate) fn read(text: &str, options: &Options) -> Result<File, StatementError> {
    let mut tags = Tags {
        rest: text,
        line: 1,
    };
    tags.until("<");
    let mut file = File::new(Format::Ofx);
    let mut is_complete = false;
    while let Some((line, name, _)) = tags.next() {
        match name.as_str() {
            "STMTRS" | "CCSTMTRS" => {
                let statement = statement(&mut tags, options.currency, &mut file.skipped)?;
                file.statements.push(statement);
            }
            "INVSTMTRS" => return Err(error(line, "investment statements are not supported")),
            "STMTTRN" => return Err(error(line, "the transaction is outside a statement")),
            "OFX" => is_complete = false,
            "/OFX" => is_complete = true,
            _ => {}
        }
    }

    if !is_complete {
        return Err(error(
            tags.line,
            "</OFX> is missing: the file is incomplete",
        ));
    }
    if file.statements.is_empty() {
        return Err(error(
            1,
            "the OFX file contains no bank or credit card statement",
        ));
    }
    Ok(file)
}

/// Reads the values and the transactions up to the end of a statement.
fn collect(tags: &mut Tags, skipped: &mut u32) -> Result<(Values, Vec<Values>), StatementError> {
    let mut header = Values::new(tags.line);
    let mut transactions = Vec::new();
    let mut current: Option<Values> = None;
    let mut group = String::new();
    for (line, name, value) in tags.by_ref() {
        match name.as_str() {
            "STMTTRN" | "/STMTTRN" | "/BANKTRANLIST" => {
                transactions.extend(current.take());
                current = (name == "STMTTRN").then(|| Values::new(line));
                group.clear();
            }
            "/STMTRS" | "/CCSTMTRS" => {
                transactions.extend(current);
                return Ok((header, transactions));
            }
            "STMTRS" | "CCSTMTRS" => break,
            _ if name.strip_prefix('/') == Some(&group) => group.clear(),
            _ if group.is_empty() && value.is_empty() && GROUPS.contains(&name.as_str()) => {
                *skipped += u32::from(name == "STMTTRNP");
                group = name;
            }
            _ if name.starts_with('/') || value.is_empty() => {}
            _ => {
                let path = if group.is_empty() {
                    name
                } else {
                    format!("{group}/{name}")
                };
                current
                    .as_mut()
                    .unwrap_or(&mut header)
                    .by_name
                    .entry(path)
                    .or_insert(value);
            }
        }
        if transactions.len() > MAX_LINES {
            return Err(StatementError::TooLong);
        }
    }
    Err(error(
        tags.line,
        "the statement is not closed: the file is incomplete",
    ))
}

fn statement(
    tags: &mut Tags,
    default: Currency,
    skipped: &mut u32,
) -> Result<Statement, StatementError> {
    let (header, transactions) = collect(tags, skipped)?;
    let currency = match header.get("CURDEF") {
        "" => {
            let mut named = transactions
                .iter()
                .map(|values| values.get("CURRENCY/CURSYM"));
            named.find_map(|code| code.parse().ok()).unwrap_or(default)
        }
        _ => header.parse("CURDEF", |code| code.parse().ok())?,
    };
    let mut statement = Statement::new(
        header.first(&["BANKACCTFROM/ACCTID", "CCACCTFROM/ACCTID"]),
        currency,
    );

    // The sign gives the direction, except at banks that write none.
    let has_signs = transactions
        .iter()
        .any(|values| values.get("TRNAMT").starts_with('-'));
    for values in &transactions {
        let kind = values.get("TRNTYPE").to_ascii_uppercase();
        if kind == "HOLD" {
            *skipped += 1;
            continue;
        }
        let mut line = line(values, currency)?;
        if !has_signs && kind == "DEBIT" {
            line.amount = -line.amount;
        }
        line.is_charge = matches!(kind.as_str(), "FEE" | "SRVCHG");
        statement.lines.push(line);
    }
    statement.closing = closing(&header, &statement)?;
    Ok(statement)
}

fn line(values: &Values, currency: Currency) -> Result<Line, StatementError> {
    // With ORIGCURRENCY the bank has converted the amount, but with CURRENCY it has not.
    let foreign = values.first(&["CURRENCY/CURSYM", "CURRENCY"]);
    if !foreign.is_empty() && !foreign.eq_ignore_ascii_case(currency.code()) {
        let cause = format!(
            "the amount is in {foreign:.10}, but the account is in {currency}: export converted amounts"
        );
        return Err(error(values.line, cause));
    }
    if !values.get("CORRECTFITID").is_empty() {
        return Err(error(
            values.line,
            "corrections of earlier transactions (CORRECTFITID) are not supported",
        ));
    }

    // Many banks put the start of the description into the name.
    let name = values.first(&["EXTDNAME", "NAME"]);
    let described = Some(name).filter(|name| name.contains(|c: char| c.is_ascii_digit()));
    let texts = described
        .into_iter()
        .chain(["MEMO", "CHECKNUM", "REFNUM"].map(|name| values.get(name)));
    Ok(Line {
        reference: reference(values.get("FITID")),
        name: non_empty(name),
        account: non_empty(&without_spaces(
            values.first(&["BANKACCTTO/ACCTID", "CCACCTTO/ACCTID"]),
        )),
        text: one_line(texts.filter(|text| is_reference(text))),
        ..Line::new(
            values.parse("DTPOSTED", compact_date)?,
            values.amount("TRNAMT", currency)?,
        )
    })
}

/// Returns the ledger balance if its time is between the last line and the end of the period. Many banks give the
/// balance at the time of the download instead.
fn closing(header: &Values, statement: &Statement) -> Result<Option<Balance>, StatementError> {
    let digits = |name| {
        header
            .get(name)
            .split(|c: char| !c.is_ascii_digit())
            .next()
            .unwrap_or_default()
    };
    let time = digits("LEDGERBAL/DTASOF");
    let end = digits("DTEND");
    let shared = time.len().min(end.len());
    let is_in_period = compact_date(end).is_some() && time[..shared] <= end[..shared];
    let date = compact_date(time)
        .filter(|date| is_in_period && statement.lines.iter().all(|line| line.date <= *date));
    match date {
        Some(date) if !header.get("LEDGERBAL/BALAMT").is_empty() => {
            let amount = header.amount("LEDGERBAL/BALAMT", statement.currency)?;
            Ok(Some(Balance { amount, date }))
        }
        _ => Ok(None),
    }
}
