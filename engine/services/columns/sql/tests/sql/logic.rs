//! Runs the sqllogictest files in `tests/logic`. PostgreSQL runs them too, which checks the expected results.
//!
//! The records are `statement ok`, `statement error TEXT`, `query TYPES` and `query error TEXT`, each optionally after
//! `skipif postgres`. The text of an error is checked only for our engine.

use crate::{Database, is_same_value, memory::Memory, postgres::Postgres};
use std::{fs, path::Path};

fn check_record(
    database: &mut dyn Database,
    is_postgres: bool,
    record: &str,
) -> Result<(), String> {
    let (head, rest) = record.split_once('\n').unwrap();
    let (sql, expected) = rest.split_once("\n----").unwrap_or((rest, ""));
    let rows = match (database.run(sql), head.split_once(" error ")) {
        (Err(error), Some((_, text))) if is_postgres || error.contains(text) => return Ok(()),
        (Err(error), _) => return Err(error),
        (Ok(_), Some(_)) => return Err("no error".into()),
        (Ok(rows), None) => rows,
    };

    let letter = |oid: &u32| match oid {
        20 | 21 | 23 => 'I',
        700 | 701 | 1700 => 'R',
        _ => 'T',
    };
    let types: String = rows.types.iter().map(letter).collect();
    let line = |row: &Vec<Option<String>>| {
        let values = row.iter().map(|value| value.as_deref().unwrap_or("NULL"));
        values.collect::<Vec<_>>().join(" ")
    };
    let found: Vec<String> = rows.values.iter().map(line).collect();
    let found = found.join("\n");
    let words = |text: &str| {
        text.trim()
            .replace('\n', " \n ")
            .split(' ')
            .map(str::to_owned)
            .collect::<Vec<_>>()
    };
    let left = words(&found);
    let other = words(expected);
    let is_same = left.len() == other.len()
        && left
            .iter()
            .zip(&other)
            .all(|(left, other)| is_same_value(left, other));
    if is_same && head.strip_prefix("query ").unwrap_or_default() == types {
        Ok(())
    } else {
        Err(format!("found types {types} and rows\n{found}"))
    }
}

fn check_files(database: &mut dyn Database, is_postgres: bool) {
    let mut failures = Vec::new();
    let mut count = 0;
    for file in fs::read_dir(Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/logic")).unwrap() {
        let path = file.unwrap().path();
        let text = fs::read_to_string(&path).unwrap();
        let lines: Vec<&str> = text.lines().filter(|line| !line.starts_with('#')).collect();
        database.run("SET TIME ZONE 'UTC'").unwrap();
        for record in lines.join("\n").split("\n\n").map(str::trim) {
            let record = match record.strip_prefix("skipif postgres\n") {
                Some(_) if is_postgres => continue,
                rest => rest.unwrap_or(record),
            };
            count += 1;
            if let Err(error) = check_record(database, is_postgres, record) {
                failures.push(format!("{}:\n{record}\n=> {error}", path.display()));
            }
        }
    }
    assert!(count > 50);
    assert!(failures.is_empty(), "{}", failures.join("\n\n"));
}

#[test]
fn the_logic_files_pass() {
    check_files(&mut Memory::default(), false);
}

#[test]
fn postgres_agrees_with_the_logic_files() {
    if let Some(mut postgres) = Postgres::start("sql-logic") {
        check_files(&mut postgres, true);
    }
}
