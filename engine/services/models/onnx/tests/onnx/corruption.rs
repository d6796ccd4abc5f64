//! Corrupt files and odd tensors are rejected or run, and never cause a panic.

use crate::cases::{self, Case};
use holdfast_onnx::{Exact, describe, prove_independent_rows};
use holdfast_tensor::{Data, Runtime, Tensor};
use rand::{RngExt, SeedableRng, seq::IndexedRandom};
use rand_chacha::ChaCha8Rng;

fn corrupt(file: &[u8], rng: &mut ChaCha8Rng) -> Vec<u8> {
    let mut file = file.to_vec();
    for _ in 0..rng.random_range(1..=3) {
        let at = rng.random_range(0..file.len());
        match rng.random_range(0..4) {
            0 => file[at] = rng.random(),
            1 => file[at] = rng.random_range(0..12),
            2 => file[at] ^= 1 << rng.random_range(0..8),
            _ => {
                let extreme = [0, -1, i64::MAX, i64::MIN, 1 << 27].choose(rng).unwrap();
                (file[at..].iter_mut().zip(extreme.to_le_bytes()))
                    .for_each(|(to, byte)| *to = byte);
            }
        }
    }
    file
}

/// Returns zeros of the same type in a small shape, or extreme integers in the same shape.
fn odd(like: &Tensor, rng: &mut ChaCha8Rng) -> Tensor {
    if let (Data::I64(all), true) = (like.data(), rng.random()) {
        let extremes = [0, 1, 2, -1, -2, 1 << 27, i64::MAX, i64::MIN];
        let all = all.iter().map(|_| *extremes.choose(rng).unwrap());
        return Tensor::new(like.shape().to_vec(), Data::I64(all.collect())).unwrap();
    }
    let rank = rng.random_range(0..4);
    let shape: Vec<usize> = (0..rank).map(|_| rng.random_range(0..6)).collect();
    let data = Data::zeros(like.datatype(), shape.iter().product());
    Tensor::new(shape, data).unwrap()
}

/// Returns how many corrupt copies of each model ran to the end.
fn mutate_and_run(cases: &[Case], rounds: usize) -> usize {
    let mut rng = ChaCha8Rng::seed_from_u64(1);
    let mut ran = 0;
    for case in cases {
        for _ in 0..rounds {
            let file = corrupt(&case.file, &mut rng);
            let described = describe(&file);
            let _ = prove_independent_rows(&file);
            let Ok(model) = Exact.load(&file) else {
                continue;
            };
            assert_eq!(
                described.unwrap().signature.inputs,
                model.signature().inputs
            );
            let mut inputs: Vec<Tensor> = case.inputs.iter().map(|input| input.1.clone()).collect();
            ran += usize::from(model.run(&inputs).is_ok());
            for input in &mut inputs {
                if rng.random() {
                    *input = odd(input, &mut rng);
                }
            }
            let _ = model.run(&inputs);
        }
    }
    ran
}

#[test]
fn corrupt_models_cause_no_panic() {
    assert!(mutate_and_run(&cases::converted(), 300) > 500);
}

#[test]
#[ignore = "needs the directory that `make_models.py --all` writes, named by HOLDFAST_MODELS"]
fn further_corrupt_models_cause_no_panic() {
    let directory = std::env::var("HOLDFAST_MODELS").unwrap();
    assert!(mutate_and_run(&cases::read(directory.as_ref()), 200) > 0);
}
