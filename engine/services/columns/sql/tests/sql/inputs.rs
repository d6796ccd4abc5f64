//! Generated regular expressions, templates and literals: each gives PostgreSQL's result or an error.

use crate::{Database, memory::Memory, postgres::Postgres};
use rand::{RngExt, SeedableRng, rngs::StdRng, seq::IndexedRandom};

/// Joins up to `max` random parts, which `|` separates.
fn text(rng: &mut StdRng, parts: &str, max: usize) -> String {
    let parts: Vec<&str> = parts.split('|').collect();
    (0..rng.random_range(1..=max))
        .map(|_| *parts.choose(rng).unwrap())
        .collect()
}

fn pattern(rng: &mut StdRng, depth: u32) -> String {
    let part = |rng: &mut StdRng| {
        let atom = match rng.random_range(0..if depth == 0 { 1 } else { 3 }) {
            0 => text(rng, "a|b|é|.|[ab]", 1),
            1 => format!("({})", pattern(rng, depth - 1)),
            _ => format!("({}|{})", pattern(rng, depth - 1), pattern(rng, depth - 1)),
        };
        atom + &text(rng, "||||*|+|?|*?|+?|{2}|{1,2}", 1)
    };
    (0..rng.random_range(1..=3)).map(|_| part(rng)).collect()
}

fn query(rng: &mut StdRng) -> String {
    match rng.random_range(0..6) {
        0 | 1 => format!(
            "SELECT regexp_match('{}', '{}')",
            text(rng, "a|b|é", 7),
            pattern(rng, 1)
        ),
        2 => format!(
            "SELECT ('{}'::text)::timestamptz",
            text(
                rng,
                "2025-03-05 |3/5/25 |mar |5 |2025 |10:30 |pm |+02 |PST |103000 |é",
                4
            )
        ),
        3 => format!(
            "SELECT extract(epoch FROM interval '{}')",
            text(
                rng,
                "2 years |1.5 mons |-3 days |4:05 |1-2 |7 |2.5 h |ago",
                3
            )
        ),
        4 => format!(
            "SELECT to_char(timestamp '2021-01-03 00:04:05.06', '{}')",
            text(rng, "FM|th|YY|I|W|D|Mon|day|HH|SS|MS|\"| |é", 5)
        ),
        _ => format!(
            "SELECT to_char({}, '{}{}{}{}')",
            text(rng, "0|0.5|-0.04|12|-123.456|98765.4", 1),
            text(rng, "|FM|S|MI", 1),
            text(rng, "9|0|9,9", 4),
            text(rng, "||.|.9|.09|.90", 1),
            text(rng, "||PR|MI|S|%", 1)
        ),
    }
}

#[test]
fn generated_inputs_match_postgres_or_are_rejected() {
    let mut postgres = Postgres::start("sql-generated");
    let mut engine = Memory::default();
    let mut rng = StdRng::seed_from_u64(1);
    let mut accepted = 0;
    let mut differences = Vec::new();
    if let Some(postgres) = &mut postgres {
        postgres.run("SET TIME ZONE 'UTC'").unwrap();
    }
    for _ in 0..600 {
        let sql = query(&mut rng);
        let Ok(found) = engine.run(&sql) else {
            continue;
        };
        accepted += 1;
        if let Some(Ok(expected)) = postgres.as_mut().map(|postgres| postgres.run(&sql))
            && expected.values != found.values
        {
            differences.push(format!(
                "{sql}: expected {:?}, found {:?}",
                expected.values, found.values
            ));
        }
    }
    assert!(accepted > 400, "{accepted}");
    assert!(differences.is_empty(), "{}", differences.join("\n"));
}
