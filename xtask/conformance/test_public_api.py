"""Tests public_api.py on two toy crates: `app` has a module for each case, and depends on `base`."""

import os
import re
import subprocess
import sys
import tempfile
import unittest
from pathlib import Path

MOVED = """
    #[derive(Clone, PartialEq)] pub struct S<T> { pub x: T }
    impl<T> S<T> { pub fn get(&self) -> Option<Self> { None } }
    pub enum E { A, B(S<u8>) }
    pub trait Tr { type A; fn f(&self) -> Self::A; }
    impl Tr for u8 { type A = E; fn f(&self) -> E { E::A } }
    pub type R<T = ()> = Result<T, E>;
"""
USER = "pub fn f(_: S<u8>, _: &dyn Tr<A = E>) -> R { Ok(()) }"
MACRO = "#[macro_export] macro_rules! m { () => {} }"
FROM = "pub struct P; pub struct E; impl From<E> for P { fn from(_: E) -> P { P } }"
GENERIC_FROM = "pub struct P; pub struct E; pub trait R {} impl<X: R> From<X> for P { fn from(_: X) -> P { P } }"
NEW_BASE = f"mod private {{ pub mod inner {{ {MOVED} }} }} pub use private::*; {MACRO}"

COMPATIBLE = [
    (MOVED + USER, "pub use base::inner::*;" + USER),
    (MOVED + USER, "pub use base::inner::{E, R, S, Tr};" + USER),
    (MOVED + USER, f"mod private {{ {MOVED} }} pub use private::*;" + USER),
    (f"pub mod m {{ {MOVED} }}", "pub use base::inner as m;"),
    (f"pub mod m {{ pub mod inner {{ {MOVED} }} }}", "pub use base as m;"),
    (MOVED + USER, (MOVED + USER).replace("S<", "New<") + "#[deprecated] pub type S<U> = New<U>;"),
    (MOVED + USER, (MOVED + USER).replace("S<", "New<") + "pub use New as S;"),
    ("pub enum E { A } pub use E::*;", "pub enum E { A } pub use E::A;"),
    ("pub mod m { pub fn f() {} }", "pub mod m { pub use super::*; } pub use m::*; pub fn f() {}"),
    ("pub fn f<'a, T: Clone + Send>(a: &'a T) {}", "pub const fn f<U>(b: &U) where U: Clone {}"),
    ("pub fn f(_: Result<(), u8>) {}", "pub type R<T = ()> = Result<T, u8>; pub fn f(_: R) {}"),
    ("pub struct S; impl S { pub fn f(_: S) {} }", "pub struct S; impl S { pub fn f(_: Self) {} }"),
    ("#[non_exhaustive] pub enum E { A }", "#[non_exhaustive] pub enum E { A, B }"),
    ("pub struct S(u8);", "pub struct S { pub a: u8, b: std::sync::Mutex<u8> }"),
    ("pub trait T {}", "pub trait T { fn f(&self) {} }"),
    (
        "pub trait T {} pub struct S; impl T for S {}",
        "pub trait T {} pub trait U {} impl<X: U> T for X {} pub struct S; impl U for S {}",
    ),
    ("mod m { pub struct S; } pub fn f(_: m::S) {}", "pub mod m { pub struct S; } pub fn f(_: m::S) {}"),
    (FROM, GENERIC_FROM + "impl R for E {}"),
    ("mod m { pub struct S; impl S { pub fn f() {} } }", ""),
]
INCOMPATIBLE = [
    ("pub mod m { pub fn f() {} }", "", "m: removed"),
    ("#[derive(Clone)] pub struct S;", "struct S;", "S: removed"),
    ("pub mod f {} pub fn f() {}", "pub mod f {}", "f: removed"),
    ("pub const C: u8 = 0;", "pub const C: u16 = 0;", "C: changed"),
    ("pub use crate::m;", "", "m: removed"),
    ("pub use std::fs::File;", "", "File: removed"),
    ("pub struct S { pub a: u8 }", "pub struct S {}", "S::a: removed"),
    ("pub struct S(pub u8);", "pub struct S(pub u16);", "S::0: changed"),
    ("pub struct S {}", "pub struct S { pub a: u8 }", "S: new field a"),
    ("pub struct S {}", "pub struct S { a: u8 }", "S: no longer exhaustive"),
    ("pub struct S;", "pub struct S {}", "S: lost unit constructor"),
    ("pub struct S; pub use S as Z;", "pub struct S; pub struct Z;", "Z: changed"),
    ("pub struct S; impl S { pub fn f() {} }", "pub struct N; pub type S = N;", "S::f: removed"),
    (MOVED.replace("x: T", "x: T, pub y: u8"), "pub use base::inner::*;", "S::y: removed"),
    ("#[derive(Clone)] pub struct S;", "pub struct S;", "Clone>: removed"),
    ("pub struct S(u8);", "pub struct S(std::sync::mpsc::Receiver<u8>);", "Sync>: removed"),
    ("pub struct S(u8);", "pub struct S(std::sync::MutexGuard<'static, u8>);", "Send>: removed"),
    ("pub enum E { A, B(u8) }", "pub enum E { A }", "E::B: removed"),
    ("pub enum E { A }", "pub enum E { A, B }", "E: new variant B"),
    ("pub enum E { A(u8) }", "pub enum E { A(u8, u8) }", "E::A: new field 1"),
    ("pub enum E { A }", "#[non_exhaustive] pub enum E { A }", "E: no longer exhaustive"),
    ("pub trait T { fn f(&self); }", "pub trait T {}", "T::f: removed"),
    ("pub trait T {}", "pub trait T { fn f(&self); }", "T: new required item f"),
    ("pub trait T { fn f() {} }", "pub trait T { fn f(); }", "T: new required item f"),
    ("pub trait T {}", "pub trait T: Send {}", "T: changed"),
    ("pub trait T {}", "pub trait T { fn f() {} }", "T: lost dyn compatibility"),
    ("pub trait T {} impl T for u8 {}", "pub trait T {}", "T>: removed"),
    ("mod m { pub struct S; } pub fn f(_: m::S) {}", "pub fn f(_: String) {}", "f: changed"),
    (FROM, GENERIC_FROM, "E>>: removed"),
    ("pub fn f(_: &u8) {}", "pub fn f(_: &mut u8) {}", "f: changed"),
    ("pub fn f(_: std::io::Error) {}", "pub fn f(_: std::fmt::Error) {}", "f: changed"),
    ("pub fn f<T>(_: T) {}", "pub fn f<T: Send>(_: T) {}", "f: now requires"),
    ("pub fn f() {}", "pub async fn f() {}", "f: changed"),
    ("pub const fn f() {}", "pub fn f() {}", "f: lost const"),
    ("pub type A = Vec<u8>;", "pub type A = Vec<u16>;", "A: changed"),
]


