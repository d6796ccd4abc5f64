//! Operator forms that rten gets wrong on its own. The standard's operator tests lack these.

use crate::files::{field, input, model, node, number, output};
use crate::runtimes;
use holdfast_runtimes::Rten;
use holdfast_tensor::{Data, DataType, Runtime, Tensor};

fn int(name: &str, value: u64) -> Vec<u8> {
    field(
        5,
        [field(1, name), number(3, value), number(20, 2)].concat(),
    )
}

fn text(name: &str, value: &str) -> Vec<u8> {
    field(5, [field(1, name), field(4, value), number(20, 3)].concat())
}

fn constant(name: &str, value: u64) -> Vec<u8> {
    field(5, [number(2, 7), field(8, name), number(7, value)].concat())
}

fn graph(datatype: DataType, rank: usize, parts: &[Vec<u8>]) -> Vec<u8> {
    model(&[
        parts.concat(),
        input("x", datatype, rank),
        output("y", datatype, rank),
    ])
}

#[test]
fn rewritten_operators_follow_the_onnx_specification() {
    let kernel = field(
        5,
        [field(1, "kernel_shape"), number(8, 2), number(20, 7)].concat(),
    );
    let lower = [kernel, text("auto_pad", "SAME_LOWER")].concat();
    let mask = [
        node("a", "Cast", &["x"], "b", &int("to", 9)),
        node("b", "Cast", &["b"], "y", &int("to", 1)),
    ];
    let softmax = [
        node("a", "Softmax", &["x"], "y", &[]),
        input("x", DataType::F32, 3),
        output("y", DataType::F32, 3),
    ];
    let opset_11 = [
        number(1, 8),
        field(7, softmax.concat()),
        field(8, number(2, 11)),
    ]
    .concat();
    for (file, x, y) in [
        (
            graph(DataType::F32, 3, &mask),
            [0.5, 2.0, 0.0, -0.1],
            [1.0, 1.0, 0.0, 1.0],
        ),
        (
            graph(
                DataType::F32,
                3,
                &[node("a", "MaxPool", &["x"], "y", &lower)],
            ),
            [1.0, 2.0, 4.0, 3.0],
            [1.0, 2.0, 4.0, 4.0],
        ),
        (opset_11, [3.0; 4], [0.25; 4]),
    ] {
        let [x, y] =
            [x, y].map(|all| [Tensor::new(vec![1, 2, 2], Data::F32(all.to_vec())).unwrap()]);
        for runtime in runtimes() {
            runtime.check(&file).unwrap();
            assert_eq!(
                runtime.load(&file).unwrap().run(&x).unwrap(),
                y,
                "{}",
                runtime.name()
            );
        }
    }
}

#[test]
fn an_integer_overflow_fails_the_run() {
    let parts = [
        constant("prime", 1_000_003),
        constant("buckets", 1_000),
        node("hash", "Mul", &["x", "prime"], "h", &[]),
        node("bucket", "Mod", &["h", "buckets"], "y", &[]),
    ];
    let model = Rten::new(1).load(&graph(DataType::I64, 1, &parts)).unwrap();
    let list = |value| [crate::list(Data::I64(vec![0, value]))];
    assert_eq!(model.run(&list(2_001)).unwrap(), list(3));
    let error = model.run(&list(123_456)).unwrap_err().0;
    assert!(error.contains("node `hash` (Mul) does not fit"), "{error}");
}

#[test]
fn rten_rejects_graphs_it_cannot_run_losslessly() {
    let add = |other| node("sum", "Add", &["x", other], "y", &[]);
    let recurrent = node("layer", "LSTM", &["x", "x", "x", "", "x"], "y", &[]);
    for (datatype, parts, message) in [
        (DataType::F64, vec![add("x")], "node `sum` (Add): FP64"),
        (
            DataType::I64,
            vec![constant("big", 1 << 40), add("big")],
            "more than 32 bits",
        ),
        (DataType::F32, vec![recurrent], "`sequence_lens`"),
    ] {
        let error = Rten::new(1).check(&graph(datatype, 3, &parts)).unwrap_err();
        assert!(error.to_string().contains(message), "{error}");
    }
}
