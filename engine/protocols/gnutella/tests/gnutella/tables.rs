//! Routing tables and their patches.

use crate::bytes::seeded;
use holdfast_gnutella::{
    hash,
    qrp::{self, Receiver, Table, TableError, Width},
};
use proptest::{collection::vec, prelude::*};

#[test]
fn qrp_patches_match_the_specification_example() {
    let mut receiver = Receiver::default();
    let mut slots_after = |payload: &[u8]| {
        receiver.take(payload).expect("it is right");
        receiver.table().map(|table| Vec::from_iter(table.slots()))
    };
    assert_eq!(slots_after(&[0, 8, 0, 0, 0, 7]), None);
    assert_eq!(
        slots_after(&[1, 1, 1, 0, 4, 0, 0xa0, 0, 0]),
        Some(vec![hash("test") >> 29])
    );
    assert_eq!(
        slots_after(&[1, 1, 1, 0, 4, 0, 0, 0, 0x0a]),
        Some(vec![2, hash("qrp") >> 29])
    );
    assert_eq!(
        slots_after(&[1, 1, 2, 0, 8, 0, 0, 6, 0]),
        Some(vec![2, 7]),
        "half a patch"
    );
    assert_eq!(
        slots_after(&[1, 2, 2, 0, 8, 0, 0, 0, 1]),
        Some(vec![7]),
        "a step of 1 stays below infinity"
    );
}

#[test]
fn invalid_table_updates_return_specific_errors() {
    const RESET: &[u8] = &[0, 8, 0, 0, 0, 2];
    let bomb = qrp::patch(None, &Table::new(16, []), Width::Flips).remove(0);
    let cases: [(&[&[u8]], TableError); 8] = [
        (&[&[1, 1, 1, 0, 4, 0, 0, 0, 0]], TableError::NoReset),
        (&[&[0, 9, 0, 0, 0, 2]], TableError::Size(9)),
        (&[&[0, 0, 0, 0, 128, 2]], TableError::Size(1 << 31)),
        (&[&[0, 8, 0, 0, 0, 0]], TableError::Infinity),
        (&[RESET, &[1, 2, 2, 0, 4, 0, 0]], TableError::Sequence),
        (&[RESET, &[1, 1, 1, 0, 3, 0, 0, 0]], TableError::Encoding),
        (&[RESET, &[1, 1, 1, 0, 4, 0, 0, 0]], TableError::Coverage),
        (&[&[0, 0, 16, 0, 0, 2], &bomb], TableError::Coverage),
    ];
    for (payloads, error) in cases {
        let mut receiver = Receiver::default();
        assert_eq!(
            payloads
                .iter()
                .find_map(|payload| receiver.take(payload).err()),
            Some(error)
        );
    }
}

proptest! {
    #![proptest_config(seeded(48))]

    #[test]
    fn patches_reproduce_any_table_change(bits in 3..=18_u8, versions in vec((vec(any::<u32>(), 0..6_000), any::<bool>()), 1..4)) {
        let mut receiver = Receiver::default();
        let mut old = None;
        receiver.take(&qrp::reset(bits))?;
        for (hashes, flips) in versions {
            let new = Table::new(bits, hashes.iter().copied());
            for part in qrp::patch(old.as_ref(), &new, if flips { Width::Flips } else { Width::Nibbles }) {
                receiver.take(&part)?;
            }
            prop_assert_eq!(receiver.table(), Some(&new));
            old = Some(new);
        }
    }

    #[test]
    fn table_contains_exactly_the_inserted_slots(bits in 3..=18_u8, hashes in vec(any::<u32>(), 0..2_000), bunched in 0..20_u32) {
        let slots: std::collections::BTreeSet<u32> = hashes.iter().map(|hash| hash >> bunched >> (32 - bits)).collect();
        let table = Table::new(bits, hashes.iter().map(|hash| hash >> bunched));
        prop_assert!(table.slots().eq(slots.iter().copied()));
        prop_assert!((0..1_u32 << bits).all(|slot| table.has(slot << (32 - bits)) == slots.contains(&slot)));
    }

    #[test]
    fn merged_table_contains_every_input_hash(own in 3..=18_u8, others in vec((3..=18_u8, vec(any::<u32>(), 0..500)), 0..4)) {
        let tables: Vec<Table> = others.iter().map(|(bits, hashes)| Table::new(*bits, hashes.iter().copied())).collect();
        let merged = Table::new(own, [1]).with(&tables);
        prop_assert!(merged.has(1) && others.iter().flat_map(|(_, hashes)| hashes).all(|hash| merged.has(*hash)));
    }
}
