//! Other programs that read our PDFs.

use std::{fs, io::ErrorKind, process::Command};
use tempfile::TempDir;

/// A directory with a PDF named `in.pdf`.
pub struct Scratch(TempDir);

impl Scratch {
    pub fn with(pdf: &[u8]) -> Scratch {
        let directory = TempDir::new().expect("a folder");
        fs::write(directory.path().join("in.pdf"), pdf).expect("the PDF is written");
        Scratch(directory)
    }

    /// Runs a command in the directory and returns its output, or skips the test if the program is missing.
    pub fn run(&self, command: &str) -> Option<String> {
        if holdfast_fixtures::left_out() {
            return None;
        }
        let mut words = command.split(' ');
        let program = words.next().expect("a program");
        let output = match Command::new(program)
            .args(words)
            .current_dir(&self.0)
            .output()
        {
            Err(error) if error.kind() == ErrorKind::NotFound => {
                holdfast_fixtures::skip(&format!("tests of PDFs: {program} is not installed"));
                return None;
            }
            output => output.expect("the program starts"),
        };
        assert!(output.status.success(), "{command}: {output:?}");
        Some(String::from_utf8(output.stdout).expect("UTF-8"))
    }

    pub fn read(&self, name: &str) -> Vec<u8> {
        fs::read(self.0.path().join(name)).expect("the program wrote the file")
    }

    /// Returns the text of each page, with single spaces between its words.
    pub fn pages(&self) -> Option<Vec<String>> {
        let text = self.run("pdftotext -layout in.pdf -")?;
        let words = |page: &str| page.split_whitespace().collect::<Vec<_>>().join(" ");
        Some(text.split_terminator('\x0c').map(words).collect())
    }
}
