//! Opening the library of ONNX Runtime.

use crate::installed;
use holdfast_runtimes::OnnxRuntime;
use holdfast_tensor::Runtime as _;
use std::path::Path;

fn wrong_paths_are_rejected() {
    let package = Path::new(env!("CARGO_MANIFEST_DIR"));
    for path in ["absent.so", "Cargo.toml", "src", "/dev/null"] {
        let error = OnnxRuntime::open(&package.join(path), 1).unwrap_err();
        assert!(error.contains(path), "{error}");
        assert!(error.contains("pip install onnxruntime"), "{error}");
    }
}

#[test]
fn onnx_runtime_library_opens_and_wrong_paths_are_rejected() {
    wrong_paths_are_rejected();
    let Some(path) = installed() else { return };
    assert_eq!(OnnxRuntime::open(&path, 2).unwrap().name(), "onnxruntime");
    assert_eq!(std::env::var("ORT_DISABLE_TELEMETRY").unwrap(), "1");
    wrong_paths_are_rejected();
    assert!(OnnxRuntime::open(&path, 1).is_ok());
}

#[test]
#[cfg(target_os = "linux")]
fn truncated_library_is_rejected() {
    let program = std::fs::read(std::env::current_exe().unwrap()).unwrap();
    let file = Path::new(env!("CARGO_TARGET_TMPDIR")).join("libonnxruntime.so");
    std::fs::write(&file, &program[..100_000]).unwrap();
    let error = OnnxRuntime::open(&file, 1).unwrap_err();
    assert!(error.contains("is truncated"), "{error}");
}
