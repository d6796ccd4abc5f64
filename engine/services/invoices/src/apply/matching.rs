//! Matches bank statement lines to invoices. Only unambiguous lines are matched.

use super::{
    ApplyContext,
    payments::{only_standing, unsettled},
};
use crate::{
    Mutant,
    command::{Applied, conflict, invalid, not_found},
    store::{self, Placed, folded, json, word},
    types::{BankLine, Customer, LineState, Method, Payment},
};
use holdfast_invoice::{Currency, Kind, MAX_AMOUNT, Number};
use holdfast_planted::planted;
use holdfast_tables::{SqlError, params};

/// The maximum runs of letters or digits read from the remittance text, and the maximum runs per invoice number.
const MAX_RUNS: usize = 400;
const RUNS_OF_A_NUMBER: usize = 7;
/// A number with fewer letters and digits may occur by chance, so it counts only if the amount also matches.
const SURE_LENGTH: usize = 6;
/// The maximum number of invoices with a matching amount to examine, and the maximum to suggest.
const MAX_EQUAL: i64 = 200;
const MAX_SUGGESTED: usize = 5;

/// Returns the letters and digits of a text, in upper case.
pub(super) fn key(text: &str) -> String {
    text.chars()
        .filter(|letter| letter.is_alphanumeric())
        .flat_map(char::to_uppercase)
        .collect()
}

/// Returns a key for a name that does not depend on how a bank transliterates accents.
fn name_key(name: &str) -> String {
    key(&folded(name))
        .replace("AE", "A")
        .replace("OE", "O")
        .replace("UE", "U")
}

/// Returns the keys of all candidate invoice numbers in a text. Payers change separators, and banks break lines
/// anywhere.
fn keys(text: &str) -> Vec<String> {
    let letters: Vec<char> = text.chars().collect();
    let runs = letters.chunk_by(|one, next| {
        (one.is_numeric(), one.is_alphabetic()) == (next.is_numeric(), next.is_alphabetic())
    });
    let runs = runs
        .map(|run| key(&run.iter().collect::<String>()))
        .filter(|run| !run.is_empty());
    let runs: Vec<String> = runs.take(MAX_RUNS).collect();
    let spans = (0..runs.len()).flat_map(|first| {
        (first..runs.len().min(first + RUNS_OF_A_NUMBER)).map(move |last| first..=last)
    });
    spans
        .map(|span| runs[span].concat())
        .filter(|key| key.contains(char::is_numeric))
        .collect()
}

/// The invoices that a line pays, or the candidates and the reason it was not matched.
type Verdict = Result<Vec<Placed>, (Vec<Placed>, String)>;

impl ApplyContext<'_, '_> {
    /// Imports the lines that are new. Returns the count.
    pub(super) fn import(&mut self, lines: Vec<BankLine>) -> Applied<usize> {
        let mut new = 0;
        for mut line in lines {
            if planted!(self.mutant, StatementLineAgain) {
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
                    .judge(&line, amount, currency)?
                    .map(|invoices| (invoices, amount)),
                None => Err((Vec::new(), format!("its amount is none in {currency}"))),
            };
            match verdict {
                Ok((invoices, amount)) => self.pay_from(&mut line, amount, invoices)?,
                Err((likely, reason)) => {
                    line.invoices = likely
                        .iter()
                        .take(MAX_SUGGESTED)
                        .map(|one| one.summary.name().to_owned())
                        .collect();
                    line.reason = Some(reason);
                }
            }
            self.keep_line(&line)?;
        }
        Ok(new)
    }

