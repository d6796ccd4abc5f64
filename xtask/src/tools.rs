//! Programs that tests need beside cargo's crates: found, installed where that is possible, or missed aloud.

use crate::{Output, XtaskError};
use rustix::process::geteuid;
use std::process::{Command, Stdio};

/// A program that some tests start.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Tool {
    /// Its name in the search path, or the whole path of one of its files.
    pub program: &'static str,
    /// The Debian package that has it.
    pub package: &'static str,
    /// Which tests need it.
    pub needed_for: &'static str,
}

/// Every such program.
pub const TOOLS: [Tool; 12] = [
    Tool {
        program: "ip",
        package: "iproute2",
        needed_for: "real nodes in network namespaces",
    },
    Tool {
        program: "curl",
        package: "curl",
        needed_for: "the engine's HTTP, asked by a client that we did not write",
    },
    Tool {
        program: "chromium",
        package: "chromium",
        needed_for: "the console, used in a browser",
    },
    Tool {
        program: "hledger",
        package: "hledger",
        needed_for: "exports of the ledger, checked by hledger",
    },
    Tool {
        program: "qpdf",
        package: "qpdf",
        needed_for: "the structure of invoices in PDF",
    },
    Tool {
        program: "pdfdetach",
        package: "poppler-utils",
        needed_for: "the text and the attachment of invoices in PDF",
    },
    Tool {
        program: "zbarimg",
        package: "zbar-tools",
        needed_for: "the QR code of invoices in PDF",
    },
    Tool {
        program: "javac",
        package: "default-jdk-headless",
        needed_for: "running Lucene",
    },
    Tool {
        program: "/usr/share/maven-repo/org/apache/lucene/lucene-core/8.x/lucene-core-8.x.jar",
        package: "liblucene8-java",
        needed_for: "queries and scores, compared with Lucene's",
    },
    Tool {
        program: "psql",
        package: "postgresql-client",
        needed_for: "the column store, used by PostgreSQL's own client",
    },
    Tool {
        program: "/usr/share/java/postgresql.jar",
        package: "libpostgresql-jdbc-java",
        needed_for: "the column store, used through JDBC",
    },
    Tool {
        program: "/usr/bin/etcdctl",
        package: "etcd-client",
        needed_for: "the key-value store, used by etcdctl 3.4",
    },
];

/// The text that the benchmark of search indexes.
pub const WORDNET: Tool = Tool {
    program: "/usr/share/wordnet/data.noun",
    package: "wordnet-base",
    needed_for: "the benchmark of search",
};

/// Installs the missing `tools` if this is root on a system with apt. Returns those that are still missing.
pub fn provide(tools: &[Tool], output: Output) -> Result<Vec<Tool>, XtaskError> {
    if geteuid().is_root() {
        install(tools, output)
    } else {
        Ok(missing(tools))
    }
}

/// Works like [`provide`], and uses passwordless sudo for other users than root.
pub(crate) fn install(tools: &[Tool], output: Output) -> Result<Vec<Tool>, XtaskError> {
    let missing = missing(tools);
    if missing.is_empty() || !is_there("apt-get") {
        return Ok(missing);
    }
    let packages: Vec<&str> = missing.iter().map(|tool| tool.package).collect();
    output.note(&format!("installing {}", packages.join(", ")));
    // The lists may be there and fresh: updating them takes longest. Failing twice is an answer, too.
    if !apt_get(&["install", "--yes", "--no-install-recommends"], &packages)? {
        apt_get(&["update"], &[])?;
        apt_get(&["install", "--yes", "--no-install-recommends"], &packages)?;
    }
    Ok(self::missing(tools))
}

/// Returns those of `tools` that are not installed.
pub(crate) fn missing(tools: &[Tool]) -> Vec<Tool> {
    let missing = tools.iter().filter(|tool| !is_there(tool.program));
    missing.copied().collect()
}

/// Whether a program is in the search path.
pub fn is_there(program: &str) -> bool {
    let path = std::env::var_os("PATH").unwrap_or_default();
    std::env::split_paths(&path).any(|folder: std::path::PathBuf| folder.join(program).is_file())
}

fn apt_get(arguments: &[&str], packages: &[&str]) -> Result<bool, XtaskError> {
    let mut command = Command::new("env");
    if !geteuid().is_root() {
        command.args(["sudo", "--non-interactive", "env"]);
    }
    let status = command
        .args(["DEBIAN_FRONTEND=noninteractive", "apt-get"])
        .args(arguments)
        .args(packages)
        .stdin(Stdio::null())
        .stdout(Stdio::null())
        .status()
        .map_err(XtaskError::io("start apt-get"))?;
    Ok(status.success())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn what_is_there_is_found_and_what_is_not_is_missed() {
        let tool = |program| Tool {
            program,
            package: "none",
            needed_for: "nothing",
        };
        let tools = [tool("sh"), tool("no-such-program-anywhere")];
        assert_eq!(missing(&tools), [tools[1]]);
    }
}
