//! The copy of the work tree in which `.ci/run` builds.
#![allow(
    clippy::disallowed_methods,
    clippy::disallowed_types,
    reason = "the test runs a script"
)]

use std::process::Command;

const SCRIPT: &str = r#"
git init -q clone && cd clone
echo old | tee same changed deleted
echo ignored > .gitignore
git add . && git -c user.name=test -c user.email=test@example.com commit -qm first
echo old > uncommitted
"$0" ../copy

# Another clone, whose edits have the old size and look older than the last build.
cd .. && git clone -q clone second && cd second
echo new | tee changed added ignored ../copy/ignored ../copy/leftover
rm deleted
touch -t 200001010000 changed added ../copy/same
touch -t 200101010000 ../built
"$0" ../copy

diff -r -x .git -x ignored . ../copy
test ! -e ../copy/ignored
test ../copy/changed -nt ../built
test ../copy/same -ot ../built
git diff --cached --exit-code

# A directory that the script did not create is left alone.
if "$0" ../clone; then exit 1; fi
test -e ../clone/uncommitted
"#;

#[test]
fn mirror_matches_the_work_tree_and_rewrites_only_changed_files() {
    if Command::new("git").arg("--version").output().is_err() {
        return holdfast_fixtures::skip("the CI mirror: git is not installed");
    }
    let directory = tempfile::tempdir().unwrap();
    let output = Command::new("bash")
        .args([
            "-exc",
            SCRIPT,
            concat!(env!("CARGO_MANIFEST_DIR"), "/../.ci/mirror"),
        ])
        .env_clear()
        .env("PATH", std::env::var_os("PATH").unwrap())
        .current_dir(&directory)
        .output()
        .unwrap();
    assert!(
        output.status.success(),
        "{}",
        String::from_utf8_lossy(&output.stderr)
    );
}
