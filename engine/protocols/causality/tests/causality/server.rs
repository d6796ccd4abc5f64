//! Replicas that accept writes independently.

use holdfast_causality::{Clock, Server};
use rand_chacha::{ChaCha8Rng, rand_core::SeedableRng};

type Replica = Server<&'static str, u8>;

fn replicas<const N: usize>() -> [Replica; N] {
    let mut rng = ChaCha8Rng::seed_from_u64(1);
    [(); N].map(|()| Server::new(&mut rng))
}

fn values(server: &Replica, key: &'static str) -> Vec<u8> {
    let mut values = Vec::from_iter(server.get(&key).0.into_iter().copied());
    values.sort_unstable();
    values
}

#[test]
fn a_write_replaces_exactly_the_values_that_were_read() {
    let [mut east, mut west] = replicas();
    east.put("cart", &Clock::default(), 1);
    let (_, context) = east.get(&"cart");
    east.put("cart", &Clock::default(), 2);

    // This replica gets the replacement before the value that it replaces.
    west.put("cart", &context, 3);
    west.put("list", &Clock::default(), 4);
    west.copy(&east);
    east.copy(&west);

    for server in [&east, &west] {
        assert_eq!(values(server, "cart"), [2, 3]);
        assert_eq!(values(server, "list"), [4]);
    }
}

#[test]
fn a_tombstone_stays_until_every_replica_has_the_delete() {
    let [mut east, mut west] = replicas();
    east.put("cart", &Clock::default(), 1);
    west.copy(&east);
    let (_, context) = east.get(&"cart");
    east.delete(&"cart", &context);

    east.settle(&[east.reflects().clone(), west.reflects().clone()]);
    assert_eq!(east.len(), 1);
    east.copy(&west);
    assert_eq!(values(&east, "cart"), [0; 0]);

    west.copy(&east);
    east.settle(&[east.reflects().clone(), west.reflects().clone()]);
    assert!(east.is_empty());

    // An old context does not cover the value of a re-created key.
    east.put("cart", &Clock::default(), 2);
    west.put("cart", &context, 3);
    west.copy(&east);
    assert_eq!(values(&west, "cart"), [2, 3]);
}

#[test]
fn a_replica_that_has_lost_writes_does_not_reuse_their_dots() {
    let [mut east, mut west] = replicas();
    let mut restarted = east.clone();
    let lost = east.put("cart", &Clock::default(), 1);
    west.copy(&east);

    restarted.rename(&mut ChaCha8Rng::seed_from_u64(2));
    assert_ne!(restarted.put("cart", &Clock::default(), 2), lost);
    west.copy(&restarted);
    assert_eq!(values(&west, "cart"), [1, 2]);
}