    fn judge(&self, line: &BankLine, amount: i64, currency: Currency) -> Result<Verdict, SqlError> {
        let named = self.named(&line.text, amount)?;
        if named.is_empty() {
            return self.judge_by_payer(line, amount, currency);
        }
        let owed: i64 = named
            .iter()
            .map(|one| unsettled(&one.summary))
            .fold(0, i64::saturating_add);
        let doubt = match &named[..] {
            _ if named.iter().any(|one| one.summary.currency != currency) => {
                format!("the invoice is not in {currency}")
            }
            [one] if owed == 0 => format!("the invoice is {} already", word(&one.summary.status)),
            [one] if self.has_payment_by_hand(one, amount)? => {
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
    fn returned(&self, line: &BankLine, amount: i64) -> Result<Vec<Placed>, SqlError> {
        let mut named = if amount < 0 {
            self.named(&line.text, -amount)?
        } else {
            Vec::new()
        };
        named.retain(|one| one.summary.paid > one.summary.refunded);
        Ok(named)
    }

    /// Finds the invoices whose numbers appear in a text.
    fn named(&self, text: &str, amount: i64) -> Result<Vec<Placed>, SqlError> {
        let mut named: Vec<Placed> = Vec::new();
        for key in keys(text) {
            for found in self.tables().all(
                "SELECT place, summary FROM invoices WHERE number_key = ?1",
                [&key],
                store::placed,
            )? {
                let is_meant = key.len() >= SURE_LENGTH
                    || [found.summary.open, found.summary.paid].contains(&amount);
                if is_meant
                    && found.summary.kind == Kind::Invoice
                    && named.iter().all(|known| known.place != found.place)
                {
                    named.push(found);
                }
            }
        }
        Ok(named)
    }

    fn has_payment_by_hand(&self, invoice: &Placed, amount: i64) -> Result<bool, SqlError> {
        let mut payments = store::payments(self.tables(), invoice.place)?.into_iter();
        Ok(payments.any(|one| {
            one.amount == amount && one.method == Method::Bank && !one.id.starts_with("bank:")
        }))
    }

    /// Looks for a unique open invoice with this amount whose customer matches the payer's account or name.
    fn judge_by_payer(
        &self,
        line: &BankLine,
        amount: i64,
        currency: Currency,
    ) -> Result<Verdict, SqlError> {
        let sql = "SELECT place, summary FROM invoices WHERE open = ?1 AND open > 0 ORDER BY customer, place LIMIT ?2";
        let equal = self.tables().all(sql, [amount, MAX_EQUAL], store::placed)?;
        let is_all = (equal.len() as i64) < MAX_EQUAL;
        let (mut own, mut others) = (Vec::new(), Vec::new());
        for invoice in equal
            .into_iter()
            .filter(|one| one.summary.currency == currency && one.summary.issue_date <= line.date)
        {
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
            [one] if is_all && !self.has_payment_by_hand(one, amount)? => Ok(own),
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

    /// Applies a payment to invoices in order. The last one receives the remainder.
    fn pay_from(
        &mut self,
        line: &mut BankLine,
        mut left: i64,
        mut invoices: Vec<Placed>,
    ) -> Result<(), SqlError> {
        (line.state, line.reason, line.invoices) = (LineState::Matched, None, Vec::new());
        let count = invoices.len();
        for (at, invoice) in invoices.iter_mut().enumerate() {
            let amount = if at + 1 == count {
                left
            } else {
                left.min(unsettled(&invoice.summary))
            };
            if amount != 0 {
                left -= amount;
                let (id, note) = (format!("bank:{}", line.id), line.payer.clone());
                self.take_payment(
                    invoice,
                    Payment {
                        id,
                        amount,
                        date: line.date,
                        method: Method::Bank,
                        note,
                    },
                )?;
                line.invoices.push(invoice.summary.name().to_owned());
            }
        }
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
        let mut invoices: Vec<Placed> = Vec::new();
        for name in names {
            let invoice = store::find(self.tables(), name)?;
            only_standing(&invoice.summary)?;
            let most = currency.major(invoice.summary.paid - invoice.summary.refunded);
            if line.amount < Number::ZERO && (names.len() > 1 || -line.amount > most) {
                return Err(conflict(format!(
                    "a refund must apply to a single invoice and not exceed its payments, which are {most} for {name}. \
                     Use `refund`, and dismiss the line"
                )));
            }
            if invoice.summary.currency != currency {
                return Err(invalid(format!(
                    "{name} is not in {currency}. Record the payment with `pay`, and dismiss the line"
                )));
            }
            if currency
                .exact(line.amount)
                .is_some_and(|amount| invoice.summary.paid + amount > MAX_AMOUNT)
            {
                return Err(invalid(format!(
                    "the sum of the payments for {name} would exceed 15 digits"
                )));
            }
            if invoices.iter().all(|known| known.place != invoice.place) {
                invoices.push(invoice);
            }
        }
        match currency.exact(line.amount) {
            _ if invoices.is_empty() => {
                (line.state, line.reason, line.invoices) = (LineState::Dismissed, None, Vec::new())
            }
            Some(amount) => self.pay_from(&mut line, amount, invoices)?,
            None => {
                return Err(invalid(format!(
                    "{} is not a valid amount in {currency}",
                    line.amount
                )));
            }
        }
        Ok(self.keep_line(&line)?)
    }

    fn keep_line(&self, line: &BankLine) -> Result<(), SqlError> {
        let sql = "UPDATE invoices_bank_lines SET state = ?2, body = ?3 WHERE id = ?1";
        self.change
            .execute(sql, params![line.id, word(&line.state), json(line)])
            .map(drop)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_number_is_found_however_a_payer_has_written_it() {
        let has = |text: &str| keys(text).contains(&key("INV-2027-0042"));
        for text in [
            "INV-2027-0042",
            "Rg. inv 2027/0042 vom 3.1.",
            "SVWZ+INV20270042Danke",
            "INV-2027-00 42",
        ] {
            assert!(has(text), "{text}");
        }
        assert!(!has("INV-2027-00421") && !has("INV-2027-004"));
    }
}
