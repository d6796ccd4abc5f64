//! Bank transfers, and the invoices that they pay.

use super::{Model, Predicted, calendar::Day, conflict, invalid, invoice::Payment, require};
use serde_json::Value;
use std::{cmp::Reverse, collections::BTreeSet};

/// The balance of each bank account before its first transfer.
pub const OPENING_BALANCE: i64 = 100_000_000;
/// The number of days around a dismissed line in which a payment recorded by hand counts as that line.
const DAYS_AROUND: i64 = 14;

/// A line of a bank statement.
#[derive(Clone, Default)]
pub struct Transfer {
    /// The service's id for the line, once it is imported.
    pub id: String,
    /// The file formats in which the bank has reported it. All layouts of CSV are one format.
    pub formats: BTreeSet<&'static str>,
    pub day: Day,
    /// In minor units. Negative for a debit.
    pub amount: i64,
    pub currency: String,
    pub payer: String,
    pub iban: Option<String>,
    pub text: String,
    /// The invoices whose numbers the text mentions.
    pub mentions: Vec<usize>,
    /// The earlier transfer that the bank takes back with this one.
    pub reverses: Option<usize>,
    /// The state in the API, or `outgoing` for a debit that concerns no invoice.
    pub state: &'static str,
    /// The invoices that it has paid, with their shares.
    pub shares: Vec<(usize, i64)>,
    /// Whether it was dismissed, and equals a payment that was recorded by hand.
    pub is_recorded_by_hand: bool,
    /// Whether an operator has undone its match.
    pub was_unmatched: bool,
}

impl Transfer {
    /// Returns whether a statement has shown it, and not only a notification.
    pub fn is_booked(&self) -> bool {
        self.formats.iter().any(|format| *format != "camt.054")
    }
}

fn is_by_hand(payment: &Payment, amount: i64) -> bool {
    !payment.is_imported && payment.method == "bank" && payment.amount == amount
}

impl Model {
    /// Remembers a customer's name and IBAN. The workload changes no IBAN.
    pub(super) fn add_payer(&mut self, id: &str, customer: &Value) {
        let keys = ["name", "iban"]
            .into_iter()
            .filter_map(|field| customer[field].as_str());
        self.payers
            .extend(keys.map(|key| (id.to_owned(), key.to_owned())));
    }

    /// Returns whether a customer has ever had the transfer's name or IBAN.
    fn is_payer(&self, customer: &str, transfer: &Transfer) -> bool {
        let mut keys = transfer.iban.iter().chain([&transfer.payer]);
        keys.any(|key| self.payers.contains(&(customer.to_owned(), key.clone())))
    }

    /// Returns the sets of invoices that a transfer may be for, each with the number of details that agree: the
    /// reference, the payer and the amount.
    fn candidates(&self, transfer: &Transfer) -> Vec<(usize, Vec<usize>)> {
        let owed = |index: &usize| self.invoices[*index].unsettled();
        let is_payers =
            |index: &usize| self.is_payer(&self.invoices[*index].document.customer, transfer);
        let has_amount = |set: &[usize]| set.iter().map(owed).sum::<i64>() == transfer.amount;

        let mut named = Vec::from_iter(transfer.mentions.iter().map(|index| vec![*index]));
        let mut owing = transfer.mentions.clone();
        owing.retain(|index| owed(index) > 0);
        if owing.len() > 1 && has_amount(&owing) {
            named.push(owing);
        }
        let named = named.into_iter().map(|set| {
            let score = 1 + usize::from(has_amount(&set)) + usize::from(set.iter().all(is_payers));
            (score, set)
        });

        let others = (0..self.invoices.len()).filter(|index| {
            let invoice = &self.invoices[*index];
            !transfer.mentions.contains(index)
                && invoice.open() == transfer.amount
                && invoice.document.currency == transfer.currency
                && invoice.document.issue_date <= transfer.day
                && is_payers(index)
        });
        named.chain(others.map(|index| (2, vec![index]))).collect()
    }

    /// Returns the invoices that a credit pays without an operator.
    fn matches(&self, transfer: &Transfer) -> Vec<usize> {
        let mut candidates = self.candidates(transfer);
        candidates.sort_by_key(|(score, _)| Reverse(*score));
        let best = match &candidates[..] {
            [(best, _), (next, _), ..] if best == next => return Vec::new(),
            [(2.., best), ..] => best.clone(),
            _ => return Vec::new(),
        };

        let mut customers = self.payers.iter();
        let is_from_customer = customers.any(|(customer, _)| self.is_payer(customer, transfer));
        let invoices = Vec::from_iter(best.iter().map(|index| &self.invoices[*index]));
        let is_allowed = invoices.iter().all(|invoice| {
            invoice.document.currency == transfer.currency
                && (!is_from_customer || self.is_payer(&invoice.document.customer, transfer))
        });
        let is_payable = match invoices[..] {
            // The operator may already have entered this transfer.
            [invoice] => {
                let mut payments = invoice.payments.iter();
                transfer.amount <= invoice.unsettled()
                    && !payments.any(|payment| is_by_hand(payment, transfer.amount))
            }
            _ => true,
        };
        if is_allowed && is_payable {
            best
        } else {
            Vec::new()
        }
    }

