//! The proof that the rows of a batch are independent.

use crate::{
    cases,
    writer::{attribute, int, ints, list, model, node},
};
use holdfast_onnx::{Exact, prove_independent_rows};
use holdfast_tensor::{Data, Runtime, Tensor};
use rand::{RngExt, SeedableRng, seq::IndexedRandom};
use rand_chacha::ChaCha8Rng;

fn number(name: &str, value: i64) -> Vec<u8> {
    attribute(name, int(3, value))
}

#[test]
fn converted_and_public_models_are_proven_row_independent() {
    for case in cases::converted().into_iter().chain(cases::public()) {
        assert_eq!(prove_independent_rows(&case.file), Ok(()), "{}", case.name);
    }
}

#[test]
fn error_identifies_the_node_that_breaks_row_independence() {
    let last = node("Add x a > y", &[]);
    for (operator, parts) in [
        (
            "DynamicQuantizeLinear",
            vec![node("DynamicQuantizeLinear x > a s z", &[])],
        ),
        ("ReduceMax", vec![node("ReduceMax x > a", &[])]),
        ("Softmax", vec![node("Softmax x > a", &[number("axis", 0)])]),
        (
            "Cast",
            vec![
                node("Shape x > s", &[]),
                node("Cast s > a", &[number("to", 1)]),
            ],
        ),
        (
            "MatMul",
            vec![node("Transpose x > t", &[]), node("MatMul t x > a", &[])],
        ),
        ("Unknown", vec![node("Unknown x > a", &[])]),
    ] {
        let error = prove_independent_rows(&model(&[parts.concat(), last.clone()])).unwrap_err();
        assert!(error.contains(&format!("({operator})")), "{error}");
    }
}

/// Returns a node that reads some of the `known` values and computes `output`, after its constants.
fn random_node(known: &[String], output: &str, rng: &mut ChaCha8Rng) -> Vec<u8> {
    let a = known.last().unwrap();
    let b = known.choose(rng).unwrap();
    let axis = rng.random_range(-2..3);
    let c = format!("{output}c");
    let shapes: [&[i64]; 7] = [
        &[-1],
        &[-1, 1],
        &[-1, 2],
        &[2, -1],
        &[0, -1],
        &[1, -1, 2],
        &[0, 2, 1],
    ];
    let apply =
        |line: &str, attributes: &[Vec<u8>]| node(&format!("{line} > {output}"), attributes);
    let with = |constant: &[i64], line: &str, attributes: &[Vec<u8>]| {
        [list(&c, constant), apply(line, attributes)].concat()
    };
    let along = [number("axis", axis)];
    match rng.random_range(0..17) {
        0 | 1 => apply(&format!("Sub {a} {b}"), &[]),
        2 => apply(&format!("MatMul {a} {b}"), &[]),
        3 => apply(&format!("Transpose {a}"), &[]),
        4 => apply(&format!("Softmax {a}"), &along),
        5 => apply(&format!("Flatten {a}"), &along),
        6 => apply(&format!("Concat {a} {b}"), &along),
        7 | 8 => with(
            shapes.choose(rng).unwrap(),
            &format!("Reshape {a} {c}"),
            &[],
        ),
        9 => with(
            &[axis],
            &format!("ReduceSum {a} {c}"),
            &[number("keepdims", rng.random_range(0..2))],
        ),
        10 => with(&[axis], &format!("CumSum {a} {c}"), &[]),
        11 => with(&[axis], &format!("Unsqueeze {a} {c}"), &[]),
        12 => with(&[0], &format!("Gather {a} {c}"), &along),
        13 => apply(
            &format!("Slice {a}"),
            &[
                ints("starts", &[-1]),
                ints("ends", &[9]),
                ints("axes", &[axis]),
            ],
        ),
        14 => apply(
            &format!("Pad {a}"),
            &[ints("pads", &[1, -1]), ints("axes", &[axis])],
        ),
        form => {
            let operator = if form == 15 { "Reshape" } else { "Expand" };
            [
                node(&format!("Shape {b} > {c}"), &[]),
                apply(&format!("{operator} {a} {c}"), &[]),
            ]
            .concat()
        }
    }
}

#[test]
fn row_independent_graph_gives_identical_batched_and_per_row_results() {
    let mut rng = ChaCha8Rng::seed_from_u64(1);
    let mut proven = 0;
    for seed in 0..20_000 {
        let mut known = vec!["x".to_owned()];
        let mut parts = Vec::new();
        for left in (0..rng.random_range(1..6)).rev() {
            let output = if left == 0 {
                "y".to_owned()
            } else {
                format!("v{left}")
            };
            parts.push(random_node(&known, &output, &mut rng));
            known.push(output);
        }
        let file = model(&parts);
        let (Ok(()), Ok(model)) = (prove_independent_rows(&file), Exact.load(&file)) else {
            continue;
        };
        let rows = rng.random_range(2..5);
        let batch = Tensor::new(
            vec![rows, 2],
            Data::F32((0..2 * rows).map(|_| rng.random()).collect()),
        )
        .unwrap();
        let separate =
            (0..rows).map(|row| Some(model.run(&[batch.slice(row..row + 1)]).ok()?.remove(0)));
        if let (Some(separate), Ok(together)) = (
            separate.collect::<Option<Vec<_>>>(),
            model.run(std::slice::from_ref(&batch)),
        ) {
            assert!(
                together[0].is_identical(&Tensor::join(&separate).unwrap()),
                "graph {seed}"
            );
            proven += 1;
        }
    }
    assert!(proven > 1_000, "{proven}");
}
