//! Compares each service's data with the shop's own record.

use crate::{
    Fault, NOTES, RANKING, Record, Result, Shop,
    catalog::major,
    expect,
    open::text,
    rest::Rest,
    trade::{Order, visitor},
};
use serde_json::{Value, json};
use std::collections::BTreeMap;

impl Shop {
    /// Checks on each node that every order and every note exists exactly once, in all services. No visit may be in
    /// progress.
    pub async fn audit(&self) -> Result {
        for endpoint in &self.settings.endpoints {
            let audit = Audit {
                rest: Rest::new(&self.host, vec![endpoint.clone()], self.settings.timeout),
                record: self.record().clone(),
                currency: self.settings.currency,
            };
            audit.run().await.map_err(|fault| match fault {
                Fault::Wrong(words) => Fault::Wrong(format!("at {endpoint}, {words}")),
                fault => fault,
            })?;
        }
        Ok(())
    }
}

/// An audit of one node.
struct Audit {
    rest: Rest,
    record: Record,
    currency: &'static str,
}

impl Audit {
    async fn run(&self) -> Result {
        self.notes().await?;
        if self.record.orders.is_empty() {
            return Ok(());
        }
        self.invoices().await?;
        self.payouts().await?;
        self.ledger().await?;
        self.sales().await?;
        self.experiment().await
    }

    /// Compares rows keyed by order ID with the rows expected for the orders.
    fn rows(&self, label: &str, actual: &[Value], row: impl Fn(&Order) -> Value) -> Result {
        for order in &self.record.orders {
            let matching = Vec::from_iter(actual.iter().filter(|actual| actual[0] == order.id));
            expect(label, matching, vec![&row(order)])?;
        }
        expect(label, actual.len(), self.record.orders.len())
    }

    async fn notes(&self) -> Result {
        if self.record.notes.is_empty() {
            return Ok(());
        }
        let document = self.rest.get(NOTES).await?;
        let mut actual = Vec::from_iter(text(&document["content"]["text"]).lines());
        let mut written = Vec::from_iter(self.record.notes.iter().map(String::as_str));
        actual.sort_unstable();
        written.sort_unstable();
        expect("the notes", actual, written)
    }

    async fn invoices(&self) -> Result {
        let mut all = self.rest.list("/v1/invoices?limit=100").await?;
        all.retain(|invoice| invoice["currency"] == self.currency);
        let row = |invoice: &Value| {
            json!([
                invoice["id"],
                invoice["status"],
                invoice["total"],
                invoice["paid"]
            ])
        };
        self.rows("invoices", &Vec::from_iter(all.iter().map(row)), |order| {
            json!([order.id, "paid", order.gross(), order.gross()])
        })
    }

    async fn payouts(&self) -> Result {
        for status in ["created", "approved"] {
            let target = format!("/v1/payouts?status={status}");
            let is_empty = |page: &Value| page["items"] == json!([]);
            self.rest.wait(&target, is_empty).await?;
        }
        let all = self.rest.list("/v1/payouts?limit=100").await?;
        let row = |payout: &Value| json!([payout["id"], payout["status"], payout["amount"]]);
        self.rows("payouts", &Vec::from_iter(all.iter().map(row)), |order| {
            json!([order.id, "settled", major(order.payout())])
        })
    }

    /// Waits until the ledger has all entries, which invoices and payouts create after they respond.
    async fn ledger(&self) -> Result {
        let sum = |part: fn(&Order) -> i64| self.record.orders.iter().map(part).sum::<i64>();
        let expected = [
            ("income:sales", -sum(|order| order.net)),
            ("assets:card", sum(Order::gross)),
            ("assets:receivable", 0),
            ("liabilities:payouts", sum(Order::payout)),
        ];
        let is_booked = |response: &Value| {
            expected.iter().all(|(name, cents)| {
                balance(response, &format!("{name}:{}", self.currency)) == Some(*cents)
            })
        };
        let booked = self.rest.wait("/v1/ledger/accounts", is_booked);
        booked.await.map(drop)
    }

    async fn query(&self, sql: &str) -> Result<Vec<Value>> {
        let rows = self.rest.sql(sql, json!([])).await?;
        Ok(rows.as_array().cloned().unwrap_or_default())
    }

    async fn sales(&self) -> Result {
        let rows = self.query("SELECT id, CAST(net * 100 AS bigint) FROM sales");
        self.rows("sales", &rows.await?, |order| json!([order.id, order.net]))
    }

    /// A crash loses the last second of exposures, so some visitors may be missing. No visitor may have a different
    /// variant.
    async fn experiment(&self) -> Result {
        let events = self.query("SELECT DISTINCT id FROM experiment_events WHERE event = 'order'");
        self.rows("events", &events.await?, |order| json!([order.id]))?;
        let shown = self.record.variants.iter().enumerate();
        let shown =
            BTreeMap::from_iter(shown.map(|(number, variant)| (visitor(number), variant.as_str())));
        let exposures = format!(
            "SELECT DISTINCT unit, variant FROM experiment_exposures WHERE experiment = '{RANKING}'"
        );
        for row in self.query(&exposures).await? {
            let unit = text(&row[0]);
            let variant = text(&row[1]);
            let label = format!("the variant of {unit}");
            expect(&label, Some(variant), shown.get(unit).copied())?;
        }
        Ok(())
    }
}

/// Returns the debits minus the credits of an account in the ledger's list.
fn balance(list: &Value, name: &str) -> Option<i64> {
    let mut accounts = list["accounts"].as_array()?.iter();
    let account = accounts.find(|account| account["name"] == name)?;
    let amount = |member: &str| text(&account[member]).parse::<i64>().ok();
    Some(amount("debits_posted")? - amount("credits_posted")?)
}
