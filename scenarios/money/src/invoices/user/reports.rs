//! The steps that read the receivables and the taxes.

use super::{User, catalog::CUSTOMERS, values::offset};
use crate::invoices::{
    api::call,
    check::{Check, agree, compare, ensure},
    model::{calendar::date, invalid, items},
};
use holdfast_sim::draw::SeededRng;
use http::Method;
use serde_json::Value;

impl User {
    pub(super) async fn read_reports(&mut self, rng: &mut SeededRng) -> Check {
        // The totals would include the invoices of other workloads.
        if self.world.is_shared_by_workloads() {
            return Ok(());
        }
        self.settle_all().await?;
        self.read_receivables(rng).await?;
        self.read_taxes(rng).await
    }

    async fn read_receivables(&mut self, rng: &mut SeededRng) -> Check {
        let invoice = self.pick(rng, |invoice| invoice.open() > 0);
        let due_date = invoice.map_or(self.model.today, |index| {
            self.model.invoices[index].document.due_date
        });
        let day = due_date + offset(rng, &[-2, 0, 1, 30, 31, 60, 61, 90, 91]);
        let customer = rng.chance(0.3).then(|| *rng.pick(&CUSTOMERS));
        let after = rng.chance(0.3).then(|| *rng.pick(&CUSTOMERS));

        let mut path = format!("/billing/receivables?as_of={}", date(day));
        path.extend(customer.map(|customer| format!("&customer={customer}")));
        path.extend(after.map(|customer| format!("&after={customer}")));
        let expected = self
            .model
            .receivables(day, customer, after.unwrap_or_default());
        let actual = self.api.get(&path).await?;
        compare("reports", &path, &expected, &actual)?;
        // `compare` ignores the number of decimals.
        let open = |report: &Value| {
            Vec::from_iter(
                items(&report["totals"])
                    .iter()
                    .map(|row| row["open"].clone()),
            )
        };
        ensure(open(&expected) == open(&actual), "reports", || {
            format!(
                "{path}: expected the totals {:?}, got {:?}",
                open(&expected),
                open(&actual)
            )
        })
    }

    async fn read_taxes(&mut self, rng: &mut SeededRng) -> Check {
        let since = self.model.today + offset(rng, &[-400, -400, -3, -1, 0]);
        let until = self.model.today + offset(rng, &[-1, 0, 0, 400]);
        let path = format!("/billing/taxes?since={}&until={}", date(since), date(until));
        let predicted = if since <= until {
            Ok(self.model.taxes(&(since..=until)))
        } else {
            Err(invalid("the period ends before it starts"))
        };
        let response = self
            .api
            .send(&call(Method::GET, &path, &Value::Null))
            .await?;
        match agree(&path, predicted, response)? {
            Some((expected, actual)) => compare("reports", &path, &expected, &actual),
            None => Ok(()),
        }
    }
}
