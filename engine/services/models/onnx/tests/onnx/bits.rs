//! The bits of a result depend on nothing but the model and the row, unless a bug is planted.

use crate::cases::{self, Case};
use holdfast_tensor::{Data, Tensor};

/// Runs a case's rows, repeated until they fill several blocks, in batches of one size.
fn run(case: &Case, bug: Option<&'static str>, batch: usize) -> Vec<Tensor> {
    let _bug = holdfast_planted::select(bug);
    let model = case.load();
    let repeat = |input: &Tensor| Tensor::join([input; 9]).unwrap().slice(0..141);
    let inputs: Vec<Tensor> = case.arranged(&*model).iter().map(repeat).collect();
    let run = |first: usize| {
        let part = |input: &Tensor| input.slice(first..input.rows().min(first + batch));
        (model.run(&inputs.iter().map(part).collect::<Vec<_>>())).unwrap()
    };
    let parts: Vec<Vec<Tensor>> = (0..inputs[0].rows()).step_by(batch).map(run).collect();
    let join = |at: usize| Tensor::join(parts.iter().map(|part| &part[at])).unwrap();
    (0..case.outputs.len()).map(join).collect()
}

fn raw(outputs: &[Tensor]) -> Vec<u8> {
    let mut raw = Vec::new();
    outputs
        .iter()
        .for_each(|output| output.data().write_raw(&mut raw));
    raw
}

/// Checks that all batches agree, and returns FNV-1a of all results.
fn hash(cases: &[Case]) -> u64 {
    let mut all = Vec::new();
    for case in cases {
        let single_threaded = raw(&run(case, None, 1));
        for batch in [2, 7, 32, 141] {
            assert!(
                raw(&run(case, None, batch)) == single_threaded,
                "{} by {batch}",
                case.name
            );
        }
        all.extend(single_threaded);
    }
    let mix = |hash: u64, byte: u8| (hash ^ u64::from(byte)).wrapping_mul(0x100_0000_01b3);
    all.into_iter().fold(0xcbf2_9ce4_8422_2325, mix)
}

#[test]
fn converted_model_outputs_match_the_golden_hash() {
    assert_eq!(hash(&cases::converted()), 0x7bb6_f428_0ab7_e8e6);
}

#[test]
fn public_model_outputs_match_the_golden_hash() {
    let cases = cases::public();
    if !cases.is_empty() {
        assert_eq!((cases.len(), hash(&cases)), (11, 0xe93f_b5ff_1ff2_d001));
    }
}

#[test]
fn nan_outputs_are_canonicalised() {
    let model = cases::named("network").load();
    let x = Data::F32(vec![
        f32::from_bits(0xffc0_1234),
        0.0,
        1.0,
        f32::INFINITY,
        2.0,
    ]);
    let outputs = model.run(&[Tensor::new(vec![1, 5], x).unwrap()]).unwrap();
    assert_eq!(raw(&outputs[..1]), [0, 0, 0xc0, 0x7f].repeat(3));
}

#[test]
#[cfg(debug_assertions)]
fn injected_bugs_change_the_outputs() {
    let forest = cases::named("forest_binary_double");
    let labels = &run(&forest, Some("binary-forest-labelled-zero"), 1)[0];
    assert_eq!(labels.data(), &Data::I64(vec![0; 141]));
    assert_ne!(labels, &run(&forest, None, 1)[0]);

    let modes = cases::named("every_mode");
    assert_ne!(run(&modes, Some("strict-split"), 1), run(&modes, None, 1));

    for case in ["network", "xgb_multi", "xgb_binary"].map(cases::named) {
        let planted = Some("sum-depends-on-batch");
        let right = run(&case, None, 1);
        assert_eq!(run(&case, planted, 1), right);
        let batched = run(&case, planted, 8);
        assert!(batched != right, "{}", case.name);
        assert_eq!(batched[1].difference(&right[1], 1e-4), None);
    }
}