def document(directory: Path, base: str, root: str, cases: list[str]) -> Path:
    directory.mkdir()
    (directory / "base.rs").write_text(base)
    (directory / "app.rs").write_text(root + "".join(f"pub mod case{n} {{ {case} }}\n" for n, case in enumerate(cases)))
    rustdoc = "rustdoc -Zunstable-options --output-format json"
    for step in ("rustc --emit metadata base.rs", f"{rustdoc} base.rs", f"{rustdoc} app.rs --extern base -L ."):
        command = f"{step} --edition 2024 --crate-type lib --cap-lints allow".split()
        subprocess.run(command, cwd=directory, env=os.environ | {"RUSTC_BOOTSTRAP": "1"}, check=True)
    return directory / "doc"


class PublicApiTest(unittest.TestCase):
    def setUp(self) -> None:
        temporary = tempfile.TemporaryDirectory()
        self.addCleanup(temporary.cleanup)
        self.directory = Path(temporary.name)

    def check(self, old: Path, new: Path, code: int) -> str:
        command = [sys.executable, "-B", str(Path(__file__).with_name("public_api.py")), str(old), str(new)]
        result = subprocess.run(command, stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True)
        self.assertEqual(result.returncode, code, result.stdout)
        return result.stdout

    def test_compatible_changes_pass(self) -> None:
        old = document(self.directory / "old", "", MACRO, [case[0] for case in COMPATIBLE])
        new = document(self.directory / "new", NEW_BASE, "pub use base::m;", [case[1] for case in COMPATIBLE])
        self.assertRegex(self.check(old, new, 0), r"\d{3} items of 2 crates")
        (new / "app.json").unlink()
        self.assertEqual(self.check(old, new, 1).splitlines()[:-1], ["app: removed"])

    def test_each_incompatible_change_is_reported_once(self) -> None:
        old = document(self.directory / "old", "", MACRO, [case[0] for case in INCOMPATIBLE])
        new = document(self.directory / "new", NEW_BASE, MACRO, [case[1] for case in INCOMPATIBLE])
        output = self.check(old, new, 1)
        for n, (before, after, expected) in enumerate(INCOMPATIBLE):
            with self.subTest(old=before, new=after):
                findings = re.findall(rf"^(?! ).*::case{n}::.*", output, re.MULTILINE)
                self.assertEqual(len(findings), 1, findings)
                self.assertIn(expected, findings[0])

    def test_unusable_input_is_rejected(self) -> None:
        self.assertIn("no rustdoc JSON", self.check(self.directory, self.directory, 2))
        for content, error in (('{"format_version": 1}', "format version 1"), ("{", "JSONDecodeError")):
            (self.directory / "app.json").write_text(content)
            self.assertIn(error, self.check(self.directory, self.directory, 2))


if __name__ == "__main__":
    unittest.main()
