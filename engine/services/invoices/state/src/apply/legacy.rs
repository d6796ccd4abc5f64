//! Imports and matches bank lines as data version 19 did, to replay old logs.
//! These rules must not change. The current ones are in [`evidence`](super::evidence).

use super::{ApplyContext, payments::unsettled, references::MAX_SUGGESTED};
use crate::{
    store::{self, InvoiceRow, folded, json, word},
    types::{BankLine, Customer, LineState},
};
use holdfast_bank_state::{participant::Offer, text::key};
use holdfast_money::{Currency, Number};
use holdfast_planted::planted;
use holdfast_statement::Line;
use holdfast_tables::{
    SqlError, params,
    rejection::{Applied, conflict, invalid, not_found},
};

/// The maximum number of invoices with a matching amount to examine.
const MAX_EQUAL: i64 = 200;

/// Returns a key for a name that does not depend on how a bank transliterates accents.
fn name_key(name: &str) -> String {
    key(&folded(name))
        .replace("AE", "A")
        .replace("OE", "O")
        .replace("UE", "U")
}

/// The invoices that a line pays, or the candidates and the reason it was not matched.
type Verdict = Result<Vec<InvoiceRow>, (Vec<InvoiceRow>, String)>;

impl ApplyContext<'_, '_> {
    /// Imports the lines that are new. Returns the count.
    pub(super) fn import(&mut self, lines: Vec<BankLine>) -> Applied<usize> {
        let mut new = 0;
        for mut line in lines {
            if planted!("statement-line-again") || planted!("bank-line-again") {
                line.id += &self.now.to_string();
            }
            let currency = *line
                .currency
                .get_or_insert(self.seller.currency.unwrap_or(Currency::EUR));
            let amount = currency.exact(line.amount);
            let returned = self.returned(&line, amount.unwrap_or(0))?;
            if line.amount <= Number::ZERO && returned.is_empty() {
                continue;
            }
            let sql = "INSERT INTO invoices_bank_lines (id, state, body) VALUES (?1, '', '') ON CONFLICT DO NOTHING";
            if self.change.execute(sql, [&line.id])? == 0 {
                continue;
            }
            new += 1;
            let verdict = match amount {
                Some(..0) => Err((returned, "money went out, and it names an invoice that was paid: `assign` records it as a refund".to_owned())),
                Some(amount) => self
                    .match_line(&line, amount, currency)?
                    .map(|invoices| (invoices, amount)),
                None => Err((Vec::new(), format!("its amount is none in {currency}"))),
            };
            match verdict {
                Ok((invoices, amount)) => self.pay_from(&mut line, amount, invoices)?,
                Err((likely, reason)) => {
                    line.invoices = likely
                        .iter()
                        .take(MAX_SUGGESTED)
                        .map(|candidate| candidate.summary.name().to_owned())
                        .collect();
                    line.reason = Some(reason);
                }
            }
            self.save_line(&line)?;
        }
        Ok(new)
    }

    fn match_line(
        &self,
        line: &BankLine,
        amount: i64,
        currency: Currency,
    ) -> Result<Verdict, SqlError> {
        let named = self.named(&line.text, amount)?;
        if named.is_empty() {
            return self.match_by_payer(line, amount, currency);
        }
        let owed: i64 = named
            .iter()
            .map(|candidate| unsettled(&candidate.summary))
            .fold(0, i64::saturating_add);
        let doubt = match &named[..] {
            _ if named
                .iter()
                .any(|candidate| candidate.summary.currency != currency) =>
            {
                format!("the invoice is not in {currency}")
            }
            [candidate] if owed == 0 => {
                format!("the invoice is {} already", word(&candidate.summary.status))
            }
            [candidate] if self.has_payment_by_hand(candidate, amount)? => {
                "a payment of this amount was recorded by hand".to_owned()
            }
            [_] if amount <= owed => return Ok(Ok(named)),
            _ if amount == owed => return Ok(Ok(named)),
            _ => format!(
                "the invoices that it names have {} open",
                currency.show(owed)
            ),
        };
        Ok(Err((named, doubt)))
    }

