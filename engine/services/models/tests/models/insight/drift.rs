use crate::insight::{floats, normal, spec, texts};
use holdfast_models::insight::{DriftReport, DriftVerdict, FeatureDrift, Rows, drift};
use holdfast_tensor::{Data, Signature, Tensor};
use rand::{RngExt, SeedableRng};
use rand_chacha::ChaCha8Rng;
use std::iter::repeat_n;

fn attempt(reference: Vec<Tensor>, observed: Vec<Tensor>) -> Result<DriftReport, String> {
    let named = reference.iter().enumerate();
    let inputs = named
        .map(|(at, tensor)| spec(&format!("x{at}"), tensor))
        .collect();
    let rows = |inputs| Rows {
        inputs,
        outputs: Vec::new(),
    };
    drift(
        &Signature {
            inputs,
            outputs: Vec::new(),
        },
        &[],
        &rows(reference),
        &rows(observed),
    )
}

fn feature(reference: Tensor, observed: Tensor) -> FeatureDrift {
    let report = attempt(vec![reference], vec![observed]).unwrap();
    // JSON turns NaN and infinity into null, which does not come back as the same number.
    let json = serde_json::to_value(&report).unwrap();
    assert_eq!(serde_json::from_value::<DriftReport>(json).unwrap(), report);
    report.inputs[0].clone()
}

fn counted(counts: &[usize]) -> Tensor {
    texts(
        counts
            .iter()
            .enumerate()
            .flat_map(|(category, count)| repeat_n(category, *count)),
    )
}

type Draw = fn(&mut ChaCha8Rng) -> f64;

fn draw(rows: usize, width: usize, random: &mut ChaCha8Rng, sample: Draw) -> Tensor {
    floats(width, (0..rows * width).map(|_| sample(random)))
}

/// Makes features of the kinds that mislead simple tests.
fn mixture(rows: usize, random: &mut ChaCha8Rng) -> Vec<Tensor> {
    let kinds: [Draw; 8] = [
        normal,
        |r| 1.0 / r.random::<f64>(),
        |r| (normal(r) - 1.0).max(0.0),
        |r| (normal(r) * 8.0).round(),
        |r| f64::from(r.random_range(0..5)),
        |r| f64::from(r.random_bool(0.03)),
        |r| [f64::NAN, f64::INFINITY, 0.5, r.random()][r.random_range(0..4)],
        |_| 0.25,
    ];
    let mut all = kinds.map(|kind| draw(rows, 1, random, kind)).to_vec();
    all.push(texts(
        (0..rows).map(|_| (1.0 / random.random::<f64>()) as u64),
    ));
    all.push(texts((0..rows).map(|_| random.random::<u32>())));
    all
}

#[test]
fn false_positive_rate_does_not_exceed_five_percent() {
    type Make = fn(usize, &mut ChaCha8Rng) -> Vec<Tensor>;
    let kinds: [(&str, Make); 4] = [
        ("mixed", mixture),
        ("one normal", |rows, r| vec![draw(rows, 1, r, normal)]),
        ("ten uniform", |rows, r| {
            vec![draw(rows, 10, r, |r| r.random())]
        }),
        ("ten codes", |rows, r| {
            vec![draw(rows, 10, r, |r| r.random_range(0..4).into())]
        }),
    ];
    let mut random = ChaCha8Rng::seed_from_u64(1);
    for (kind, make) in kinds {
        for (n, m) in [
            (20, 20),
            (50, 50),
            (100, 100),
            (1000, 20),
            (30, 500),
            (2000, 60),
            (400, 400),
        ] {
            let alarms = (0..300).filter(|_| {
                let report = attempt(make(n, &mut random), make(m, &mut random));
                report.unwrap().verdict == DriftVerdict::Drifted
            });
            let alarms = alarms.count();
            println!("{kind}, {n} against {m} rows: {alarms} of 300");
            assert!(alarms <= 15);
        }
    }
}

