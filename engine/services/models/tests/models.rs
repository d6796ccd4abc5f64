//! Model serving, used through the binary. The Python scripts beside this file have the cases.

use holdfast_fixtures::{Scripts, public};

const SCRIPTS: Scripts = Scripts {
    package: env!("CARGO_MANIFEST_DIR"),
    clients: "HOLDFAST_TRITON",
};

#[test]
fn the_given_models_give_their_references_to_tritons_clients() {
    if let Some(data) = public("models") {
        SCRIPTS.run("clients.Given", &[], &[], Some(data));
    }
}

#[test]
fn tritons_clients_list_load_and_infer() {
    SCRIPTS.run("clients.Triton", &[], &[], None);
}

#[test]
fn a_node_without_a_versions_runtime_says_so() {
    SCRIPTS.run("life.Runtimes", &["HOLDFAST_ONNXRUNTIME"], &[], None);
}

#[test]
fn versions_are_checked_routed_watched_and_kept() {
    SCRIPTS.run("life.Life", &[], &["curl"], None);
}
