//! Replaces the libc functions that madsim has already replaced.
//!
//! A second definition would not link, but an assignment in a linker script takes precedence over madsim's.
#![allow(clippy::disallowed_methods, reason = "a build script works with files")]

use std::{env, fs, io};

const SCRIPT: &str = "holdfast-overrides.ld";
/// Each is defined with the prefix `holdfast_` in `src/overrides`.
const FUNCTIONS: [&str; 4] = [
    "clock_gettime",
    "gethostname",
    "gettimeofday",
    "pthread_attr_init",
];

fn main() -> io::Result<()> {
    let directory = env::var("OUT_DIR").expect("cargo sets it");
    let assignments = FUNCTIONS.map(|name| format!("{name} = holdfast_{name};\n"));
    fs::write(format!("{directory}/{SCRIPT}"), assignments.concat())?;

    println!("cargo::rerun-if-changed=build.rs");
    println!("cargo::rustc-link-search=native={directory}");
    println!("cargo::rustc-link-lib=dylib:+verbatim={SCRIPT}");
    Ok(())
}
