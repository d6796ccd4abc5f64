//! Model serving. The cases that use the binary are in the Python scripts in `tests/`.

mod inputs;
mod insight;
mod queue;
mod triton_config;

use holdfast_fixtures::{Scripts, public};

const SCRIPTS: Scripts = Scripts {
    package: env!("CARGO_MANIFEST_DIR"),
    clients: "HOLDFAST_TRITON",
};

#[test]
fn triton_clients_get_reference_outputs_from_sample_models() {
    if let Some(data) = public("models") {
        SCRIPTS.run("clients.Given", &[], &[], Some(data));
    }
}

#[test]
fn tritons_clients_list_load_and_infer() {
    SCRIPTS.run("clients.Triton", &[], &[], None);
}

#[test]
fn node_reports_a_missing_runtime_for_a_model_version() {
    SCRIPTS.run("life.Runtimes", &["HOLDFAST_ONNXRUNTIME"], &[], None);
}

#[test]
fn versions_are_checked_routed_watched_and_persisted() {
    SCRIPTS.run("life.Life", &[], &["curl"], None);
}

const ORACLES: Scripts = Scripts {
    clients: "HOLDFAST_MODEL_ORACLES",
    ..SCRIPTS
};

#[test]
fn onnx_operator_conformance_cases_pass_or_are_rejected() {
    ORACLES.run("operator_suite", &[], &[], None);
}

#[test]
fn native_model_predictions_match_their_original_libraries() {
    ORACLES.run("native_files", &[], &[], None);
}

const OPENAI: Scripts = Scripts {
    clients: "HOLDFAST_OPENAI",
    ..SCRIPTS
};

#[test]
fn openais_client_gets_embeddings() {
    OPENAI.run("embeddings.Small", &[], &[], None);
}

#[test]
fn minilm_equals_onnx_runtime() {
    OPENAI.run("embeddings.MiniLM", &[], &[], None);
}
