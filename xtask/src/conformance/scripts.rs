//! The suites that are a script in `xtask/conformance`, and the programs that each needs.

use crate::clients::{self, Client, Source};
use crate::{Output, Verdict, XtaskError, cargo, succeeds};
use std::ffi::OsString;
use std::path::{Path, PathBuf};
use std::process::Command;

const SEAWEEDFS: Client = conda("weed", "seaweedfs", "4.18", &[]);
const TRINO: Client = conda("trino-server", "trino-server", "434", &[]);
const JAVA: Client = conda("java", "openjdk", "17.0.18", &[]);
const HELM: Client = conda("helm", "kubernetes-helm", "4.2.0", &[]);
const KUBERNETES: Client = conda(
    "kube-apiserver",
    "kubernetes-server",
    "1.34.3",
    &["kubernetes-client=1.34.3"],
);
/// It has its own Python, because Patroni runs as another user, who may be unable to read that of root.
const PATRONI: Client = conda(
    "postgres",
    "postgresql",
    "18.6",
    &[
        "python=3.11",
        "pip",
        "pip:patroni[etcd3]==4.1.6",
        "pip:psycopg2-binary==2.9.13",
    ],
);
const DELTALAKE: Client = python("deltalake", "1.7.0", &["pyarrow==27.0.0"]);
const CHDB: Client = python("chdb", "4.6.0", &["chdb-core==26.12.0"]);
const TPCHGEN: Client = python("tpchgen-cli", "4.0.0", &[]);
const PYSPARK: Client = python("pyspark", "4.3.0", &[]);

const fn conda(
    program: &'static str,
    package: &'static str,
    version: &'static str,
    with: &'static [&'static str],
) -> Client {
    Client {
        program,
        source: Source::CondaProgram,
        package,
        version,
        with,
        variable: "",
        needed_for: "this conformance suite",
    }
}

const fn python(
    package: &'static str,
    version: &'static str,
    with: &'static [&'static str],
) -> Client {
    Client {
        source: Source::PythonLibrary,
        ..conda(package, package, version, with)
    }
}

#[derive(Debug, clap::Subcommand)]
pub enum Suite {
    /// Back up, restore, import and publish with SeaweedFS as the S3 server, also while it is full or down
    S3 {
        /// The size of the backup whose memory use is checked. It needs four times as much disk space
        #[arg(long, value_name = "NUMBER", default_value_t = 5000)]
        megabytes: u32,
    },
    /// Run TPC-H and an experiment's queries in Trino, on published tables
    Trino {
        /// TPC-H's scale factor
        #[arg(long, value_name = "NUMBER", default_value_t = 0.1)]
        scale: f64,
    },
    /// Compare the column store's ClickHouse listener with chdb on generated statements
    Clickhouse {
        /// The seed of the random expressions
        #[arg(long, value_name = "SEED", default_value_t = 1)]
        seed: u64,
        /// Keep the recording in this file. The tests replay fixtures/columns/clickhouse.jsonl.gz
        #[arg(long, value_name = "FILE")]
        record: Option<PathBuf>,
    },
    /// Run the manual's batch prediction on two Spark executors
    Spark,
    /// Run kube-apiserver on `engine etcd` with mutual TLS, and kill leaders
    Kubernetes,
    /// Run PostgreSQL under Patroni on `engine etcd`, and kill leaders
    Patroni,
    /// Install the Helm chart into kube-apiserver, and run its pods as local processes
    Helm,
}

pub fn run(root: &Path, suite: &Suite) -> Result<Verdict, XtaskError> {
    let install = |client| clients::require(root, client, Output::Text);
    let python_of = |client| install(client).map(|home| home.join("bin/python3"));
    let mut python = PathBuf::from("python3");
    let (script, arguments): (_, Vec<OsString>) = match suite {
        Suite::S3 { megabytes } => {
            python = python_of(&DELTALAKE)?;
            let weed = install(&SEAWEEDFS)?;
            ("s3.py", vec![weed.into(), megabytes.to_string().into()])
        }
        Suite::Trino { scale } => {
            let queries = root.join("../shared/data/tpch/queries.json");
            if !queries.exists() {
                let message = format!("TPC-H's queries are missing: {}", queries.display());
                return Err(XtaskError::Usage(message));
            }
            let tpchgen = install(&TPCHGEN)?.join("bin/tpchgen-cli");
            let paths = [install(&SEAWEEDFS)?, install(&TRINO)?, tpchgen, queries];
            let arguments = paths.map(OsString::from).into_iter();
            let scale = scale.to_string().into();
            ("trino.py", arguments.chain([scale]).collect())
        }
        Suite::Clickhouse { seed, record } => {
            python = python_of(&CHDB)?;
            let mut arguments = vec![seed.to_string().into()];
            arguments.extend(record.iter().map(OsString::from));
            ("clickhouse.py", arguments)
        }
        Suite::Spark => {
            python = python_of(&PYSPARK)?;
            ("spark.py", vec![install(&JAVA)?.into()])
        }
        Suite::Kubernetes => ("kubernetes.py", vec![install(&KUBERNETES)?.into()]),
        Suite::Patroni => ("patroni.py", vec![install(&PATRONI)?.into()]),
        Suite::Helm => {
            let paths = [install(&KUBERNETES)?, install(&HELM)?, install(&SEAWEEDFS)?];
            ("helm.py", paths.map(OsString::from).into())
        }
    };

    let mut command = Command::new(python);
    command
        .arg("-B")
        .arg(root.join("xtask/conformance").join(script))
        .arg(cargo::build_one(root, "engine", Output::Text)?)
        .args(arguments);
    Ok(Verdict::of(succeeds(&mut command)?))
}
