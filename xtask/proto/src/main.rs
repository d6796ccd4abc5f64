//! Generates `NAME.rs` and `NAME.binpb` beside the engine's `.proto` files: `cargo run --manifest-path xtask/proto/Cargo.toml`.
//!
//! The output is checked in, so that building the engine needs neither protoc nor this crate. With `--check`, as `cargo xtask lint`
//! runs it, it fails if a generated file is outdated.
#![allow(
    clippy::disallowed_methods,
    reason = "a build tool reads and writes files"
)]

use prost::Message;
use prost_build::Module;
use protox::prost_reflect::prost_types::FileDescriptorProto;
use std::{
    error::Error,
    fs,
    path::{Path, PathBuf},
};

type Result<T> = std::result::Result<T, Box<dyn Error>>;

/// Each directory of `.proto` files, and the package that declares its messages.
const SOURCES: [(&str, &str); 3] = [
    ("engine/services/crawl/proto", "urlfrontier"),
    ("engine/services/flags/proto", "flagd"),
    ("engine/services/models/inference/proto", "inference"),
];

fn main() -> Result<()> {
    let is_check = std::env::args().any(|argument| argument == "--check");
    for (path, contents) in outputs()? {
        if !is_check {
            fs::write(path, contents)?;
        } else if fs::read(&path)? != contents {
            return Err(format!("{} is outdated: run xtask/proto", path.display()).into());
        }
    }
    Ok(())
}

/// Returns the path and contents of every generated file.
fn outputs() -> Result<Vec<(PathBuf, Vec<u8>)>> {
    let root = Path::new(env!("CARGO_MANIFEST_DIR")).join("../..");
    let mut outputs = Vec::new();
    for (directory, package) in SOURCES {
        let directory = root.join(directory);
        let (code, descriptors) = generate(&directory, package)?;
        outputs.push((directory.join(format!("{package}.rs")), code.into_bytes()));
        outputs.push((directory.join(format!("{package}.binpb")), descriptors));
    }
    Ok(outputs)
}

/// Returns the Rust code of a package, and the encoded descriptors of all files in `directory`.
fn generate(directory: &Path, package: &str) -> Result<(String, Vec<u8>)> {
    let mut sources = Vec::new();
    for entry in fs::read_dir(directory)? {
        let path = PathBuf::from(entry?.file_name());
        if path
            .extension()
            .is_some_and(|extension| extension == "proto")
        {
            sources.push(path);
        }
    }
    sources.sort();
    let mut descriptors = protox::compile(sources, [directory])?;

    let module = |file: &FileDescriptorProto| Module::from_protobuf_package_name(file.package());
    let files = descriptors.file.iter();
    let files = files.map(|file| (module(file), file.clone())).collect();
    let modules = prost_build::Config::new()
        .btree_map(["."])
        .generate(files)?;
    // Clippy rejects variants with a common suffix, so `BoolParam` becomes `Bool`.
    let code = modules[&Module::from_protobuf_package_name(package)].replace("Param(", "(");

    for file in &mut descriptors.file {
        file.source_code_info = None;
    }
    Ok((code, descriptors.encode_to_vec()))
}
