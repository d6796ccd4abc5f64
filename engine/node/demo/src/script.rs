//! The script of `engine demo`: a shop opens and trades, and a node is killed halfway through.

use crate::{RANKING, Result, Shop, catalog::major, open::text, trade::Order};
use futures_util::future::try_join4;
use serde_json::{Value, json};
use std::{io, time::Duration};

/// The number of visitors. The leader is killed after half of them.
const VISITORS: usize = 240;
/// The number of lines that each of the two editors adds to the notes.
const LINES: usize = 6;
/// Interval between checks of the visitor count.
const POLL_INTERVAL: Duration = Duration::from_millis(20);

/// The nodes on which the demo runs, and its output. Node IDs start at 1.
pub trait Stage {
    /// Reports a step.
    fn report(&mut self, topic: &str, line: &str);

    /// Kills a node without warning.
    fn kill(&mut self, node: usize) -> io::Result<()>;

    /// Restarts a node with its existing data.
    fn start(&mut self, node: usize) -> io::Result<()>;
}

/// Runs the demo on an empty cluster. Fails if any service contradicts the shop's record.
pub async fn play(shop: &Shop, stage: &mut impl Stage) -> Result {
    open(shop, stage).await?;
    let killed = trade(shop, stage).await?;
    stage.start(killed)?;
    stage.report(
        "cluster",
        &format!("node {killed} restarted and is catching up"),
    );
    shop.audit().await?;
    sum_up(shop, stage).await?;
    stage.report(
        "checked",
        "every node has each order once, in all services, and every line of the notes",
    );

    let sheet = shop.balance_sheet().await?;
    stage.report(
        "bank",
        "the statement is imported and agrees with the ledger; the balance sheet has:",
    );
    for (account, amount) in sheet {
        let amount = major(amount);
        let currency = shop.settings.currency;
        stage.report("ledger", &format!("{account:<24}{amount:>9} {currency}"));
    }
    Ok(())
}

async fn open(shop: &Shop, stage: &mut impl Stage) -> Result {
    let pages = shop.crawl().await?;
    let site = &shop.settings.site;
    stage.report(
        "crawl",
        &format!("{pages} pages of {site}/ are in the search index `shop`"),
    );
    let broken = shop.check_links().await?;
    stage.report("links", &format!("one link is broken: {broken}"));
    shop.add_model().await?;
    stage.report(
        "models",
        "`ranker` scores products by their rating and price",
    );
    shop.start_experiment().await?;
    stage.report(
        "flags",
        "the experiment `ranking` shows half of the visitors hits ranked by the model",
    );
    shop.open_books().await
}

/// Runs the visitors and two editors, and kills the leader meanwhile. Returns the killed node.
async fn trade(shop: &Shop, stage: &mut impl Stage) -> Result<usize> {
    stage.report(
        "trade",
        &format!(
            "{VISITORS} simulated visitors search and order, while two users edit `shop/notes`"
        ),
    );
    let visits = async {
        for _ in 0..VISITORS {
            shop.visit().await?;
        }
        Ok(())
    };
    let kill = async {
        until_visitor(shop, VISITORS / 2).await;
        let status = shop
            .rest
            .wait("/v1/status", |status| status["leader"].is_u64());
        let leader = status.await?["leader"].as_u64().unwrap_or(1) as usize;
        stage.kill(leader)?;
        stage.report(
            "cluster",
            &format!("node {leader}, the leader, is killed; the other two continue"),
        );
        Ok(leader)
    };
    let all = try_join4(visits, edit(shop, "buyer"), edit(shop, "packer"), kill);
    let ((), (), (), killed) = Box::pin(all).await?;
    Ok(killed)
}

async fn until_visitor(shop: &Shop, count: usize) {
    while shop.record().variants.len() < count {
        shop.host.sleep(POLL_INTERVAL).await;
    }
}

/// Adds lines to the notes, concurrently with the other editor.
async fn edit(shop: &Shop, author: &str) -> Result {
    for line in 0..LINES {
        let visitors = line * VISITORS / LINES;
        until_visitor(shop, visitors).await;
        shop.note(format!("The {author} has seen {visitors} visitors."))
            .await?;
    }
    Ok(())
}

async fn sum_up(shop: &Shop, stage: &mut impl Stage) -> Result {
    let orders = shop.record().orders.clone();
    let currency = shop.settings.currency;
    let sum =
        |part: fn(&Order) -> i64| format!("{} {currency}", major(orders.iter().map(part).sum()));
    let count = orders.len();
    stage.report(
        "invoices",
        &format!("{count} are paid: {} with VAT", sum(Order::gross)),
    );
    stage.report(
        "payouts",
        &format!("{count} have gone to the workshop: {}", sum(Order::payout)),
    );
    stage.report(
        "ledger",
        &format!("income:sales:{currency} has {}", sum(|order| order.net)),
    );
    let best = "SELECT product, count(*) FROM sales GROUP BY product ORDER BY 2 DESC, 1 LIMIT 1";
    let best = shop.rest.sql(best, json!([])).await?;
    stage.report(
        "sql",
        &format!(
            "the best seller is `{}`, with {} orders",
            text(&best[0][0]),
            best[0][1]
        ),
    );
    let report = format!("/v1/experiments/{RANKING}/report");
    let report = shop.rest.get(&report).await?;
    let share = |variant: &Value| {
        let share = variant["so_far"]
            .as_f64()
            .or(variant["value"].as_f64())
            .unwrap_or(0.0);
        format!(
            "{:.0} % with `{}`",
            share * 100.0,
            text(&variant["variant"])
        )
    };
    let [first, other] = [0, 1].map(|variant| share(&report["metrics"][0]["variants"][variant]));
    stage.report(
        "report",
        &format!("share of visitors who have bought so far: {first}, {other}"),
    );
    Ok(())
}
