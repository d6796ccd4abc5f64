//! Declares the programs in `shared/data/released` as modules, unchanged. Without that directory the tests report a skip.
#![allow(clippy::disallowed_methods, reason = "a build script works with files")]

use std::{env, fs, io, path::Path};

fn main() -> io::Result<()> {
    let out = env::var("OUT_DIR").expect("cargo sets it");
    for (version, entry_point) in [(1, ""), (16, "pub fn run() { main() }")] {
        let program = format!("../../../shared/data/released/{version}/program.rs");
        println!("cargo::rerun-if-changed={program}");
        let source = match fs::read_to_string(&program) {
            Err(error) if error.kind() == io::ErrorKind::NotFound => {
                // Cargo would miss a program that appears with an old modification time. A missing path always reruns.
                println!("cargo::rerun-if-changed={out}/missing");
                format!("fn main() {{ panic!(\"{program} not found\") }}")
            }
            source => source?,
        };

        // Later lints and deprecations do not break a program.
        let module = format!(
            "#[allow(warnings, clippy::all)]\nmod version_{version} {{\n{source}\n{entry_point}\n}}\n"
        );
        fs::write(
            Path::new(&out).join(format!("version_{version}.rs")),
            module,
        )?;
    }
    Ok(())
}