#[test]
fn drifted_feature_is_detected_among_stable_features() {
    let code: Draw = |r| r.random_range(0..4).into();
    let changes: [(&str, usize, Draw, Draw); 5] = [
        ("shift", 400, normal, |r| normal(r) + 0.5),
        (
            "unit",
            20,
            |r| 70.0 + 15.0 * normal(r),
            |r| 2.2 * (70.0 + 15.0 * normal(r)),
        ),
        ("category", 100, code, |r| {
            if r.random_bool(0.1) {
                9.0
            } else {
                r.random_range(0..4).into()
            }
        }),
        ("partly missing", 100, normal, |r| {
            if r.random_bool(0.1) {
                f64::NAN
            } else {
                normal(r)
            }
        }),
        ("missing", 20, normal, |_| f64::NAN),
    ];
    let mut random = ChaCha8Rng::seed_from_u64(2);
    for (change, rows, before, after) in changes {
        let found = (0..100).filter(|_| {
            let [reference, observed] = [(1000, before), (rows, after)].map(|(rows, kind)| {
                vec![
                    draw(rows, 1, &mut random, kind),
                    draw(rows, 9, &mut random, |r| r.random()),
                ]
            });
            attempt(reference, observed).unwrap().inputs[0].is_drifted
        });
        let found = found.count();
        println!("{change}, {rows} rows: {found} of 100");
        assert!(found >= 90);
    }
}

#[test]
fn tiny_changes_in_huge_samples_are_significant_but_no_drift() {
    let mut random = ChaCha8Rng::seed_from_u64(3);
    let reference = draw(100_000, 1, &mut random, normal);
    let shifted = feature(
        reference,
        draw(100_000, 1, &mut random, |r| normal(r) + 0.1),
    );
    assert!((shifted.psi - 0.0096).abs() < 0.003, "{shifted}");
    let new = feature(counted(&[50_000, 50_000]), counted(&[50_000, 49_000, 1000]));
    assert_eq!(
        (new.unseen, &new.unseen_examples[..]),
        (0.01, &["2".to_owned()][..])
    );
    for tiny in [shifted, new] {
        assert!(tiny.p_value < 1e-9 && !tiny.is_drifted, "{tiny}");
    }
}

#[test]
fn p_values_match_scipy() {
    // These come from `ks_2samp`. Beyond the exact range, ours may be a little larger.
    for (n, m, shift, expected, tolerance) in [
        (20, 20, 0.3125, 0.174_533_005_698_068_26, 1e-9),
        (30, 50, 0.25, 0.076_690_894_695_193_5, 1e-9),
        (200, 150, 0.125, 0.094_762_053_385_655_62, 1e-9),
        (100, 5000, 0.125, 0.051_133_493_905_736_17, 0.12),
        (3000, 4000, 0.03125, 0.063_065_907_525_765_49, 0.03),
        (
            100_000,
            100_000,
            0.007_812_5,
            0.004_394_672_934_914_279,
            0.01,
        ),
    ] {
        let reference = floats(1, (0..n).map(|at| f64::from(at) / f64::from(n)));
        let observed = floats(
            1,
            (0..m).map(|at| (f64::from(at) + 0.37) / f64::from(m) + shift),
        );
        let excess = feature(reference, observed).p_value / expected - 1.0;
        assert!((-1e-9..tolerance).contains(&excess), "{n}, {m}: {excess}");
    }
    // These come from `chi2_contingency`, and for two categories from `fisher_exact`.
    let tables: [(&[usize], &[usize], f64); 5] = [
        (&[50, 30, 20], &[35, 35, 30], 0.080_795_249_857_754_55),
        (
            &[500, 300, 150, 50],
            &[80, 70, 30, 20],
            0.007_582_804_297_189_231,
        ),
        (&[80, 20], &[60, 40], 0.003_191_816_825_928_763_4),
        (&[1000, 0], &[17, 3], 6.464_485_534_125_847e-6),
        (&[18, 2], &[11, 9], 0.030_950_305_143_853_538),
    ];
    for (reference, observed, expected) in tables {
        let found = feature(counted(reference), counted(observed)).p_value;
        assert!(
            (found / expected - 1.0).abs() < 1e-9,
            "{found} for {expected}"
        );
    }
}

