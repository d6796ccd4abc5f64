//! Bank transfers, and the invoices that they pay.

use super::{Model, Predicted, calendar::Day, conflict, invalid, invoice::Payment, require};

/// A line of a bank statement.
#[derive(Clone, Default)]
pub struct Transfer {
    /// The service's id for the line, once it is imported.
    pub id: String,
    /// The file format in which the bank reports it.
    pub format: &'static str,
    pub day: Day,
    /// In minor units. Negative for a debit.
    pub amount: i64,
    pub currency: String,
    pub payer: String,
    pub iban: Option<String>,
    pub text: String,
    /// The invoices whose numbers the text mentions.
    pub mentions: Vec<usize>,
    pub state: &'static str,
}

impl Model {
    /// Returns the invoices that a transfer pays without an operator.
    fn matches(&self, transfer: &Transfer) -> Vec<usize> {
        let mut candidates = transfer.mentions.clone();
        if candidates.is_empty() {
            candidates.extend((0..self.invoices.len()).filter(|index| {
                let invoice = &self.invoices[*index];
                let document = &invoice.document;
                let iban = self.record("customers", &document.customer)["iban"].as_str();
                let is_payer = document.fields["buyer"]["name"] == transfer.payer
                    || (iban.is_some() && iban == transfer.iban.as_deref());
                is_payer
                    && invoice.open() == transfer.amount
                    && document.currency == transfer.currency
                    && document.issue_date <= transfer.day
            }));
            if candidates.len() > 1 {
                return Vec::new();
            }
        }

        let invoices = Vec::from_iter(candidates.iter().map(|index| &self.invoices[*index]));
        let owed: i64 = invoices.iter().map(|invoice| invoice.unsettled()).sum();
        let is_match = match invoices[..] {
            // The operator may already have entered this transfer.
            [invoice] => {
                let mut payments = invoice
                    .payments
                    .iter()
                    .filter(|payment| !payment.is_imported);
                let is_entered = payments
                    .any(|payment| payment.method == "bank" && payment.amount == transfer.amount);
                (1..=owed).contains(&transfer.amount) && !is_entered
            }
            _ => transfer.amount == owed,
        };
        let has_currency = invoices
            .iter()
            .all(|invoice| invoice.document.currency == transfer.currency);
        if is_match && has_currency {
            candidates
        } else {
            Vec::new()
        }
    }

    /// Imports a credit, or a debit that mentions a paid invoice.
    pub fn import(&mut self, transfer: Transfer) {
        let invoices = self.matches(&transfer);
        self.transfers.push(Transfer {
            state: "unmatched",
            ..transfer
        });
        if !invoices.is_empty() {
            self.pay_from(self.transfers.len() - 1, &invoices);
        }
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
                invoice.is_standing(),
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
            self.transfers[line].state = "dismissed";
        } else {
            self.pay_from(line, invoices);
        }
        Ok(())
    }

    /// Pays each invoice's unsettled amount. The last one receives the remainder.
    fn pay_from(&mut self, line: usize, invoices: &[usize]) {
        self.transfers[line].state = "matched";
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
                let method = "bank".to_owned();
                self.add_payment(
                    *index,
                    Payment {
                        id: None,
                        amount,
                        day,
                        method,
                        is_imported: true,
                    },
                );
            }
        }
    }
}
