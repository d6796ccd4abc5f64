//! The operations on an invoice, from its draft to its payment.

use super::{
    Invoice, Mail, Model, Predicted,
    amounts::{ONE, decimals, fixed},
    calendar::day_of,
    conflict, invalid,
    invoice::{Charge, Payment, sale},
    items, require, text,
};
use serde_json::Value;
use std::collections::BTreeMap;

pub(super) fn series(request: &Value) -> &str {
    request["series"].as_str().unwrap_or("invoice")
}

/// Parses the `amount` of a payment, a refund or a credit note.
pub(super) fn amount(request: &Value, currency: &str) -> Predicted<Option<i64>> {
    let amount = match &request["amount"] {
        Value::Null => return Ok(None),
        Value::Number(number) => number.as_i64(),
        major => fixed(&text(major).replace(',', ".").into(), decimals(currency)),
    };
    let amount = amount.filter(|amount| *amount >= 0);
    amount
        .map(Some)
        .ok_or(invalid("the amount is negative or has too many decimals"))
}

/// Rejects a JSON number that is one of the invoice's amounts only if it is read in major units.
pub(super) fn check_unambiguous(invoice: &Invoice, request: &Value) -> Predicted {
    let Some(number @ 1..) = request["amount"].as_i64() else {
        return Ok(());
    };
    let unit = 10_i64.pow(decimals(&invoice.document.currency));
    let amounts = &invoice.document.amounts;
    let mut known = vec![
        amounts.total(),
        amounts.total() - invoice.credited,
        invoice.payable(),
        invoice.received(),
        invoice.overpaid(),
        invoice.unsettled(),
    ];
    known.extend(invoice.payments.iter().map(|payment| payment.amount));
    for line in &amounts.lines {
        known.push(line.amount());
        known.extend((line.price % (ONE / unit) == 0).then_some(line.price / (ONE / unit)));
    }
    let is_known = |amount: i64| known.iter().any(|known| known.abs() == amount);
    require(
        is_known(number) || !is_known(number.saturating_mul(unit)),
        invalid("the number may be in major units"),
    )
}

impl Model {
    /// Returns the document that an earlier request with the same id has created.
    pub(super) fn repeated(&self, request: &Value) -> Predicted<Option<usize>> {
        let index = request["id"].as_str().and_then(|id| self.find(id));
        let is_same = index.is_none_or(|index| self.invoices[index].request == *request);
        require(is_same, conflict("a different request has used the id"))?;
        Ok(index)
    }

    pub fn create(&mut self, draft: &Value) -> Predicted<usize> {
        if let Some(index) = self.repeated(draft)? {
            return Ok(index);
        }
        let index = self.invoices.len();
        self.invoices.push(Invoice {
            id: text(&draft["id"]).to_owned(),
            request: draft.clone(),
            status: "draft",
            ..Invoice::default()
        });

        self.replace(index, draft)?;
        if self.invoices[index].status == "draft" {
            self.emit(index, "invoice.drafted");
        }
        Ok(index)
    }

    pub fn replace(&mut self, index: usize, draft: &Value) -> Predicted {
        require(
            self.invoices[index].status == "draft",
            conflict("it is not a draft"),
        )?;
        self.invoices[index].document = self.compose(draft, &[])?;
        self.invoices[index].draft = draft.clone();

        if draft["send"] == true {
            self.send(index, &Value::Null)
        } else if draft["finalize"] == true {
            self.finalize(index)
        } else {
            self.pattern(series(draft)).map(drop)
        }
    }

    pub fn delete(&mut self, index: usize) -> Predicted {
        require(
            self.invoices[index].status == "draft",
            conflict("it is not a draft"),
        )?;
        self.invoices[index].is_deleted = true;
        Ok(())
    }

    pub fn finalize(&mut self, index: usize) -> Predicted {
        if self.invoices[index].status != "draft" {
            return Ok(());
        }
        let draft = std::mem::take(&mut self.invoices[index].draft);
        self.invoices[index].document = self.compose(&draft, &[])?;
        self.issue(index, series(&draft))
    }

