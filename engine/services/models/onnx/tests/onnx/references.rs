//! Real models give what onnxruntime gives.

use crate::cases::{self, Case};
use holdfast_onnx::{Exact, describe};
use holdfast_tensor::Runtime;

/// Says how a model departs from its reference, or its signature from its results.
fn check(case: &Case) -> Result<(), Box<dyn std::error::Error>> {
    let model = Exact.load(&case.file)?;
    let signature = model.signature();
    let described = describe(&case.file)?.signature;
    let outputs = model.run(&signature.arrange(case.inputs.clone())?)?;
    assert_eq!(outputs.len(), case.outputs.len());
    for ((spec, ours), json) in signature.outputs.iter().zip(&outputs).zip(&case.outputs) {
        let theirs = cases::tensor(json, &spec.labels);
        if (ours.datatype(), ours.shape()) != (theirs.datatype(), theirs.shape()) {
            Err(format!("{spec} is {ours:?}, not {theirs:?}"))?;
        }
        if let Some(at) = ours.difference(&theirs, 1e-5) {
            let ours = ours.data().show(at);
            let theirs = theirs.data().show(at);
            Err(format!("{spec} has {ours} at {at}, not {theirs}"))?;
        }
        if spec.datatype != ours.datatype() || !spec.fits(ours.shape()) {
            Err(format!("{spec} has the shape {:?}", ours.shape()))?;
        }
    }
    if described != *signature {
        Err(format!(
            "described as {:?}, loaded as {:?}",
            described.outputs, signature.outputs
        ))?;
    }
    Ok(())
}

fn check_all(cases: &[Case]) {
    let failure = |case: &Case| Some(format!("{}: {}", case.name, check(case).err()?));
    let failures: Vec<String> = cases.iter().filter_map(failure).collect();
    assert!(failures.is_empty(), "{}", failures.join("\n"));
}

#[test]
fn public_models_match_reference_outputs() {
    check_all(&cases::public());
}

#[test]
fn converted_models_match_reference_outputs() {
    check_all(&cases::converted());
}

#[test]
#[ignore = "needs the directory that `make_models.py --all` writes, named by HOLDFAST_MODELS"]
fn further_models_give_their_references() {
    let directory = std::env::var("HOLDFAST_MODELS").unwrap();
    let known = [
        // onnxruntime answers 0 and 1 instead of the model's labels.
        "cat_odd_labels",
        // They need operators that we lack.
        "knn_cdist",
        "knn_imputer",
        // Large terms cancel, so the order of a sum shows.
        "process",
        // Only a run shows that the declared shape of the label is wrong.
        "one_vs_one",
    ];
    let mut cases = cases::read(directory.as_ref());
    cases.retain(|case| !known.iter().any(|name| case.name.starts_with(name)));
    check_all(&cases);
}
