//! ACH files.

use super::{Draft, Item, ParseError, ParsedResponse, UNIDENTIFIED_REMEDY};
use crate::{
    fact::{About, AchEntry, BankStatus, Cause, Fact, Rejection},
    ids,
    types::{Payee, Reason, Scheme},
};
use holdfast_money::Date;
use holdfast_nacha::{self as nacha, Class, Credit, Notice, NoticeKind, Order};
use std::collections::BTreeSet;

pub(super) fn write(Draft { file, items, .. }: Draft) -> Result<Vec<u8>, nacha::WriteError> {
    let credit = |Item {
                      attempt,
                      payee,
                      reference,
                  }: Item| Credit {
        class: if payee.company == Some(true) {
            Class::Ccd
        } else {
            Class::Ppd
        },
        routing: payee.routing.unwrap_or_default(),
        account: payee.account_number.unwrap_or_default(),
        savings: payee.savings == Some(true),
        amount: attempt.amount,
        id: ids::ach_id(&attempt.code, attempt.id),
        name: payee.name.unwrap_or_default(),
        sequence: attempt.trace.unwrap_or_default() as u32,
        text: reference,
    };
    let effective = file.date();
    let (day, time) = file.leaving.local;
    let account = file.account;
    let offset = file.offset_trace.map(|trace| {
        let mut offset = nacha::Offset::new(account.account_number.unwrap_or_default(), trace);
        offset.savings = account.savings == Some(true);
        offset
    });
    let order = Order {
        destination: account.routing.unwrap_or_default(),
        destination_name: account.bank_name.unwrap_or_default(),
        origin: account
            .origin
            .or(account.company_id.clone())
            .unwrap_or_default(),
        company_name: account.name.unwrap_or_default(),
        company_id: account.company_id.unwrap_or_default(),
        description: file.description.unwrap_or_else(|| "PAYMENT".to_owned()),
        created: (day, time.hour, time.minute),
        modifier: file.modifier,
        reference: ids::hashed(&[&file.id])[..8].to_owned(),
        effective,
        same_day: (file.scheme == Scheme::AchSameDay).then_some((time.hour, time.minute)),
        credits: items.into_iter().map(credit).collect(),
    };
    match offset {
        Some(offset) => nacha::write_balanced(&order, &offset),
        None => nacha::write(&order),
    }
}

pub(super) fn read(bytes: &[u8]) -> Result<ParsedResponse, ParseError> {
    let rejections = nacha::rejections(bytes);
    let rejected_lines: BTreeSet<usize> = rejections
        .iter()
        .map(|rejection| rejection.record.line())
        .collect();
    let mut parsed = ParsedResponse {
        format: "nacha".to_owned(),
        facts: rejections.into_iter().map(rejection).collect(),
        faults: Vec::new(),
    };

    let file = match nacha::read(bytes) {
        Ok(file) => file,
        Err(fault) if rejected_lines.is_empty() => return Err(fault.into()),
        // Without its rejections, the payouts would settle by silence.
        Err(fault) => {
            parsed
                .faults
                .push(format!("{fault}. Only the rejections were imported"));
            return Ok(parsed);
        }
    };

    let is_offset = |notice: &Notice| {
        notice.kind == NoticeKind::Forward && !notice.is_credit && notice.id == nacha::OFFSET
    };
    for notice in file.notices() {
        if !is_offset(&notice) && !rejected_lines.contains(&notice.line) {
            let settled = settlement_date(&file, notice.line);
            parsed.facts.push(fact(notice, settled));
        }
    }
    let faults = file
        .faults
        .iter()
        .filter(|fault| !rejected_lines.contains(&fault.line));
    parsed.faults.extend(faults.map(ToString::to_string));
    Ok(parsed)
}