#[test]
fn constants_drift_only_when_they_change() {
    let values = [
        0.0,
        0.5,
        0.7,
        1.0,
        f64::MAX,
        f64::INFINITY,
        f64::NEG_INFINITY,
        f64::NAN,
    ];
    for (i, before) in values.into_iter().enumerate() {
        for (j, after) in values.into_iter().enumerate() {
            let found = feature(floats(1, [before; 30]), floats(1, [after; 20]));
            assert_eq!(found.is_drifted, i != j, "{before} to {after}: {found}");
        }
    }
    assert!(!feature(floats(1, [0.0; 30]), floats(1, [-0.0; 30])).is_drifted);
}

#[test]
fn wide_rows_are_summarised() {
    let mut random = ChaCha8Rng::seed_from_u64(4);
    let reference = draw(50, 513, &mut random, normal);
    let observed = draw(50, 513, &mut random, |r| 1.1 * normal(r));
    let report = attempt(vec![reference], vec![observed]).unwrap();
    let found: Vec<_> = report
        .inputs
        .iter()
        .map(|feature| (&*feature.name, feature.is_drifted))
        .collect();
    assert_eq!(found, [("mean(x0)", false), ("deviation(x0)", true)]);
}

#[test]
fn features_are_named_by_tensor_column_label_or_position() {
    let one = floats(1, [0.0; 20]);
    let two = floats(2, [0.0; 40]);
    let mut signature = Signature {
        inputs: vec![spec("age", &one), spec("x", &two)],
        outputs: vec![spec("p", &two)],
    };
    signature.outputs[0].labels = vec!["no".to_owned(), "yes".to_owned()];
    let rows = Rows {
        inputs: vec![one, two.clone()],
        outputs: vec![two],
    };
    let columns = ["a", "b", "c"].map(str::to_owned);
    for (columns, expected) in [
        (&columns[..], "age b c p[no] p[yes]"),
        (&columns[..2], "age x[0] x[1] p[no] p[yes]"),
    ] {
        let report = drift(&signature, columns, &rows, &rows).unwrap();
        let names: Vec<_> = report
            .inputs
            .iter()
            .chain(&report.outputs)
            .map(|feature| &*feature.name)
            .collect();
        assert_eq!(names.join(" "), expected);
    }
}

#[test]
fn incompatible_tensors_are_skipped_or_rejected() {
    let good = || floats(1, [1.0; 20]);
    let scalar = Tensor::new(Vec::new(), Data::F64(vec![1.0])).unwrap();
    let hollow = Tensor::new(vec![20, 0], Data::F64(Vec::new())).unwrap();
    for odd in [
        scalar,
        hollow,
        floats(1, []),
        floats(1, [1.0; 19]),
        floats(2, [1.0; 40]),
        counted(&[20]),
    ] {
        for (before, after) in [(good(), odd.clone()), (odd, good())] {
            let report = attempt(vec![good(), before], vec![good(), after]).unwrap();
            assert_eq!((report.inputs.len(), report.left_out.len()), (1, 1));
        }
    }
    assert!(
        attempt(vec![good()], vec![good(), good()])
            .unwrap_err()
            .contains("have 2 inputs")
    );
    assert!(
        attempt(vec![good()], vec![counted(&[20])])
            .unwrap_err()
            .contains("`x0` has the type BYTES")
    );
    for too_few in [vec![], vec![floats(1, [])], vec![floats(1, [7.0; 19])]] {
        let report = attempt(vec![good()], too_few).unwrap();
        assert_eq!(report.verdict, DriftVerdict::TooFewRows);
        assert!(report.inputs.iter().all(|feature| !feature.is_drifted));
    }
}

#[test]
fn the_table_puts_drifted_features_first() {
    let of = |counts| vec![floats(1, [1.5; 100]), counted(counts)];
    let shown = attempt(of(&[50, 50]), of(&[40, 30, 30]))
        .unwrap()
        .to_string();
    println!("{shown}");
    let lines: Vec<_> = shown.lines().collect();
    assert_eq!(
        lines[0],
        "drifted: 100 observed rows against 100 in the reference"
    );
    assert!(lines[3].starts_with("x1 ") && lines[3].ends_with("30.0% (2)  drifted"));
    assert_eq!(lines[2].len(), lines[4].len());
}
