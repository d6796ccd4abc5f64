//! The background work on an invoice: mail, charges, due dates and reminders.
//!
//! The service may interleave these in any order. The model follows the order of the service's events, and accepts
//! only those that pending work explains.

use super::{Invoice, Mail, Model, text};

/// The state of an invoice's pending charge at the payment provider.
pub enum ChargeResult {
    /// No money has moved, and the provider has declined nothing.
    Untouched,
    Declined,
    /// The id of the payment intent, and its amount in minor units.
    Succeeded(String, i64),
}

impl Invoice {
    /// Returns whether a mail cannot be sent. The simulated mail server rejects the mailbox `unknown`.
    pub fn is_undeliverable(&self, mail: &Mail) -> bool {
        let has_e_invoice = self.status != "void" && self.document.fits_en16931();
        !has_e_invoice
            || mail
                .to
                .iter()
                .any(|address| address.starts_with("unknown@"))
    }
}

impl Model {
    /// Returns whether an invoice must become overdue or get a reminder.
    pub fn is_dunning_due(&self, index: usize) -> bool {
        let invoice = &self.invoices[index];
        let due_date = invoice.document.due_date;
        if self.today <= due_date || invoice.open() == 0 {
            return false;
        }
        if invoice.status != "overdue" {
            return true;
        }
        let Some(sent_on) = invoice.sent_on.filter(|_| !invoice.sent_to.is_empty()) else {
            return false;
        };

        let mut schedule = vec![0];
        let days = text(&self.seller()["reminders"]).split(',');
        schedule.extend(days.filter_map(|day| day.parse::<i64>().ok()));
        let since = invoice.reminded_on.unwrap_or(sent_on).max(due_date);
        let next = schedule.windows(2).nth(invoice.reminders as usize);
        next.is_some_and(|pair| since + pair[1] - pair[0] <= self.today)
    }

    /// Returns whether the service may change an invoice without a request.
    pub fn has_background_work(&self, index: usize) -> bool {
        let invoice = &self.invoices[index];
        !self.is_paused
            && (!invoice.queued_mails.is_empty()
                || invoice.charge.is_some()
                || self.is_dunning_due(index))
    }

    pub(super) fn mark_sent(&mut self, index: usize, to: Vec<String>) {
        let invoice = &mut self.invoices[index];
        invoice.sent_on.get_or_insert(self.today);
        invoice.sent_to = to;
        self.emit(index, "invoice.sent");
    }

    /// Sends an invoice's queued mails, up to the first that causes an event. Returns whether there was one.
    ///
    /// `open` is the open amount, unless a charge may have changed it in the meantime.
    pub fn send_queued(&mut self, index: usize, open: Option<i64>) -> bool {
        let invoice = &mut self.invoices[index];
        while let Some(mut mail) = invoice.queued_mails.pop_front() {
            mail.open = open;
            if mail.reminder > 0 && open == Some(0) {
                continue;
            }
            if invoice.is_undeliverable(&mail) {
                invoice.failed_mails.push(mail);
                self.emit(index, "invoice.send_failed");
                return true;
            }
            invoice.sent_mails.push(mail.clone());
            if mail.reminder == 0 {
                invoice.failed_mails.clear();
                self.mark_sent(index, mail.to);
                return true;
            }
        }
        false
    }

    /// Makes an invoice overdue or queues its next reminder, if that is due.
    pub fn dun(&mut self, index: usize) {
        if !self.is_dunning_due(index) {
            return;
        }
        if self.invoices[index].status == "overdue" {
            self.remind(index)
                .expect("the invoice is overdue and was emailed");
        } else {
            self.emit(index, "invoice.overdue");
        }
    }

    /// Returns the amount that an invoice's pending charge must collect, or `None` if it must fail.
    pub fn chargeable(&self, index: usize) -> Option<i64> {
        let invoice = &self.invoices[index];
        let Some(charge) = &invoice.charge else {
            return Some(0);
        };
        let details = self.stripe_details(&invoice.document.customer);
        let is_unchanged = details.is_ok_and(|details| details == charge.details);
        let amount = charge.amount.min(invoice.open());
        (is_unchanged || amount == 0).then_some(amount)
    }

    /// Ends an invoice's pending charge. One that the service has not attempted although it must stays pending.
    pub fn end_charge(&mut self, index: usize, result: &ChargeResult) {
        if self.invoices[index].charge.is_none() {
            return;
        }
        match (result, self.chargeable(index)) {
            (ChargeResult::Succeeded(intent, amount), _) => {
                let currency = self.invoices[index].document.currency.clone();
                self.receive(index, intent, *amount, &currency)
                    .expect("the invoice is finalised");
            }
            (ChargeResult::Declined, _) | (ChargeResult::Untouched, None) => {
                self.emit(index, "invoice.payment_failed")
            }
            (ChargeResult::Untouched, Some(0)) => {}
            (ChargeResult::Untouched, Some(_)) => return,
        }
        self.invoices[index].charge = None;
    }

    /// Queues an invoice's failed mails again.
    pub fn retry(&mut self, index: usize) {
        let invoice = &mut self.invoices[index];
        invoice.queued_mails.extend(invoice.failed_mails.drain(..));
    }
}