    /// Numbers and books an invoice that has its final document.
    pub(super) fn issue(&mut self, index: usize, series: &str) -> Predicted {
        let day = self.invoices[index].document.issue_date;
        self.check_issuable(&self.invoices[index].document, series)?;
        let number = self.take_number(series, day)?;

        let invoice = &mut self.invoices[index];
        invoice.number = Some(number);
        invoice.status = "open";
        invoice.creditable = invoice.document.amounts.subtotals.clone();
        let postings = sale(&invoice.document, 1);
        self.book(index, "invoice.finalized", day, postings);
        if self.is_credit_automatic {
            self.transfer_credit(index);
        }
        Ok(())
    }

    pub(super) fn mail_address(&self, customer: &str) -> Predicted<Vec<String>> {
        let address = self.record("customers", customer)["email"].as_str();
        Ok(vec![
            address
                .ok_or(invalid("the customer has no address"))?
                .to_owned(),
        ])
    }

    pub fn send(&mut self, index: usize, request: &Value) -> Predicted {
        self.finalize(index)?;
        let invoice = &self.invoices[index];
        if request["by_hand"] == true {
            if invoice.sent_on.is_none() {
                self.mark_sent(index, Vec::new());
            }
            return Ok(());
        }

        require(invoice.status != "void", conflict("it is void"))?;
        let to = match items(&request["to"]) {
            [] => self.mail_address(&invoice.document.customer)?,
            addresses => addresses
                .iter()
                .map(|address| text(address).to_owned())
                .collect(),
        };
        self.invoices[index].queued_mails.push_back(Mail {
            to,
            reminder: 0,
            open: None,
        });
        Ok(())
    }

    pub fn remind(&mut self, index: usize) -> Predicted {
        let invoice = &self.invoices[index];
        require(invoice.status == "overdue", conflict("it is not overdue"))?;
        let to = if invoice.sent_to.is_empty() {
            self.mail_address(&invoice.document.customer)?
        } else {
            invoice.sent_to.clone()
        };

        let invoice = &mut self.invoices[index];
        invoice.reminders += 1;
        invoice.reminded_on = Some(self.today);
        invoice.queued_mails.push_back(Mail {
            to,
            reminder: invoice.reminders,
            open: None,
        });
        self.emit(index, "invoice.reminded");
        Ok(())
    }

    /// Builds a payment, or a refund if `sign` is -1. Returns `None` if it is already recorded.
    fn new_payment(&self, index: usize, request: &Value, sign: i64) -> Predicted<Option<Payment>> {
        let invoice = &self.invoices[index];
        let amount = amount(request, &invoice.document.currency)?;
        require(amount != Some(0), invalid("the amount is 0"))?;

        let id = request["id"].as_str().map(str::to_owned);
        if let Some(known) = invoice
            .payments
            .iter()
            .find(|payment| id.is_some() && payment.id == id)
        {
            let is_same = known.amount == sign * amount.unwrap_or(known.amount.abs());
            return require(is_same, conflict("a different payment has used the id"))
                .map(|()| None);
        }

        check_unambiguous(invoice, request)?;
        let day = day_of(&request["date"]).unwrap_or(self.today);
        require(day <= self.today + 31, invalid("the date is too far ahead"))?;
        let default = if sign > 0 {
            invoice.unsettled()
        } else {
            invoice.overpaid()
        };
        Ok(Some(Payment {
            id,
            amount: sign * amount.unwrap_or(default),
            day,
            method: request["method"].as_str().unwrap_or("bank").to_owned(),
            is_imported: false,
        }))
    }

    pub fn pay(&mut self, index: usize, request: &Value) -> Predicted {
        let Some(payment) = self.new_payment(index, request, 1)? else {
            return Ok(());
        };
        let invoice = &self.invoices[index];
        require(
            invoice.is_in_force(),
            conflict("it is a draft, void or a credit note"),
        )?;
        require(payment.amount > 0, conflict("nothing is open"))?;
        let is_allowed =
            payment.amount <= invoice.unsettled() || request["allow_overpayment"] == true;
        require(is_allowed, conflict("the payment exceeds the open amount"))?;
        self.add_payment(index, payment);
        Ok(())
    }

