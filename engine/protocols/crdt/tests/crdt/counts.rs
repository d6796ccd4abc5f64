//! The position index.

use holdfast_crdt::Counts;
use rand_chacha::{
    ChaCha8Rng,
    rand_core::{Rng, SeedableRng},
};

#[test]
fn counts_match_a_plain_list_model() {
    for seed in 0..20 {
        let mut rng = ChaCha8Rng::seed_from_u64(seed);
        let mut draw = |below: usize| rng.next_u64() as usize % below;
        let mut plain: Vec<(u32, u32)> =
            (0..draw(200) as u32).map(|item| (item, item % 3)).collect();
        let mut leaves = vec![u32::MAX; 4_000];
        let mut counts = Counts::new(plain.iter().copied(), |item, leaf| {
            leaves[item as usize] = leaf
        });
        for item in plain.len() as u32..3_000 {
            let index = if draw(2) == 0 {
                plain.len()
            } else {
                draw(plain.len() + 1)
            };
            let after = index.checked_sub(1).map(|before| plain[before].0);
            let after = after.map(|other| (leaves[other as usize], other));
            let count = draw(4) as u32;
            counts.insert(after, item, count, &mut |item, leaf| {
                leaves[item as usize] = leaf
            });
            plain.insert(index, (item, count));
            let changed = draw(plain.len());
            let other = plain[changed].0;
            let count = draw(5) as u32;
            counts.change(leaves[other as usize], other, count);
            plain[changed].1 = count;
            if count == 0 && draw(2) == 0 {
                counts.remove(leaves[other as usize], other);
                plain.remove(changed);
            }
        }
        let mut before = 0;
        for (index, (item, count)) in plain.iter().enumerate() {
            let leaf = leaves[*item as usize];
            assert_eq!(counts.position(leaf, *item), before);
            for within in 0..*count {
                assert_eq!(counts.find(before + within), Some((*item, within)));
            }
            if let Some((last, _)) = index.checked_sub(1).map(|index| plain[index]) {
                assert!(counts.is_before((leaves[last as usize], last), (leaf, *item)));
            }
            before += count;
        }
        assert_eq!(counts.find(before), None);
    }
}
