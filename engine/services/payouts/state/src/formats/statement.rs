//! Converts the lines of bank statements.

use super::iso::rejection;
use crate::fact::Line;
use holdfast_bank_state::participant::Offer;
use holdfast_iso20022::Reason;
use holdfast_money::Currency;

/// The maximum length of a line's text, in characters.
const MAX_TEXT: usize = 500;

/// Converts a line of the bank book.
pub fn to_line(offer: &Offer<'_>, account: &str, currency: Currency) -> Line {
    let line = offer.line;
    let returned = line.returned.clone().map(|returned| Reason {
        code: returned.code,
        text: returned.text,
    });
    Line {
        id: offer.id.to_owned(),
        account: account.to_owned(),
        date: line.date,
        amount: line.amount,
        currency,
        is_notification: offer.is_provisional,
        is_charge: line.is_charge,
        returned: returned.map(rejection),
        ends: line.end_to_end.clone(),
        file: line.batch.clone(),
        name: line.name.clone(),
        other_account: line.account.clone(),
        text: line.text.chars().take(MAX_TEXT).collect(),
    }
}