    pub fn refund(&mut self, index: usize, request: &Value) -> Predicted {
        let Some(refund) = self.new_payment(index, request, -1)? else {
            return Ok(());
        };
        let invoice = &self.invoices[index];
        let refundable = invoice.overpaid().max(invoice.received());
        require(
            (1..=refundable).contains(&-refund.amount),
            conflict("that much was not paid"),
        )?;
        self.add_payment(index, refund);
        Ok(())
    }

    pub(super) fn add_payment(&mut self, index: usize, payment: Payment) {
        let account = payment.method.clone();
        self.book_payment(index, payment, &account);
    }

    /// Records a payment that goes to an account below `assets`.
    pub(super) fn book_payment(&mut self, index: usize, payment: Payment, account: &str) {
        let invoice = &mut self.invoices[index];
        let kind = if payment.amount < 0 {
            "invoice.refunded"
        } else if payment.amount < invoice.unsettled() {
            "invoice.partly_paid"
        } else {
            "invoice.paid"
        };
        let account = format!("assets:{account}:{}", invoice.document.currency);
        let postings = BTreeMap::from([(account, payment.amount)]);
        let day = payment.day;
        invoice.payments.push(payment);
        self.book(index, kind, day, postings);
    }

    pub fn void(&mut self, index: usize) -> Predicted {
        let invoice = &mut self.invoices[index];
        if invoice.status == "void" {
            return Ok(());
        }
        require(
            invoice.is_in_force(),
            conflict("it is a draft or a credit note"),
        )?;
        require(
            invoice.received() == 0 && invoice.credited == 0,
            conflict("it has payments or credit notes"),
        )?;
        let is_charging = invoice
            .charge
            .as_ref()
            .is_some_and(|charge| charge.is_prepared);
        require(!is_charging, conflict("a charge is in progress"))?;

        invoice.status = "void";
        let postings = sale(&invoice.document, -1);
        let day = self.today.max(invoice.document.issue_date);
        self.book(index, "invoice.voided", day, postings);
        Ok(())
    }

    pub fn write_off(&mut self, index: usize) -> Predicted {
        let invoice = &mut self.invoices[index];
        if invoice.status == "uncollectible" {
            return Ok(());
        }
        require(
            invoice.is_in_force() && invoice.open() > 0,
            conflict("nothing is open"),
        )?;

        invoice.written_off = invoice.unsettled();
        let day = self.today.max(invoice.document.issue_date);
        self.book(index, "invoice.uncollectible", day, BTreeMap::new());
        Ok(())
    }

    pub fn stripe_details(&self, customer: &str) -> Predicted<[Value; 2]> {
        let customer = self.record("customers", customer);
        require(
            !customer["stripe_customer"].is_null(),
            invalid("the customer has no id at Stripe"),
        )?;
        Ok(["stripe_customer", "stripe_payment_method"].map(|name| customer[name].clone()))
    }

    pub fn collect(&mut self, index: usize) -> Predicted {
        let was_draft = self.invoices[index].status == "draft";
        self.finalize(index)?;
        let invoice = &self.invoices[index];
        let amount = invoice.open();
        // The customer's credit has paid it.
        if was_draft && invoice.received() > 0 && amount == 0 {
            return Ok(());
        }
        require(
            invoice.is_in_force() && amount > 0,
            conflict("nothing is open"),
        )?;

        if invoice.charge.is_none() {
            let details = self.stripe_details(&invoice.document.customer)?;
            self.invoices[index].charge = Some(Charge {
                amount,
                details,
                is_prepared: false,
            });
        }
        Ok(())
    }

    /// Records a payment intent that has succeeded, unless it is already recorded.
    pub fn receive(
        &mut self,
        index: usize,
        intent: &str,
        amount: i64,
        currency: &str,
    ) -> Predicted {
        self.finalize(index)?;
        let invoice = &self.invoices[index];
        let is_payable =
            invoice.corrects.is_none() && invoice.document.currency == currency && amount > 0;
        require(is_payable, conflict("the payment does not fit the invoice"))?;

        let id = Some(format!("stripe:{intent}"));
        if invoice.payments.iter().all(|payment| payment.id != id) {
            let method = "stripe".to_owned();
            self.add_payment(
                index,
                Payment {
                    id,
                    amount,
                    day: self.today,
                    method,
                    is_imported: false,
                },
            );
        }
        Ok(())
    }
}
