//! `cargo xtask dist`: packages the engine as a Debian package and a tarball, and the simulator as another tarball.
//!
//! The other contents are in `engine/deploy`: the systemd unit, a sample configuration, and the Debian metadata.

mod notices;

pub use notices::notices;

use crate::simulate::file::PROGRAMS;
use crate::{Output, Verdict, XtaskError, cargo, stdout_of, tools};
use std::path::{Path, PathBuf};
use std::process::Command;

/// The package name.
const NAME: &str = "holdfast";
/// The file with the licences of all linked crates.
const NOTICES: &str = "THIRD-PARTY-NOTICES";

/// Build the fully optimised engine and the simulator, and package them in target/dist
#[derive(Debug, clap::Args)]
#[command(
    after_help = "A .deb and a tarball contain the engine, its systemd unit, a sample configuration and third-party licence notices.
A second tarball contains the simulator for scenario files, with its manual and examples.
See engine/deploy/README.md for installation instructions.
The Debian package is skipped if dpkg-deb is not installed."
)]
pub struct Arguments {
    /// Print the file paths as JSON
    #[arg(long)]
    pub json: bool,
}

/// Runs the command.
pub fn run(root: &Path, arguments: &Arguments) -> Result<Verdict, XtaskError> {
    let output = Output::of(arguments.json);
    let notices = notices(root, "holdfast-node")?;
    let engine = cargo::build_standalone(
        root,
        "holdfast-node",
        "engine",
        &["--locked", "--profile=dist"],
        output,
    )?;
    let mut files = pack(
        root,
        &engine,
        &notices,
        &root.join("target/dist"),
        6,
        output,
    )?;
    files.push(simulator(root, output)?);
    match output {
        Output::Json => println!("{}", crate::json(&files)),
        Output::Text => files.iter().for_each(|file| println!("{}", file.display())),
    }
    Ok(Verdict::Passed)
}

/// Builds and packs the simulator.
fn simulator(root: &Path, output: Output) -> Result<PathBuf, XtaskError> {
    let mut programs = Vec::new();
    let mut all_notices = String::new();
    for (package, program) in ["holdfast-simulator", "holdfast-reports"]
        .into_iter()
        .zip(PROGRAMS)
    {
        all_notices += &format!("{program}\n\n{}\n", notices(root, package)?);
        programs.push(cargo::build_standalone(
            root,
            package,
            program,
            &["--locked", "--release"],
            output,
        )?);
    }
    pack_simulator(root, &programs, &all_notices, &root.join("target/dist"), 6)
}

/// Packs the simulator's `programs` into a tarball in `out`, at a compression `level` from 1 to 9, and returns its path.
pub fn pack_simulator(
    root: &Path,
    programs: &[PathBuf],
    notices: &str,
    out: &Path,
    level: u8,
) -> Result<PathBuf, XtaskError> {
    let work = tempfile::tempdir().map_err(XtaskError::io("create a temporary directory"))?;
    let name = archive_name(PROGRAMS[0]);
    let directory = work.path().join(&name);
    for (program, name) in programs.iter().zip(PROGRAMS) {
        install(program, &directory.join(name), 0o755)?;
    }

    let examples = std::fs::read_dir(root.join("scenarios/examples"));
    for example in examples.map_err(XtaskError::io("list the examples"))? {
        let example = example.map_err(XtaskError::io("list the examples"))?;
        install(
            &example.path(),
            &directory.join("examples").join(example.file_name()),
            0o644,
        )?;
    }
    install(
        &root.join("scenarios/README.md"),
        &directory.join("README.md"),
        0o644,
    )?;
    install(&root.join("LICENSE"), &directory.join("LICENSE"), 0o644)?;
    std::fs::write(directory.join(NOTICES), notices)
        .map_err(XtaskError::io("write the licence notices"))?;
    tarball(work.path(), &name, out, level)
}

fn archive_name(program: &str) -> String {
    format!(
        "{program}-{}-{}-linux",
        env!("CARGO_PKG_VERSION"),
        std::env::consts::ARCH
    )
}

/// Packs the directory `name` in `work` into a tarball in `out`.
fn tarball(work: &Path, name: &str, out: &Path, level: u8) -> Result<PathBuf, XtaskError> {
    std::fs::create_dir_all(out).map_err(XtaskError::io(format!("make {}", out.display())))?;
    let tarball = out.join(format!("{name}.tar.gz"));
    let mut tar = Command::new("tar");
    tar.args(["--owner=0", "--group=0", "--sort=name", "-C"]);
    tar.arg(work)
        .arg(format!("--use-compress-program=gzip -{level}"));
    stdout_of(tar.arg("-cf").arg(&tarball).arg(name))?;
    Ok(tarball)
}