    /// Imports a file with these transfers. An open line is matched again whenever a new format reports it.
    pub fn import(&mut self, lines: &[usize], format: &'static str) {
        let format = if format.starts_with("csv") {
            "csv"
        } else {
            format
        };
        if matches!(format, "camt.053" | "mt940") {
            let currency = self.transfers[lines[0]].currency.clone();
            self.opened_accounts.insert(currency);
        }

        // A day's credits come before its debits.
        let mut lines = lines.to_vec();
        lines.sort_by_key(|line| (self.transfers[*line].day, self.transfers[*line].amount < 0));
        for line in lines {
            let transfer = &mut self.transfers[line];
            let is_open = matches!(transfer.state, "unmatched" | "outgoing");
            if transfer.formats.insert(format) && is_open && !transfer.was_unmatched {
                self.match_line(line);
            }
        }
    }

    fn match_line(&mut self, line: usize) {
        let transfer = &self.transfers[line];
        if let Some(original) = transfer.reverses {
            let day = transfer.day;
            for (index, share) in self.transfers[original].shares.clone() {
                self.transfers[line].shares.push((index, -share));
                self.add_bank_payment(index, -share, day);
            }
            self.transfers[line].state = "matched";
            return;
        }
        if transfer.amount < 0 {
            let mut mentions = transfer.mentions.iter();
            let may_be_refund = mentions.any(|index| self.invoices[*index].received() > 0);
            self.transfers[line].state = if may_be_refund {
                "unmatched"
            } else {
                "outgoing"
            };
            return;
        }

        let invoices = self.matches(transfer);
        if !invoices.is_empty() {
            self.pay_from(line, &invoices);
        }
    }

    /// Returns the bank book's postings. A line that has paid invoices is already in their entries.
    pub(super) fn bank_postings(&self) -> Vec<(String, i64)> {
        let opened = self.opened_accounts.iter();
        let openings =
            opened.map(|currency| (currency, "equity:opening-balances", OPENING_BALANCE));
        let open = self.transfers.iter().filter(|transfer| {
            transfer.is_booked() && transfer.state != "matched" && !transfer.is_recorded_by_hand
        });
        let open = open.map(|transfer| (&transfer.currency, "assets:suspense", transfer.amount));

        let postings = openings.chain(open).flat_map(|(currency, other, amount)| {
            [
                (format!("assets:bank:{currency}"), amount),
                (format!("{other}:{currency}"), -amount),
            ]
        });
        postings.collect()
    }

    /// Returns whether the invoices still have the money that a transfer has paid.
    pub fn has_shares(&self, transfer: &Transfer) -> bool {
        let mut shares = transfer.shares.iter();
        shares.all(|(index, share)| *share <= self.invoices[*index].received())
    }

    /// Undoes the payments of a line.
    pub fn unmatch(&mut self, line: usize) -> Predicted {
        let transfer = self.transfers[line].clone();
        require(
            transfer.state == "matched",
            conflict("the line is not matched"),
        )?;
        let mut others = self.transfers.iter();
        require(
            !others.any(|other| other.reverses == Some(line) && !other.was_unmatched),
            conflict("the bank has reversed the line"),
        )?;
        require(
            self.has_shares(&transfer),
            conflict("the payment was refunded"),
        )?;

        for (index, share) in &transfer.shares {
            self.add_bank_payment(*index, -share, transfer.day);
        }
        self.transfers[line] = Transfer {
            state: "unmatched",
            shares: Vec::new(),
            was_unmatched: true,
            ..transfer
        };
        Ok(())
    }

    fn dismiss(&mut self, line: usize) {
        let transfer = &mut self.transfers[line];
        let invoices = self.invoices.iter();
        let mut payments = invoices
            .filter(|invoice| invoice.document.currency == transfer.currency)
            .flat_map(|invoice| &invoice.payments);
        let is_recorded = payments.any(|payment| {
            is_by_hand(payment, transfer.amount)
                && (payment.day - transfer.day).abs() <= DAYS_AROUND
        });
        transfer.is_recorded_by_hand = is_recorded;
        transfer.state = "dismissed";
    }

    fn add_bank_payment(&mut self, index: usize, amount: i64, day: Day) {
        let payment = Payment {
            id: None,
            amount,
            day,
            method: "bank".to_owned(),
            is_imported: true,
        };
        self.add_payment(index, payment);
    }

    /// Assigns a transfer to invoices, or dismisses it if there are none.
    pub fn assign(&mut self, line: usize, invoices: &[usize]) -> Predicted {
        let transfer = &self.transfers[line];
        require(
            transfer.state != "matched",
            conflict("the line is already matched"),
        )?;
        for index in invoices {
            let invoice = &self.invoices[*index];
            require(
                invoice.is_in_force(),
                conflict("it is a draft, void or a credit note"),
            )?;
            let is_refundable = invoices.len() == 1 && -transfer.amount <= invoice.received();
            require(
                transfer.amount > 0 || is_refundable,
                conflict("that much was not paid"),
            )?;
            require(
                invoice.document.currency == transfer.currency,
                invalid("the currencies differ"),
            )?;
        }

        if invoices.is_empty() {
            self.dismiss(line);
        } else {
            self.pay_from(line, invoices);
        }
        Ok(())
    }

    /// Pays each invoice's unsettled amount. The last one receives the remainder.
    fn pay_from(&mut self, line: usize, invoices: &[usize]) {
        self.transfers[line].state = "matched";
        self.transfers[line].is_recorded_by_hand = false;
        let day = self.transfers[line].day;
        let mut left = self.transfers[line].amount;
        for index in invoices {
            let is_last = invoices.last() == Some(index);
            let amount = if is_last {
                left
            } else {
                left.min(self.invoices[*index].unsettled())
            };
            left -= amount;
            if amount != 0 {
                self.transfers[line].shares.push((*index, amount));
                self.add_bank_payment(*index, amount, day);
            }
        }
    }
}
