//! Sorting and selection on packed keys.

use holdfast_sql::{
    Array, Type, Value,
    order::{Key, Order},
};
use rand::{RngExt, SeedableRng, rngs::StdRng, seq::IndexedRandom};

fn random_key(rng: &mut StdRng, rows: usize) -> Key {
    let wide = Type::Decimal(38, 0);
    let types = [Type::Bool, Type::Int64, Type::Float64, Type::Bytes, wide];
    let ty = *types.choose(rng).expect("a type");
    let prefix = vec![b'x'; rng.random_range(0..20)];
    let value = |rng: &mut StdRng| match ty {
        _ if rng.random_ratio(1, 20) => Value::Null,
        Type::Bool => Value::Bool(rng.random()),
        Type::Int64 => (rng.random::<i64>() >> rng.random_range(0..64)).into(),
        Type::Float64 => {
            let near_one = 1.0 + f64::EPSILON * f64::from(rng.random::<u8>());
            let any = f64::from_bits(rng.random());
            let numbers = [0.0, -0.0, f64::NAN, f64::NEG_INFINITY, near_one, any];
            Value::Float(*numbers.choose(rng).expect("a number"))
        }
        Type::Bytes => {
            let suffix = (0..rng.random_range(0..24)).map(|_| rng.random_range(0..8u8) / 7 * 255);
            Value::Text(prefix.iter().copied().chain(suffix).collect())
        }
        _ => Value::Int(rng.random::<i128>() >> rng.random_range(3..128)),
    };
    let distinct = *[1, 3, 20, 500].choose(rng).expect("a count");
    let values: Vec<Value> = (0..distinct).map(|_| value(rng)).collect();
    Key {
        array: Array::of(ty, (0..rows).filter_map(|_| values.choose(rng))),
        descending: rng.random(),
        nulls_first: rng.random(),
    }
}

#[test]
fn selection_matches_a_stable_sort_by_comparison() {
    for seed in 0..400 {
        let rng = &mut StdRng::seed_from_u64(seed);
        let rows = rng.random_range(0..700);
        let order = Order((0..seed % 5).map(|_| random_key(rng, rows)).collect());
        let mut expected: Vec<u32> = (0..rows as u32).collect();
        let mut selected = expected.clone();
        expected.sort_by(|left, right| order.compare(*left, *right));
        assert_eq!(order.sort(rows), expected, "seed {seed}");

        let start = rng.random_range(0..=rows);
        let needed = start..rows.min(start + rng.random_range(0..4usize).pow(4));
        order.select(&mut selected, needed.clone());
        assert_eq!(selected[needed.clone()], expected[needed], "seed {seed}");
    }
}
