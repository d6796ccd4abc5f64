//! Runs generated statements here and in PostgreSQL, and compares their values and result types.

use crate::{
    Database, Rows, generate::Generator, is_close, is_same_value, memory::Memory,
    postgres::Postgres,
};
use std::env;

const BIGINT: u32 = 20;
const INTEGER: u32 = 23;
const BIGINT_ARRAY: u32 = 1016;
const INTEGER_ARRAY: u32 = 1007;
const DOUBLE: u32 = 701;
/// The number of statements for which the tables stay the same.
const STATEMENTS_PER_SEED: u64 = 500;

fn difference(ours: &Rows, theirs: &Rows) -> Option<String> {
    // Integer arithmetic has 64 bits here.
    let is_same_type = |(ours, theirs): (&u32, &u32)| {
        ours == theirs
            || [(BIGINT, INTEGER), (BIGINT_ARRAY, INTEGER_ARRAY)].contains(&(*ours, *theirs))
    };
    if ours.types.len() != theirs.types.len()
        || !ours.types.iter().zip(&theirs.types).all(is_same_type)
    {
        return Some(format!("types {:?}, not {:?}", ours.types, theirs.types));
    }
    if ours.values.len() != theirs.values.len() {
        return Some(format!(
            "{} rows, not {}",
            ours.values.len(),
            theirs.values.len()
        ));
    }
    let is_same =
        |((left, other), ty): ((&Option<String>, &Option<String>), &u32)| match (left, other) {
            (Some(left), Some(other)) => {
                is_same_value(left, other) || *ty == DOUBLE && is_close(left, other)
            }
            _ => left == other,
        };
    let types = &theirs.types;
    let mut rows = ours.values.iter().zip(&theirs.values);
    let (ours, theirs) =
        rows.find(|(ours, theirs)| !ours.iter().zip(*theirs).zip(types).all(is_same))?;
    Some(format!("{ours:?}, not {theirs:?}"))
}

/// `HOLDFAST_SQL_SEEDS=0..40` runs 20,000 statements.
#[test]
fn generated_statements_match_postgres() {
    let Some(mut postgres) = Postgres::start("sql-differential") else {
        return;
    };
    let seeds = env::var("HOLDFAST_SQL_SEEDS").unwrap_or("0..10".into());
    let (first, end) = seeds.split_once("..").unwrap();
    let mut valid = 0;
    let mut invalid = 0;
    let mut rejected = Vec::new();
    let mut mismatches = Vec::new();

    for seed in first.parse().unwrap()..end.parse().unwrap() {
        let mut ours = Memory::default();
        let mut generator = Generator::new(seed);
        postgres.run("DROP TABLE IF EXISTS a, b, e, w").unwrap();
        for sql in generator.setup() {
            postgres.run(&sql).unwrap();
            ours.run(&sql).unwrap();
        }
        for number in 0..STATEMENTS_PER_SEED {
            let sql = match number % 10 {
                0 => generator.change(),
                1 => "select * from w order by id".to_owned(),
                _ => generator.query(),
            };
            let Ok(mut expected) = postgres.run(&sql) else {
                invalid += 1;
                // Only the service checks keys, so a change that PostgreSQL rejects is not applied.
                drop((number % 10 > 0).then(|| ours.run(&sql)));
                continue;
            };
            let mut found = ours.run(&sql);
            if sql.contains(" returning ") {
                found
                    .iter_mut()
                    .chain([&mut expected])
                    .for_each(|rows| rows.values.sort());
            }
            valid += 1;
            let located = |problem| format!("seed {seed}: {sql}\n    {problem}");
            match found {
                Ok(rows) => mismatches.extend(difference(&rows, &expected).map(located)),
                Err(error) => rejected.push(located(error)),
            }
        }
    }

    println!(
        "{valid} statements compared: {} differ, {} are rejected. PostgreSQL rejects {invalid} more.",
        mismatches.len(),
        rejected.len()
    );
    let shortest = |problems: &mut Vec<String>| {
        problems.sort_by_key(String::len);
        problems[..problems.len().min(20)].join("\n")
    };
    println!("Rejected:\n{}", shortest(&mut rejected));
    assert!(mismatches.is_empty(), "{}", shortest(&mut mismatches));
    assert!(rejected.len() * 20 <= valid);
    assert!(
        invalid * 10 <= valid,
        "the generator's statements should be valid"
    );
}
