//! Converts the lines of bank statements.

use super::iso::rejection;
use crate::fact::{Balance, Balances, Fact, Line};
use holdfast_bank_state::{
    participant::Offer,
    statement::{self, File},
};
use holdfast_iso20022::Reason;
use holdfast_money::Currency;

/// The maximum length of a line's text, in characters.
const MAX_TEXT: usize = 500;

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

/// Returns the facts of statements for a cluster that still has members without the bank book, or `None` unless they
/// are camt messages.
pub fn old_facts(files: &[File]) -> Option<Vec<Fact>> {
    let mut facts = Vec::new();
    for statement in files.iter().flat_map(|file| &file.statements) {
        let account = statement.account.clone()?;
        for line in &statement.lines {
            let offer = Offer {
                id: line.legacy_id.as_ref()?,
                revision: 0,
                line,
                format: None,
                is_provisional: statement.is_provisional,
                is_repeated: false,
            };
            facts.push(Fact::Line(to_line(&offer, &account, statement.currency)));
        }
        if statement.is_provisional {
            continue;
        }

        let last = statement.lines.iter().map(|line| line.date).max();
        let day = statement.closing.map(|closing| closing.date).or(last);
        let balance = |stated: statement::Balance| Balance {
            amount: stated.amount,
            date: day.unwrap_or(stated.date),
            sequence: statement.sequence,
        };
        facts.push(Fact::Balances(Balances {
            account,
            currency: Some(statement.currency),
            opening: statement.opening.map(balance),
            closing: statement.closing.map(balance),
        }));
    }
    Some(facts)
}
