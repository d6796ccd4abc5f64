//! The choice of parts to merge.

use holdfast_fulltext::{StoreOptions, merge_runs};

#[test]
fn merging_bounds_part_count_and_write_amplification() {
    let options = StoreOptions::new("unused".into(), 0);
    for added in [
        &[1_000][..],
        &[1_000, 1_000, 400_000],
        &[90_000, 1_000, 7_000],
    ] {
        let mut sizes = Vec::new();
        let mut rewritten = 0;
        for size in added.iter().cycle().take(5_000) {
            sizes.push(*size);
            while let Some(run) = merge_runs(&sizes, &options).pop() {
                let merged: usize = sizes[run.clone()].iter().sum();
                assert!(merged <= options.part_bytes);
                sizes.splice(run, [merged]);
                rewritten += merged;
            }
            assert!(sizes.len() < 40, "{sizes:?}");
        }
        assert!(
            rewritten < 7 * sizes.iter().sum::<usize>(),
            "{rewritten} for {sizes:?}"
        );
    }
}
