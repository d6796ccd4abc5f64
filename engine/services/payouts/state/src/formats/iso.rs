//! ISO 20022 messages.

use super::{Draft, Item, ParseError, ParsedResponse, UNIDENTIFIED_REMEDY};
use crate::{
    fact::{About, BankStatus, Cause, Fact, Rejection},
    ids,
    types::{Format, Payee, Reason, RecallState, Scheme},
};
use holdfast_iso20022::{
    self as iso, Address, Body, Level, Party, ReasonKind, Refs, Service, Transfer, Verdict,
};
use std::collections::BTreeSet;
use xxhash_rust::xxh3::xxh3_128;

fn party(payee: Payee) -> Party {
    let Payee {
        street,
        postcode,
        region,
        ..
    } = payee;
    Party {
        name: payee.name.unwrap_or_default(),
        iban: payee.iban,
        account: payee.account_number,
        bic: payee.bic,
        routing: payee.routing,
        address: payee
            .town
            .zip(payee.country)
            .map(|(town, country)| Address {
                street,
                postcode,
                town,
                region,
                country,
            }),
    }
}

pub(super) fn write(
    Draft {
        file,
        items,
        original,
    }: Draft,
) -> Vec<u8> {
    let first = original.as_ref().unwrap_or(&file);
    let transfers = items.into_iter().map(
        |Item {
             attempt,
             payee,
             reference,
         }| Transfer {
            // A UETR must be unique across all senders, but a payout id may be as simple as `1`.
            uetr: (!file.scheme.is_sepa() && !first.is_version_3)
                .then(|| xxh3_128(format!("{} {}", first.id, attempt.end_to_end()).as_bytes())),
            end_to_end: attempt.end_to_end(),
            amount: attempt.amount,
            creditor: party(payee),
            text: reference,
        },
    );
    let mut order = iso::Order {
        id: file.id.clone(),
        created: file.created.cast_unsigned(),
        date: file.date(),
        service: match file.scheme {
            Scheme::Sepa => Service::Sepa,
            Scheme::SepaInstant => Service::SepaInstant,
            Scheme::Instant => Service::Instant,
            _ => Service::Wire,
        },
        currency: file.currency,
        debtor: party(file.account.payee()),
        batch_booking: file.batch_booking,
        transfers: transfers.collect(),
    };
    match (file.format, file.recalls.clone()) {
        (_, Some((_, reason))) => iso::write_recall(&iso::Recall {
            original_id: first.id.clone(),
            original_name: if first.format == Format::Pacs008 {
                "pacs.008.001.08"
            } else if first.is_version_3 {
                "pain.001.001.03"
            } else {
                "pain.001.001.09"
            },
            transfer: order.transfers.remove(0),
            id: order.id,
            created: order.created,
            debtor: order.debtor,
            date: order.date,
            currency: order.currency,
            reason,
        }),
        (Format::Pacs008, _) => iso::write_transfer(&order),
        _ if file.is_version_3 => iso::write_order_v3(&order),
        _ => iso::write_order(&order),
    }
}

pub(super) fn read(bytes: &[u8]) -> Result<ParsedResponse, ParseError> {
    let message = iso::read(bytes)?;
    let recall = |refs, state, reason| Fact::Recall {
        about: about(refs, None),
        state,
        reason: rejection(reason).reason,
    };
    let facts = match message.body {
        Body::Payments(all) => {
            let received = |item: iso::Payment| Fact::Attempt {
                about: about(item.refs, Some(item.money.amount)),
                status: BankStatus::Received,
            };
            all.into_iter().map(received).collect()
        }
        Body::Statuses(all) => statuses(all),
        Body::Returns(all) => all.into_iter().map(returned).collect(),
        Body::Recalls(all) => all
            .into_iter()
            .map(|item| recall(item.refs, RecallState::Requested, item.reason))
            .collect(),
        Body::Resolutions(all) => {
            let state = |verdict| match verdict {
                Verdict::Accepted => RecallState::Accepted,
                Verdict::Rejected => RecallState::Rejected,
                Verdict::Pending => RecallState::Requested,
            };
            let resolved = |mut item: iso::Resolution| {
                item.refs.message = item.case.or(item.refs.message);
                recall(item.refs, state(item.verdict), item.reason)
            };
            all.into_iter().map(resolved).collect()
        }
        Body::Statements(_) => {
            return Err(ParseError::EmbeddedStatement);
        }
    };
    Ok(ParsedResponse {
        format: message.name,
        facts,
        faults: Vec::new(),
    })
}

fn about(refs: Refs, amount: Option<i64>) -> About {
    // A pacs.008 repeats the end-to-end id in these, and a bank may echo only one of the three.
    let mut copies = refs.transaction.into_iter().chain(refs.instruction);
    let copy = copies.find(|id| ids::split_end_to_end(id).is_some());
    About {
        end_to_end: refs.end_to_end.or(copy),
        file: refs.batch.or(refs.message),
        amount,
        ..About::default()
    }
}

