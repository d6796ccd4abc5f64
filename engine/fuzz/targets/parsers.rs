//! Runs the target that `HOLDFAST_FUZZ_TARGET` names in libFuzzer.
#![no_main]
#![allow(unsafe_code, reason = "libFuzzer calls unmangled functions")]

use holdfast_fuzz::{TARGETS, Target};
use std::sync::LazyLock;

static TARGET: LazyLock<Target> = LazyLock::new(|| {
    let requested = std::env::var("HOLDFAST_FUZZ_TARGET").unwrap_or_default();
    let found = TARGETS.iter().find(|(name, _)| *name == requested);
    found.expect("HOLDFAST_FUZZ_TARGET must name a target").1
});

libfuzzer_sys::fuzz_target!(|input: &[u8]| {
    TARGET(input);
});