    /// Finds the invoices whose payment an outgoing line may reverse.
    fn returned(&self, line: &BankLine, amount: i64) -> Result<Vec<InvoiceRow>, SqlError> {
        let mut named = if amount < 0 {
            self.named(&line.text, -amount)?
        } else {
            Vec::new()
        };
        named.retain(|candidate| candidate.summary.paid > candidate.summary.refunded);
        Ok(named)
    }

    /// Looks for a unique open invoice with this amount whose customer matches the payer's account or name.
    fn match_by_payer(
        &self,
        line: &BankLine,
        amount: i64,
        currency: Currency,
    ) -> Result<Verdict, SqlError> {
        let sql = "SELECT place, summary FROM invoices WHERE open = ?1 AND open > 0 ORDER BY customer, place LIMIT ?2";
        let equal = self.tables().all(sql, [amount, MAX_EQUAL], store::placed)?;
        let is_all = (equal.len() as i64) < MAX_EQUAL;
        let mut own = Vec::new();
        let mut others = Vec::new();
        for invoice in equal.into_iter().filter(|candidate| {
            candidate.summary.currency == currency && candidate.summary.issue_date <= line.date
        }) {
            let account = store::record::<Customer>(self.tables(), &invoice.summary.customer)?
                .and_then(|known| known.iban);
            let has_account = account.is_some() && account == line.iban.as_deref().map(key);
            let has_name = line.payer.as_deref().map(name_key)
                == Some(name_key(&invoice.summary.customer_name));
            if has_account || has_name {
                &mut own
            } else {
                &mut others
            }
            .push(invoice);
        }
        Ok(match &own[..] {
            [candidate] if is_all && !self.has_payment_by_hand(candidate, amount)? => Ok(own),
            [] if others.is_empty() => Err((
                others,
                "it names no invoice, and none has this amount open".to_owned(),
            )),
            [] => Err((
                others,
                "it names no invoice, and the payer is not known".to_owned(),
            )),
            _ => Err((
                own,
                "it names no invoice, and may be for more than one".to_owned(),
            )),
        })
    }

    fn pay_from(
        &mut self,
        line: &mut BankLine,
        amount: i64,
        invoices: Vec<InvoiceRow>,
    ) -> Result<(), SqlError> {
        let mut booking = Line::new(line.date, amount);
        booking.name.clone_from(&line.payer);
        let offer = Offer {
            id: &line.id,
            revision: 0,
            line: &booking,
            format: None,
            is_provisional: true,
            is_repeated: false,
        };
        let shares = self.share(&offer, invoices)?;

        line.invoices = shares.into_iter().map(|(number, _)| number).collect();
        line.state = LineState::Matched;
        line.reason = None;
        Ok(())
    }

    /// Assigns a line to invoices manually. If `names` is empty, dismisses the line.
    pub(super) fn assign(&mut self, id: &str, names: &[String]) -> Applied {
        self.change.concerns(format!("bank line {id}"));
        let line = self.tables().first(
            "SELECT body FROM invoices_bank_lines WHERE id = ?1",
            [id],
            store::body,
        )?;
        let mut line: BankLine =
            line.ok_or_else(|| not_found(format!("bank line `{id}` not found")))?;
        if line.state == LineState::Matched {
            return Err(conflict(format!(
                "the line is already matched to {}. Record a refund to reverse the payment",
                line.invoices.join(", ")
            )));
        }
        let currency = line
            .currency
            .expect("a line gets its currency when it is imported");
        let invoices = self.assignable(names, line.amount, currency)?;
        match currency.exact(line.amount) {
            _ if invoices.is_empty() => {
                line.state = LineState::Dismissed;
                line.reason = None;
                line.invoices = Vec::new();
            }
            Some(amount) => self.pay_from(&mut line, amount, invoices)?,
            None => {
                return Err(invalid(format!(
                    "{} is not a valid amount in {currency}",
                    line.amount
                )));
            }
        }
        Ok(self.save_line(&line)?)
    }

    fn save_line(&self, line: &BankLine) -> Result<(), SqlError> {
        let sql = "UPDATE invoices_bank_lines SET state = ?2, body = ?3 WHERE id = ?1";
        self.change
            .execute(sql, params![line.id, word(&line.state), json(line)])
            .map(drop)
    }
}
