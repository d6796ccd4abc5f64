//! Pays invoices with what their customer has overpaid on others.

use super::{Model, Predicted, conflict, invoice::Payment, require};

impl Model {
    pub fn apply_credit(&mut self, index: usize) -> Predicted {
        let invoice = &self.invoices[index];
        let open = invoice.open();
        require(
            invoice.is_in_force() && open > 0,
            conflict("nothing is open"),
        )?;
        self.transfer_credit(index);
        require(
            self.invoices[index].open() < open,
            conflict("the customer has no credit"),
        )
    }

    /// Pays as much of an invoice as possible, from the oldest overpaid invoice first.
    pub(super) fn transfer_credit(&mut self, index: usize) {
        for source in self.overpaid() {
            let from = &self.invoices[source];
            let to = &self.invoices[index];
            let amount = from.overpaid().min(to.open());
            let is_same_account = (&from.document.customer, &from.document.currency)
                == (&to.document.customer, &to.document.currency);
            if amount == 0 || !is_same_account {
                continue;
            }

            let day = self.today.max(to.document.issue_date);
            for (index, amount) in [(source, -amount), (index, amount)] {
                let payment = Payment {
                    id: None,
                    amount,
                    day,
                    method: "other".to_owned(),
                    is_imported: false,
                };
                self.book_payment(index, payment, "credit-transfers");
            }
        }
    }
}