pub(super) fn rejection(reason: iso::Reason) -> Rejection {
    let known = reason.code.as_deref().and_then(iso::reason);
    let cause = match known.as_ref().map(|known| known.kind) {
        Some(ReasonKind::Account) => Cause::Account,
        Some(ReasonKind::Rail) => Cause::Rail,
        Some(ReasonKind::Timing) => Cause::Timing,
        Some(ReasonKind::Duplicate) => Cause::Duplicate,
        _ => Cause::Other,
    };
    let text = match (known, reason.text) {
        (Some(known), Some(text)) => format!("{} ({text})", known.words),
        (Some(known), None) => known.words.to_owned(),
        (None, text) => text.unwrap_or_else(|| "the bank gives no words for it".to_owned()),
    };
    Rejection {
        reason: Reason {
            code: reason.code,
            text,
        },
        cause,
    }
}

fn statuses(all: Vec<iso::Status>) -> Vec<Fact> {
    // A partial acceptance implies a rejection, which a lower level should name.
    let is_rejection = |status: &&iso::Status| matches!(status.code.as_str(), "RJCT" | "CANC");
    let with_rejections: BTreeSet<Option<&String>> = all
        .iter()
        .filter(is_rejection)
        .map(|status| status.refs.message.as_ref())
        .collect();
    let unexplained = all.iter().filter(|status| {
        status.code == "PART"
            && !with_rejections.contains(&status.refs.message.as_ref())
            && !with_rejections.contains(&None)
    });
    let files: BTreeSet<String> = unexplained
        .map(|status| subject(&about(status.refs.clone(), None)))
        .collect();

    let warnings = files.into_iter().map(|file| {
        Fact::Odd(format!(
            "the bank accepts only a part of {file}, and names no rejected payment. {UNIDENTIFIED_REMEDY}"
        ))
    });
    all.into_iter().filter_map(status).chain(warnings).collect()
}

/// Names the payment or the file that a status is about.
fn subject(about: &About) -> String {
    let name = about.end_to_end.as_ref().or(about.file.as_ref());
    name.map_or_else(|| "an order without references".to_owned(), String::clone)
}

fn status(report: iso::Status) -> Option<Fact> {
    let is_of_recall = report
        .original_name
        .as_ref()
        .is_some_and(|name| name.to_ascii_lowercase().starts_with("camt"));
    let is_of_one = report.level == Level::Transaction;
    let mut about = about(report.refs, report.money.map(|money| money.amount));
    let update = match report.code.as_str() {
        // The status of a recall is not that of its payout.
        "RJCT" if is_of_recall && is_of_one => {
            about.amount = None;
            return Some(Fact::Recall {
                about,
                state: RecallState::Rejected,
                reason: rejection(report.reason).reason,
            });
        }
        code if is_of_recall && code != "RJCT" => return None,
        "RCVD" | "ACTC" | "PATC" | "PDNG" | "ACWP" | "ACFW" => BankStatus::Received,
        // The payee's name was verified, or cannot be.
        "RCVC" | "RVNC" | "RVNA" => BankStatus::Received,
        code @ ("RVNM" | "RVMC" | "RVCM") => {
            return Some(Fact::Odd(format!(
                "the payee's bank reports that a name in {} differs from the account holder's ({code}). Check it, then \
                 release or cancel the payment at your bank",
                subject(&about)
            )));
        }
        "ACCP" | "ACSP" | "ACWC" | "ACFC" | "ACPD" | "PART" => BankStatus::Accepted,
        "ACSC" => BankStatus::Settled,
        "ACCC" => BankStatus::Credited,
        "RJCT" | "CANC" => BankStatus::Rejected(rejection(report.reason)),
        "" => {
            return Some(Fact::Odd(format!(
                "the bank gives a reason ({}) for {}, but no status. {UNIDENTIFIED_REMEDY}",
                rejection(report.reason).reason,
                subject(&about)
            )));
        }
        code => {
            return Some(Fact::Odd(format!(
                "{} has the status {code}. Ask the bank what that means",
                subject(&about)
            )));
        }
    };
    if is_of_one {
        return Some(Fact::Attempt {
            about,
            status: update,
        });
    }

    match (about.file, update) {
        // A bank that cannot parse a file does not know its id.
        (None, BankStatus::Rejected(rejection)) => Some(Fact::Odd(format!(
            "the bank rejects a file without naming it ({}). {UNIDENTIFIED_REMEDY}",
            rejection.reason
        ))),
        (None, _) => None,
        (Some(id), mut update) => {
            // If a whole file is rejected because of an account, that account is ours.
            if let BankStatus::Rejected(rejection) = &mut update
                && rejection.cause == Cause::Account
            {
                rejection.cause = Cause::Other;
            }
            Some(Fact::File { id, status: update })
        }
    }
}

fn returned(payment: iso::Return) -> Fact {
    let back = payment.returned;
    let original = payment.original;
    let about = About {
        returned: Some((back.amount, back.currency)),
        returned_on: payment.date,
        ..about(payment.refs, original.as_ref().map(|money| money.amount))
    };
    match original {
        Some(original)
            if original.currency == back.currency && back.amount < original.amount / 2 =>
        {
            Fact::Odd(format!(
                "only {} of {} comes back, so it counts as paid",
                back.currency.show(back.amount),
                about.end_to_end.unwrap_or_else(|| "a payment".to_owned())
            ))
        }
        _ => Fact::Attempt {
            about,
            status: BankStatus::Returned(rejection(payment.reason)),
        },
    }
}
