//! System programs that tests need: locates them, installs them where possible, and reports those that are missing.

use crate::{Output, XtaskError};
use rustix::process::geteuid;
use std::process::{Command, Stdio};

/// A program that some tests start.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Tool {
    /// The program's name in `PATH`, or the absolute path of one of its files.
    pub program: &'static str,
    /// The Debian package that provides the program.
    pub package: &'static str,
    /// The tests that need the program.
    pub needed_for: &'static str,
}

/// All system programs that tests use.
pub const TOOLS: [Tool; 16] = [
    Tool {
        program: "age",
        package: "age",
        needed_for: "decrypting a backup with the reference implementation",
    },
    Tool {
        program: "ip",
        package: "iproute2",
        needed_for: "real nodes in network namespaces",
    },
    Tool {
        program: "curl",
        package: "curl",
        needed_for: "testing the engine's HTTP API with a third-party client",
    },
    Tool {
        program: "chromium",
        package: "chromium",
        needed_for: "testing the console in a browser",
    },
    Tool {
        program: "promtool",
        package: "prometheus",
        needed_for: "checking the metrics and the alert rules",
    },
    Tool {
        program: "hledger",
        package: "hledger",
        needed_for: "checking ledger exports with hledger",
    },
    Tool {
        program: "qpdf",
        package: "qpdf",
        needed_for: "checking the structure of PDF invoices",
    },
    Tool {
        program: "pdfdetach",
        package: "poppler-utils",
        needed_for: "checking the text and attachment of PDF invoices",
    },
    Tool {
        program: "zbarimg",
        package: "zbar-tools",
        needed_for: "checking the QR code of PDF invoices",
    },
    Tool {
        program: "/usr/share/fonts/truetype/dejavu/DejaVuSans.ttf",
        package: "fonts-dejavu-core",
        needed_for: "printing Arabic and Hebrew in PDF invoices",
    },
    Tool {
        program: "javac",
        package: "default-jdk-headless",
        needed_for: "running Lucene",
    },
    Tool {
        program: "/usr/share/maven-repo/org/apache/lucene/lucene-core/8.x/lucene-core-8.x.jar",
        package: "liblucene8-java",
        needed_for: "comparing queries and scores with Lucene",
    },
    Tool {
        program: "pg_ctlcluster",
        package: "postgresql",
        needed_for: "comparing SQL results with PostgreSQL",
    },
    Tool {
        program: "psql",
        package: "postgresql-client",
        needed_for: "testing the column store with PostgreSQL's client",
    },
    Tool {
        program: "/usr/share/java/postgresql.jar",
        package: "libpostgresql-jdbc-java",
        needed_for: "testing the column store through JDBC",
    },
    Tool {
        program: "/usr/bin/etcdctl",
        package: "etcd-client",
        needed_for: "testing the key-value store with etcdctl 3.4",
    },
];

/// The corpus that the search benchmark indexes.
pub const WORDNET: Tool = Tool {
    program: "/usr/share/wordnet/data.noun",
    package: "wordnet-base",
    needed_for: "the search benchmark",
};

/// Installs the missing `tools` when running as root on a system with apt. Returns those that are still missing.
pub fn provide(tools: &[Tool], output: Output) -> Result<Vec<Tool>, XtaskError> {
    if geteuid().is_root() {
        install(tools, output)
    } else {
        Ok(missing(tools))
    }
}

/// Works like [`provide`], but uses passwordless sudo when not running as root.
pub(crate) fn install(tools: &[Tool], output: Output) -> Result<Vec<Tool>, XtaskError> {
    let missing = missing(tools);
    if missing.is_empty() || !is_there("apt-get") {
        return Ok(missing);
    }
    let packages: Vec<&str> = missing.iter().map(|tool| tool.package).collect();
    output.note(&format!("installing {}", packages.join(", ")));
    // Updating the package lists is slow and often unnecessary, so try without it first. A second failure leaves the
    // tools missing.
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

/// Returns whether a program is in `PATH`.
pub fn is_there(program: &str) -> bool {
    let path = std::env::var_os("PATH").unwrap_or_default();
    std::env::split_paths(&path)
        .any(|directory: std::path::PathBuf| directory.join(program).is_file())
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
    fn only_uninstalled_tools_are_reported_missing() {
        let tool = |program| Tool {
            program,
            package: "none",
            needed_for: "nothing",
        };
        let tools = [tool("sh"), tool("no-such-program-anywhere")];
        assert_eq!(missing(&tools), [tools[1]]);
    }
}
