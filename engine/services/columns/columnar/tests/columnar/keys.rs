//! The expiry of idempotency keys.

use holdfast_columnar::{Catalog, Key, KeyWindow, Transaction};
use holdfast_sql::time::DAY;

#[test]
fn idempotency_keys_expire_by_age_and_by_count() {
    let key = |number: u32| Key {
        name: number.to_string(),
        fingerprint: 0,
    };
    let is_replayed = |catalog: &mut Catalog, number, now| {
        let transaction = Transaction {
            key: Some(key(number)),
            ..Transaction::default()
        };
        KeyWindow::default().evict(catalog, now);
        let done = catalog.commit(&transaction, now, &|_| None);
        done.unwrap().is_replayed
    };
    let mut catalog = Catalog::default();
    assert!(!is_replayed(&mut catalog, 0, 0));
    assert!(is_replayed(&mut catalog, 0, DAY - 1));
    for number in 0..100_000 {
        assert!(!is_replayed(&mut catalog, number, DAY));
    }
    assert!(is_replayed(&mut catalog, 1, DAY), "the 99,999th newest");
    assert!(!is_replayed(&mut catalog, 0, DAY), "the 100,000th newest");
}
