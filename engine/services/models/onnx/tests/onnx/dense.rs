//! Matrix multiplication on each instruction set.

use fearless_simd::Level;
use holdfast_onnx::{Budget, Dense, Settings};
use rand::{RngExt, SeedableRng};

fn levels() -> Vec<Level> {
    let best = Level::new();
    let mut all = vec![best, Level::baseline()];
    #[cfg(target_arch = "x86_64")]
    {
        all.extend(best.as_avx2().map(Level::Avx2));
        all.extend(best.as_sse4_2().map(Level::Sse4_2));
    }
    all.reverse();
    all
}

#[test]
fn every_simd_level_and_tile_is_bit_identical_to_sequential_fma() {
    let mut rng = rand_chacha::ChaCha8Rng::seed_from_u64(1);
    let budget = Budget::new(1 << 20, 1 << 20);
    // The smallest scale makes the sums subnormal.
    for (rows, inputs, outputs, scale) in [
        (1, 7, 3, 1.0),
        (13, 33, 85, 1.0),
        (77, 5, 128, 1e-20),
        (9, 0, 17, 1.0),
    ] {
        let mut draw = |count: usize, scale: f32| -> Vec<f32> {
            let random_value = |_| rng.random_range(-1.0..1.0f32) * scale;
            (0..count).map(random_value).collect()
        };
        let x = draw(rows * inputs, scale);
        let w = draw(inputs * outputs, scale);
        let bias = draw(outputs, scale * scale);
        let expected = (0..rows * outputs).map(|at| {
            let x = &x[at / outputs * inputs..];
            let output = at % outputs;
            let add = |sum, input: usize| x[input].mul_add(w[input * outputs + output], sum);
            ((0..inputs).fold(0.0, add) + bias[output]).to_bits()
        });
        for level in levels() {
            let opset = 18;
            let settings = Settings { opset, level };
            let weight = |input: usize, output: usize| w[input * outputs + output];
            let mut dense = Dense::new((inputs, outputs), &weight, settings, &budget).unwrap();
            dense.set_bias(&bias);
            let y = dense.multiply(&x, rows, &budget).unwrap();
            assert!(
                y.iter().map(|y| y.to_bits()).eq(expected.clone()),
                "{level:?}"
            );
        }
    }
}
