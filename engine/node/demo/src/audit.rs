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
                rest: Rest::new(&self.host, vec![endpoint.clone()], self.settings.patience),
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
    fn rows(&self, what: &str, told: &[Value], row: impl Fn(&Order) -> Value) -> Result {
        for order in &self.record.orders {
            let own = Vec::from_iter(told.iter().filter(|told| told[0] == order.id));
            expect(what, own, vec![&row(order)])?;
        }
        expect(what, told.len(), self.record.orders.len())
    }

    async fn notes(&self) -> Result {
        if self.record.notes.is_empty() {
            return Ok(());
        }
        let document = self.rest.get(NOTES).await?;
        let mut told = Vec::from_iter(text(&document["content"]["text"]).lines());
        let mut written = Vec::from_iter(self.record.notes.iter().map(String::as_str));
        told.sort_unstable();
        written.sort_unstable();
        expect("the notes", told, written)
    }

    async fn invoices(&self) -> Result {
        let mut all = self.rest.list("/v1/invoices?limit=100").await?;
        all.retain(|it| it["currency"] == self.currency);
        let row = |it: &Value| json!([it["id"], it["status"], it["total"], it["paid"]]);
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
        let row = |it: &Value| json!([it["id"], it["status"], it["amount"]]);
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
        let is_booked = |answer: &Value| {
            expected.iter().all(|(name, cents)| {
                balance(answer, &format!("{name}:{}", self.currency)) == Some(*cents)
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
        let shown = BTreeMap::from_iter(shown.map(|(number, it)| (visitor(number), it.as_str())));
        let exposures = format!(
            "SELECT DISTINCT unit, variant FROM experiment_exposures WHERE experiment = '{RANKING}'"
        );
        for row in self.query(&exposures).await? {
            let (unit, variant) = (text(&row[0]), text(&row[1]));
            let what = format!("the variant of {unit}");
            expect(&what, Some(variant), shown.get(unit).copied())?;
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
