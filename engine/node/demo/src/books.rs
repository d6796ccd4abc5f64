//! The bookkeeper's work after trading: the supplier's bill, the bank statement and the balance sheet.

use crate::{Result, Shop, catalog::major, expect, open::text, trade::Order};
use holdfast_api::rfc3339;
use serde_json::{Value, json};

/// The money with which the owner has founded the shop, in cents.
const CAPITAL: i64 = 500_000;

impl Shop {
    /// Completes the books, and returns the accounts of the balance sheet with their amounts. No visit may follow.
    pub(crate) async fn balance_sheet(&self) -> Result<Vec<(String, i64)>> {
        let currency = self.settings.currency;
        let sum = |part: fn(&Order) -> i64| self.record().orders.iter().map(part).sum::<i64>();
        let net = sum(|order| order.net);
        let gross = sum(Order::gross);
        let goods = sum(Order::payout);

        let clearing = format!("assets:clearing:{currency}");
        self.book_statement(&[
            ("Capital", CAPITAL, format!("equity:capital:{currency}")),
            ("Card settlement", gross, format!("assets:card:{currency}")),
            ("Payouts", -goods, clearing.clone()),
        ])
        .await?;

        // A real rail matches the bank's debit itself. The test rail writes no file that a statement could refer to.
        let transit = "assets:in-transit:shop";
        self.book("test-payouts", transit, &clearing, goods).await?;

        // A payout settles a debt. The workshop's bill is what makes it an expense.
        let debt = format!("liabilities:payouts:{currency}");
        let expense = format!("expenses:goods:{currency}");
        let ledger = self
            .rest
            .get(&format!("/v1/ledger/accounts/{debt}"))
            .await?["ledger"]
            .take();
        let account = format!("/v1/ledger/accounts/{expense}");
        self.rest.put(&account, json!({"ledger": ledger})).await?;
        self.book("workshop-bill", &expense, &debt, goods).await?;

        let sheet = self
            .rest
            .get(&format!("/v1/ledger/balance-sheet?ledger={ledger}"))
            .await?;
        let row = |name: &str, amount: &Value| (name.to_owned(), text(amount).parse().unwrap_or(0));
        let sections =
            ["assets", "liabilities", "equity"].map(|name| sheet[name]["accounts"].as_array());
        let accounts = sections.into_iter().flatten().flatten();
        let mut rows =
            Vec::from_iter(accounts.map(|line| row(text(&line["account"]), &line["amount"])));
        rows.push(row("earnings", &sheet["earnings"]));

        let amounts = Vec::from_iter(rows.iter().map(|(_, amount)| *amount));
        let expected = vec![CAPITAL + gross - goods, gross - net, CAPITAL, net - goods];
        expect("the bank, VAT, capital and earnings", amounts, expected)?;
        Ok(rows)
    }

    async fn book(&self, id: &str, debit: &str, credit: &str, cents: i64) -> Result {
        let postings = json!({"debit": {debit: cents}, "credit": {credit: cents}});
        let target = format!("/v1/ledger/transactions/{id}");
        self.rest.put(&target, postings).await.map(drop)
    }

    /// Imports a statement with these texts and amounts, assigns each line to its ledger account, and reconciles.
    async fn book_statement(&self, lines: &[(&str, i64, String)]) -> Result {
        let today = &rfc3339(self.host.unix_time())[..10];
        let mut statement = "Date,Amount,Description\n".to_owned();
        for (description, amount, _) in lines {
            let sign = if *amount < 0 { "-" } else { "" };
            statement += &format!("{today},{sign}{},{description}\n", major(amount.abs()));
        }
        self.rest
            .upload("/v1/bank/statements?account=shop", statement)
            .await?;

        let imported = self.rest.list("/v1/bank/lines?limit=100").await?;
        expect("lines to review", imported.len(), lines.len())?;
        for (line, (.., account)) in imported.iter().zip(lines) {
            let target = format!("/v1/bank/lines/{}/assign", text(&line["id"]));
            self.rest
                .post(&target, json!({"ledger_account": account}))
                .await?;
        }
        let agrees = |report: &Value| report["agrees"] == true;
        self.rest
            .wait("/v1/bank/reconciliation", agrees)
            .await
            .map(drop)
    }
}
