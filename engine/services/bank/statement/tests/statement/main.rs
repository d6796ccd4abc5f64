//! The crate through its public interface.

mod archives;
mod formats;
mod tables;

use holdfast_money::Currency;
use holdfast_statement::{File, Options, read};
use proptest::{prelude::*, sample::Index, test_runner::RngSeed};

fn options(table: &[(&str, &str)]) -> Options {
    let take = |name| {
        Ok(table
            .iter()
            .find(|(own, _)| *own == name)
            .map(|(_, value)| value.to_string()))
    };
    let mut options = Options::new(Currency::EUR);
    options.table = holdfast_tabular::Options::parse(take, |message| message).expect("options");
    options
}

fn file(text: &str) -> File {
    read(text.as_bytes(), &options(&[]))
        .unwrap_or_else(|error| panic!("{text}: {error}"))
        .remove(0)
}

fn error(text: &str) -> String {
    read(text.as_bytes(), &options(&[]))
        .expect_err(text)
        .to_string()
}

/// Writes each statement as `account currency opening..closing: amounts`.
fn summary(file: &File) -> String {
    let statements = file.statements.iter().map(|statement| {
        let [opening, closing] = [statement.opening, statement.closing]
            .map(|balance| balance.map_or(String::new(), |balance| balance.amount.to_string()));
        let amounts: Vec<i64> = statement.lines.iter().map(|line| line.amount).collect();
        format!(
            "{} {} {opening}..{closing}: {amounts:?}",
            statement.account.as_deref().unwrap_or("?"),
            statement.currency
        )
    });
    statements.collect::<Vec<_>>().join(" | ")
}

proptest! {
    #![proptest_config(ProptestConfig { cases: 1_000, rng_seed: RngSeed::Fixed(1), failure_persistence: None, ..ProptestConfig::default() })]

    #[test]
    fn a_corrupt_file_is_rejected_or_adds_up(
        text in prop::sample::select(vec![formats::CAMT, formats::MT940, formats::BAI2, formats::OFX, tables::KBC]),
        edits in prop::collection::vec((any::<Index>(), 0..4_usize, "[0-9,/<>:;é\n-]{0,3}"), 1..4),
    ) {
        let mut bytes = text.as_bytes().to_vec();
        for (at, length, inserted) in edits {
            let start = at.index(bytes.len());
            bytes.splice(start..bytes.len().min(start + length), inserted.bytes());
        }
        for statement in read(&bytes, &options(&[])).unwrap_or_default().iter().flat_map(|file| &file.statements) {
            prop_assert!(statement.lines.iter().all(|line| line.amount != 0));
            if let (Some(opening), Some(closing)) = (statement.opening, statement.closing) {
                prop_assert_eq!(opening.amount + statement.lines.iter().map(|line| line.amount).sum::<i64>(), closing.amount);
            }
        }
    }
}
