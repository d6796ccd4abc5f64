//! The table of scalar functions.

use std::collections::BTreeSet;

#[test]
fn function_names_are_unique() {
    let mut seen = BTreeSet::new();
    let names = holdfast_sql::function_names();
    let duplicates: Vec<_> = names.filter(|name| !seen.insert(*name)).collect();
    assert!(duplicates.is_empty(), "{duplicates:?}");
}
