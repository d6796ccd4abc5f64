//! Transactions of PostgreSQL sessions at both isolation levels. Other writes are committed between their statements.
//!
//! Each transaction has separate keys, so one whose outcome is unknown does not affect the next.

use super::{
    client::{Rows, execute},
    postgres::Connection,
};
use holdfast_harness::{client::TestClient, cluster};
use serde_json::Value;
use std::collections::BTreeMap;

const CREATE: &str = "CREATE TABLE IF NOT EXISTS cells (id int PRIMARY KEY, n bigint) WITH (history = '100000 days')";
const KEYS_PER_TRANSACTION: u32 = 2;
const SERIALIZATION_FAILURE: &str = "40001";
/// The SQLSTATEs that no fault explains: conflicts before the commit, duplicate keys, and invalid statements.
const UNEXPECTED: [&str; 6] = [
    SERIALIZATION_FAILURE,
    "23505",
    "0A000",
    "42601",
    "42P01",
    "42703",
];

/// The value of each key. No value is written twice.
type Cells = BTreeMap<u32, u64>;

pub(super) async fn run(mut client: TestClient) -> Option<()> {
    execute::<Value>(&mut client, None, CREATE, None).await?;
    let mut steps = client.world.steps(5..1_200);
    while let Some(rng) = steps.next().await {
        client.rng = rng;
        transact(&mut client, steps.number() * KEYS_PER_TRANSACTION).await;
    }
    Some(())
}

fn upsert(key: u32, value: u64) -> String {
    format!(
        "INSERT INTO cells VALUES ({key}, {value}) ON CONFLICT (id) DO UPDATE SET n = excluded.n"
    )
}

/// Runs a statement before the commit, and returns its rows.
async fn query(client: &TestClient, session: &mut Connection, sql: &str) -> Option<Cells> {
    let response = session.query(sql).await?;
    let is_unexpected = matches!(&response, Err(code) if UNEXPECTED.contains(&code.as_str()));
    client.check(!is_unexpected, "refusal", || {
        format!("`{sql}`: {response:?}")
    })?;
    Some(
        response
            .ok()?
            .iter()
            .map(|row| (row[0] as u32, row[1]))
            .collect(),
    )
}

/// Runs one transaction. Returns `None` if a fault interrupts it, or the run has failed.
async fn transact(client: &mut TestClient, first_key: u32) -> Option<()> {
    let node = *client.rng.pick(&cluster::healthy_nodes(&client.world));
    let mut session = Connection::open(&client.host, node).await?;
    let is_repeatable = client.rng.chance(0.5);
    let level = if is_repeatable {
        "REPEATABLE READ"
    } else {
        "READ COMMITTED"
    };
    query(
        client,
        &mut session,
        &format!("BEGIN ISOLATION LEVEL {level}"),
    )
    .await?;

    let select = format!(
        "SELECT id, n FROM cells WHERE id >= {first_key} AND id < {}",
        first_key + KEYS_PER_TRANSACTION
    );
    let mut committed = Cells::new();
    let mut snapshot = None;
    let mut written = Cells::new();
    for value in 0..client.rng.range(2, 10) {
        let key = first_key + client.rng.range(0, KEYS_PER_TRANSACTION.into()) as u32;
        if client.rng.chance(0.35) {
            let idempotency_key = Some(format!("cells-{key}-{value}"));
            execute::<Value>(client, None, &upsert(key, value), idempotency_key).await?;
            committed.insert(key, value);
            continue;
        }

        if !is_repeatable && written.is_empty() {
            snapshot = None;
        }
        let mut visible = snapshot.get_or_insert_with(|| committed.clone()).clone();
        visible.extend(&written);
        let sql = match client.rng.range(0, 4) {
            0 => {
                query(client, &mut session, &upsert(key, value)).await?;
                written.insert(key, value);
                continue;
            }
            1 if visible.contains_key(&key) => {
                visible.retain(|other, _| *other == key);
                written.extend(&visible);
                format!("SELECT id, n FROM cells WHERE id = {key} FOR UPDATE")
            }
            _ => select.clone(),
        };
        let found = query(client, &mut session, &sql).await?;
        client.check(found == visible, "isolation", || {
            format!("`{sql}` at {level}: expected {visible:?}, got {found:?}")
        })?;
        if snapshot.as_ref() != Some(&committed) {
            client.world.mark("read-after-concurrent-write");
        }
    }

    let snapshot = snapshot?;
    let must_conflict = written
        .keys()
        .any(|key| snapshot.get(key) != committed.get(key));
    let has_conflicted = match session.query("COMMIT").await? {
        Ok(_) => false,
        Err(code) if code == SERIALIZATION_FAILURE => true,
        Err(_) => return None,
    };
    client.check(has_conflicted == must_conflict, "isolation", || {
        format!("COMMIT of {written:?} at {level}, on {snapshot:?} that has become {committed:?}: conflict is {has_conflicted}")
    })?;
    if has_conflicted {
        client.world.mark("transaction-conflicted");
    } else {
        client.world.mark("transaction-committed");
        committed.extend(written);
    }

    let found: Rows = execute(client, None, &format!("{select} ORDER BY id"), None).await?;
    let expected = Vec::from_iter(committed);
    client.check(found.rows == expected, "real-time-order", || {
        format!(
            "`{select}` after COMMIT: expected {expected:?}, got {:?}",
            found.rows
        )
    })
}
