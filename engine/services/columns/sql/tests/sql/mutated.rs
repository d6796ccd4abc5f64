//! A statement with a changed word or letter gives a result or an error, and never a panic.

use crate::{Database, generate::Generator, memory::Memory};
use rand::{RngExt, SeedableRng, rngs::StdRng, seq::IndexedRandom};
use std::panic::{AssertUnwindSafe, catch_unwind};

const FILES: [&str; 4] = [
    include_str!("../logic/functions.slt"),
    include_str!("../logic/numbers.slt"),
    include_str!("../logic/times.slt"),
    include_str!("../logic/with.slt"),
];
const EXTREMES: [&str; 14] = [
    "null",
    "0",
    "''",
    "$1",
    "1e308",
    "'NaN'::float8",
    "random()",
    "9223372036854775807",
    "(-9223372036854775808)",
    "99999999999999999999999999999999999999",
    "0.00000000000000000000000000000000000001",
    "timestamptz '9999-12-31 23:59:59+00'",
    "timestamp '0001-01-01'",
    "interval '-80000 years'",
];

fn mutated(rng: &mut StdRng, sql: &str, other: &str) -> String {
    if rng.random_bool(0.3) {
        let mut letters: Vec<char> = sql.chars().collect();
        let at = rng.random_range(0..letters.len());
        letters[at] = *['ä', '0', '9', '-', ' ', '%', '"', '\\', ',', '.', '+']
            .choose(rng)
            .unwrap();
        return letters.into_iter().collect();
    }
    let separators = [' ', '(', ')', ','];
    let mut words: Vec<&str> = sql.split_inclusive(separators).collect();
    let others: Vec<&str> = other.split(separators).collect();
    let source = if rng.random_bool(0.7) {
        &EXTREMES[..]
    } else {
        &others
    };
    let at = rng.random_range(0..words.len());
    let separator = &words[at][words[at].trim_end_matches(separators).len()..];
    let word = format!("{}{separator}", source.choose(rng).unwrap());
    words[at] = &word;
    words.concat()
}

#[test]
fn no_statement_panics() {
    let seeds = std::env::var("HOLDFAST_SQL_SEEDS").unwrap_or("0..5".into());
    let (first, end) = seeds.split_once("..").unwrap();
    for seed in first.parse().unwrap()..end.parse().unwrap() {
        let mut rng = StdRng::seed_from_u64(seed);
        let mut generator = Generator::new(seed);
        let mut database = Memory::default();
        database.max_steps = Some(100);

        let records = FILES.iter().flat_map(|file| file.split("\n\n"));
        let statements = records.filter_map(|record| {
            let head = record.find("query ").or(record.find("statement "))?;
            record[head..].split_once('\n')?.1.split("\n----").next()
        });
        let mut statements: Vec<String> = statements.map(str::to_owned).collect();
        for sql in statements
            .iter()
            .filter(|sql| sql.contains(" staff ") && !sql.contains("SELECT"))
            .chain(&generator.setup())
        {
            database.run(sql).unwrap();
        }
        statements.retain(|sql| !sql.starts_with("CREATE") && !sql.starts_with("INSERT"));
        statements.extend((0..200).map(|_| generator.query()));
        statements.extend((0..30).map(|_| generator.change()));

        for _ in 0..2000 {
            let [statement, other] = [(); 2].map(|()| statements.choose(&mut rng).unwrap());
            let sql = mutated(&mut rng, statement, other);
            let result = catch_unwind(AssertUnwindSafe(|| database.run(&sql)));
            assert!(result.is_ok(), "seed {seed}: {sql}");
        }
    }
}