/// Converts a rejection. That of a header or of a balanced file's offset entry needs an operator.
fn rejection(nacha::Rejection { code, record, .. }: nacha::Rejection) -> Fact {
    let text = |field| record.get(field).unwrap_or_default();
    let id = text("individual_identification_number");
    let is_credit = text("transaction_code").ends_with(['1', '2', '3', '4']);
    let Some(amount) = record.number("amount").filter(|_| is_credit) else {
        return Fact::Odd(format!(
            "the bank rejects the {} in line {} ({code}), which names no payout. {UNIDENTIFIED_REMEDY}",
            record.name(),
            record.line()
        ));
    };
    // The code replaces the first eight digits of the trace number.
    let sequence = text("trace_number")
        .get(8..)
        .and_then(|digits| digits.parse().ok());
    let entry = AchEntry {
        trace: sequence.unwrap_or(0),
        id: id.to_owned(),
        account: text("dfi_account_number").to_owned(),
    };
    let reason = Reason {
        code: Some(code),
        text: "the bank rejected the entry; its ACH guide explains the code".to_owned(),
    };
    Fact::Attempt {
        about: About {
            ach: Some(entry),
            amount: Some(amount.cast_signed()),
            ..About::default()
        },
        status: BankStatus::Rejected(Rejection {
            reason,
            cause: Cause::Other,
        }),
    }
}

/// Returns the settlement date of the batch that contains a line, if the ACH operator has filled it in.
fn settlement_date(file: &nacha::File, line: usize) -> Option<Date> {
    let index = file
        .batches
        .partition_point(|batch| batch.header.line() < line);
    let header = &file.batches[index.checked_sub(1)?].header;
    let day_of_year = header
        .number("settlement_date")
        .filter(|day| (1..=366).contains(day))?;

    closest_date(
        file.header.date("file_creation_date")?,
        day_of_year.cast_signed(),
    )
}

/// Returns the date with this day of the year that is closest to `near`.
pub fn closest_date(near: Date, day_of_year: i64) -> Option<Date> {
    let (year, ..) = near.parts();
    let dates =
        (year - 1..=year + 1).filter_map(|year| Some(Date::new(year, 1, 1)?.plus(day_of_year - 1)));
    dates.min_by_key(|date| (date.number() - near.number()).abs())
}

fn fact(
    Notice {
        line,
        trace,
        id,
        account,
        amount,
        is_credit,
        kind,
        ..
    }: Notice,
    settled: Option<Date>,
) -> Fact {
    let about = |amount| About {
        ach: Some(AchEntry { trace, id, account }),
        amount,
        ..About::default()
    };
    match kind {
        _ if !is_credit => Fact::Odd(format!(
            "line {line} is about a debit, and payouts are credits"
        )),
        NoticeKind::Forward => Fact::Attempt {
            about: about(Some(amount)),
            status: BankStatus::Received,
        },
        NoticeKind::Return { code, information } => {
            let known = nacha::return_reason(&code);
            let text = format!(
                "{} {information}",
                known
                    .as_ref()
                    .map_or("the code is not known here", |known| known.meaning)
            );
            let cause = if known.is_some_and(|known| known.account_is_unusable) {
                Cause::Account
            } else {
                Cause::Other
            };
            let reason = Reason {
                code: Some(code),
                text: text.trim_end().to_owned(),
            };
            Fact::Attempt {
                about: About {
                    returned_on: settled,
                    ..about(Some(amount))
                },
                status: BankStatus::Returned(Rejection { reason, cause }),
            }
        }
        NoticeKind::Change { code, correction } => Fact::Corrected {
            about: about(None),
            other: correction.other.map(|data| {
                format!(
                    "{code} ({}) {data}",
                    nacha::change_meaning(&code).unwrap_or("not known here")
                )
            }),
            corrected: Payee {
                name: correction.name,
                routing: correction.routing,
                account_number: correction.account,
                savings: correction.savings,
                ..Payee::default()
            },
        },
        NoticeKind::Dishonored { code }
        | NoticeKind::Contested { code }
        | NoticeKind::RejectedChange { code } => Fact::Odd(format!(
            "in line {line}, banks dispute the answer to the entry {trace:015} ({code}). Ask the bank where the money is"
        )),
    }
}