/// Packs the program `engine` into files in `out`, at a compression `level` from 1 to 9, and returns their paths.
pub fn pack(
    root: &Path,
    engine: &Path,
    notices: &str,
    out: &Path,
    level: u8,
    output: Output,
) -> Result<Vec<PathBuf>, XtaskError> {
    let work = tempfile::tempdir().map_err(XtaskError::io("create a temporary directory"))?;
    let stripped = work.path().join("engine");
    stdout_of(Command::new("strip").arg("-o").arg(&stripped).arg(engine))?;

    let deploy = root.join("engine/deploy");
    let name = archive_name(NAME);
    let directory = work.path().join(&name);
    install(&stripped, &directory.join("engine"), 0o755)?;
    for file in [
        "holdfast.service",
        "node.toml",
        "README.md",
        "UPGRADE.md",
        "alerts.yml",
        "dashboard.json",
    ] {
        install(&deploy.join(file), &directory.join(file), 0o644)?;
    }
    install(&root.join("LICENSE"), &directory.join("LICENSE"), 0o644)?;
    let notices_file = work.path().join(NOTICES);
    std::fs::write(&notices_file, notices).map_err(XtaskError::io("write the licence notices"))?;
    install(&notices_file, &directory.join(NOTICES), 0o644)?;

    let mut files = vec![tarball(work.path(), &name, out, level)?];
    if tools::is_there("dpkg-deb") {
        files.push(debian(root, &stripped, work.path(), out, level)?);
    } else {
        output.note("skipping the Debian package: dpkg-deb is not installed");
    }
    Ok(files)
}

fn debian(
    root: &Path,
    engine: &Path,
    work: &Path,
    out: &Path,
    level: u8,
) -> Result<PathBuf, XtaskError> {
    let version = env!("CARGO_PKG_VERSION");
    let architecture = match std::env::consts::ARCH {
        "x86_64" => "amd64",
        "aarch64" => "arm64",
        other => other,
    };
    let deploy = root.join("engine/deploy");
    let tree = work.join("debian");
    install(engine, &tree.join("usr/bin/engine"), 0o755)?;
    for (file, destination) in [
        (
            "holdfast.service",
            "usr/lib/systemd/system/holdfast.service",
        ),
        ("node.toml", "etc/holdfast/node.toml"),
        ("README.md", "usr/share/doc/holdfast/README.md"),
        ("UPGRADE.md", "usr/share/doc/holdfast/UPGRADE.md"),
        ("alerts.yml", "usr/share/doc/holdfast/alerts.yml"),
        ("dashboard.json", "usr/share/doc/holdfast/dashboard.json"),
        ("../../LICENSE", "usr/share/doc/holdfast/copyright"),
        ("debian/conffiles", "DEBIAN/conffiles"),
    ] {
        install(&deploy.join(file), &tree.join(destination), 0o644)?;
    }
    install(
        &work.join(NOTICES),
        &tree.join("usr/share/doc/holdfast").join(NOTICES),
        0o644,
    )?;
    for script in ["postinst", "prerm", "postrm"] {
        let destination = tree.join("DEBIAN").join(script);
        install(&deploy.join("debian").join(script), &destination, 0o755)?;
    }
    let bytes = read(engine)?;
    let control = String::from_utf8_lossy(&read(&deploy.join("debian/control"))?)
        .replace("{version}", version)
        .replace("{architecture}", architecture)
        .replace("{kilobytes}", &bytes.len().div_ceil(1024).to_string())
        .replace("{glibc}", &glibc(&bytes));
    let destination = tree.join("DEBIAN/control");
    std::fs::write(&destination, control).map_err(XtaskError::io("write the control file"))?;

    let package = out.join(format!("{NAME}_{version}_{architecture}.deb"));
    let mut build = Command::new("dpkg-deb");
    build.args([
        "--root-owner-group",
        "-Zxz",
        &format!("-z{level}"),
        "--build",
    ]);
    stdout_of(build.arg(&tree).arg(&package))?;
    Ok(package)
}

/// Returns the minimum glibc version that a program needs: the highest version in its symbol table.
fn glibc(program: &[u8]) -> String {
    const PREFIX: &[u8] = b"GLIBC_2.";
    let versions = program
        .windows(PREFIX.len())
        .enumerate()
        .filter_map(|(at, name)| {
            let rest = (name == PREFIX).then(|| &program[at + PREFIX.len()..])?;
            let end = rest.iter().position(|b| !b.is_ascii_digit())?;
            std::str::from_utf8(&rest[..end]).ok()?.parse::<u32>().ok()
        });
    format!("2.{}", versions.max().unwrap_or(17))
}

fn install(from: &Path, to: &Path, mode: u32) -> Result<(), XtaskError> {
    use std::os::unix::fs::PermissionsExt;
    let operation = || format!("copy {} to {}", from.display(), to.display());
    let directory = to.parent().expect("the file has a parent directory");
    std::fs::create_dir_all(directory).map_err(XtaskError::io(operation()))?;
    std::fs::copy(from, to).map_err(XtaskError::io(operation()))?;
    let permissions = std::fs::Permissions::from_mode(mode);
    std::fs::set_permissions(to, permissions).map_err(XtaskError::io(operation()))
}

fn read(path: &Path) -> Result<Vec<u8>, XtaskError> {
    std::fs::read(path).map_err(XtaskError::io(format!("read {}", path.display())))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn required_glibc_is_the_highest_symbol_version() {
        assert_eq!(glibc(b"..GLIBC_2.2.5\0GLIBC_2.34\0GLIBC_2.9\0"), "2.34");
        assert_eq!(glibc(b"nothing"), "2.17");
    }
}
