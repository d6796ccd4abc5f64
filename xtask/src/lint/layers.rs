//! Checks the dependencies between layers; see ARCHITECTURE.md, "Layers".

use super::Finding;
use crate::XtaskError;
use cargo_metadata::{DependencyKind, Metadata, MetadataCommand, Node, Package, PackageId};
use serde::Deserialize;
use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::path::{Path, PathBuf};

/// A crate's layer: `package.metadata.layer` in its manifest, in lower case.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Deserialize)]
#[serde(rename_all = "lowercase")]
enum Layer {
    Common,
    Protocol,
    Core,
    Host,
    Http,
    Storage,
    Replication,
    Api,
    Base,
    Service,
    Cluster,
    Node,
    Fixtures,
    Sim,
    Observer,
    Hunt,
    Testing,
    Scenarios,
    Record,
    Tools,
}

impl Layer {
    /// Returns the layers that this layer may depend on, including in tests.
    fn below(self) -> Vec<Layer> {
        use Layer::*;
        let above = |layer: Layer, more: &[Layer]| [&layer.below()[..], more].concat();
        match self {
            Host | Record | Fixtures => vec![],
            Common | Protocol => vec![Common],
            Core => vec![Common, Protocol, Core],
            Http => vec![Common, Protocol, Host],
            Storage => above(Core, &[Host, Storage]),
            Replication => above(Storage, &[Replication]),
            Api => above(Replication, &[Http, Api]),
            Base | Service => Api.below(),
            Cluster => above(Base, &[Base, Cluster]),
            Node => above(Cluster, &[Service, Node]),
            Sim => vec![Common, Host, Record],
            Observer => above(Replication, &[Sim, Record]),
            Hunt => above(Sim, &[Sim, Hunt, Tools]),
            Testing => above(Node, &[Sim, Observer, Hunt, Record, Testing, Tools]),
            Scenarios => above(Node, &[Sim, Observer, Hunt, Record, Scenarios, Tools]),
            Tools => vec![Common, Record, Tools],
        }
    }

    /// Returns the third-party crates that must not appear in this layer's dependency tree, even indirectly, each with
    /// the reason.
    fn banned(self) -> &'static [(&'static str, &'static str)] {
        use Layer::*;
        const MADSIM: (&str, &str) = (
            "madsim",
            "only sim may depend on madsim: shipped code must not contain a simulator",
        );
        const POLARS: (&str, &str) = (
            "polars",
            "only reports may depend on polars: the code that runs seeds is rebuilt on every edit",
        );
        match self {
            Sim | Observer | Hunt | Testing | Scenarios => &[POLARS],
            Tools => &[MADSIM],
            _ => &[MADSIM, POLARS],
        }
    }
}

/// Crates that accept SQL statements built at run time.
const SQL: [&str; 3] = ["holdfast-sqlite", "rusqlite", "libsqlite3-sys"];

/// The crates with which a service's tests start a node that has only that service.
const TEST_NODE: [&str; 3] = ["holdfast-cluster", "holdfast-runtime", "holdfast-test-node"];

/// Checks the workspace at `root`.
pub fn check(root: &Path) -> Result<Vec<Finding>, XtaskError> {
    let metadata = MetadataCommand::new()
        .manifest_path(root.join("Cargo.toml"))
        // Other platforms' crates would have to be downloaded first.
        .other_options(["--filter-platform=host-tuple".to_owned()])
        .exec()?;
    Ok(Workspace::new(&metadata).findings())
}

struct Workspace<'a> {
    root: PathBuf,
    packages: BTreeMap<&'a PackageId, &'a Package>,
    nodes: BTreeMap<&'a PackageId, &'a Node>,
    members: Vec<&'a Package>,
}

impl<'a> Workspace<'a> {
    fn new(metadata: &'a Metadata) -> Self {
        let resolve = metadata
            .resolve
            .as_ref()
            .expect("metadata with dependencies");
        Workspace {
            root: metadata.workspace_root.clone().into(),
            packages: metadata.packages.iter().map(|p| (&p.id, p)).collect(),
            nodes: resolve.nodes.iter().map(|n| (&n.id, n)).collect(),
            members: metadata.workspace_packages(),
        }
    }

    fn findings(&self) -> Vec<Finding> {
        let mut findings = Vec::new();
        for member in &self.members {
            // This package has no code, and exists only to depend on everything.
            if *member.name == crate::cargo::FEATURES {
                continue;
            }
            let Some(layer) = self.layer(member) else {
                findings.push(Finding {
                    file: self.manifest(member),
                    line: 1,
                    rule: "layers",
                    problem: format!("{} declares no known layer", member.name),
                    instead: "set `package.metadata.layer`; ARCHITECTURE.md lists the layers"
                        .into(),
                });
                continue;
            };
            findings.extend(self.upward_dependencies(member, layer));
            findings.extend(self.disallowed_dependencies(member, layer));
        }
        findings
    }

    /// Reports direct dependencies, including dev-dependencies, on layers that are not below this one.
    fn upward_dependencies(&self, member: &Package, layer: Layer) -> Vec<Finding> {
        let mut findings = Vec::new();
        for dependency in &self.nodes[&member.id].deps {
            let package = self.packages[&dependency.pkg];
            // The benchmarks use madsim as a baseline.
            let knows_madsim =
                layer == Layer::Sim || self.manifest(member).starts_with("scenarios/benches");
            if package.name.as_str() == "madsim" && !knows_madsim {
                let instead = "only sim may use madsim directly: depend on sim instead";
                findings.push(self.finding(
                    member,
                    &["madsim"],
                    "a dependency on madsim".into(),
                    instead,
                ));
            }
            let is_above_tables = matches!(
                layer,
                Layer::Api | Layer::Base | Layer::Service | Layer::Cluster | Layer::Node
            );
            if is_above_tables && SQL.contains(&package.name.as_str()) {
                let instead = "services must run SQL through holdfast-tables, which accepts only static statements, so client input \
                 can only be bound as parameters";
                findings.push(self.finding(
                    member,
                    &[package.name.as_str()],
                    format!("a dependency on {}", package.name),
                    instead,
                ));
            }
            let Some(other) = self.layer(package) else {
                continue;
            };
            let mut kinds = dependency.dep_kinds.iter();
            let starts_test_node = matches!(layer, Layer::Base | Layer::Service)
                && TEST_NODE.contains(&package.name.as_str())
                && kinds.all(|kind| kind.kind == DependencyKind::Development);
            // A service's state machine and pure crates are in low layers, but still belong to the service.
            let is_of_service = self.manifest(package).starts_with("engine/services");
            let is_below =
                layer.below().contains(&other) && !(layer == Layer::Cluster && is_of_service);
            // Tests in every layer may use the fixtures.
            if other != Layer::Fixtures && !starts_test_node && !is_below {
                let instead =
                    format!("it may depend on the layers {:?}", layer.below()).to_lowercase();
                let problem = format!(
                    "{} depends on {}, which is not in a lower layer",
                    member.name, package.name
                );
                findings.push(self.finding(member, &[package.name.as_str()], problem, &instead));
            }
        }
        findings
    }

    /// Reports banned third-party crates anywhere in the member's dependency tree.
    fn disallowed_dependencies(&self, member: &Package, layer: Layer) -> Vec<Finding> {
        let mut findings = Vec::new();
        for (name, reason) in layer.banned() {
            let Some(path) = self.path_to(&member.id, name) else {
                continue;
            };
            // `upward_dependencies` already reports a direct dependency on madsim, or on a layer that uses it.
            let first = self.packages[path[0]];
            if self.layer(first).is_some() || (path.len() == 1 && *name == "madsim") {
                continue;
            }
            let chain: Vec<&str> = path
                .iter()
                .map(|id| self.packages[*id].name.as_str())
                .collect();
            let problem = format!(
                "{} has {name} in its dependency tree: {} -> {}",
                member.name,
                member.name,
                chain.join(" -> ")
            );
            findings.push(self.finding(member, &chain, problem, reason));
        }
        findings
    }

    /// Returns the shortest dependency path from a member to the named package, following the member's dev-dependencies
    /// too. The path excludes the member.
    fn path_to(&self, member: &'a PackageId, name: &str) -> Option<Vec<&'a PackageId>> {
        let mut seen = BTreeSet::from([member]);
        let mut queue = VecDeque::from([vec![member]]);
        while let Some(path) = queue.pop_front() {
            let last = path[path.len() - 1];
            if self.packages[last].name.as_str() == name {
                return Some(path[1..].to_vec());
            }
            for dependency in &self.nodes[last].deps {
                let mut kinds = dependency.dep_kinds.iter();
                let tests_only = kinds.all(|kind| kind.kind == DependencyKind::Development);
                if (last == member || !tests_only) && seen.insert(&dependency.pkg) {
                    queue.push_back([&path[..], &[&dependency.pkg]].concat());
                }
            }
        }
        None
    }

    fn layer(&self, package: &Package) -> Option<Layer> {
        let is_member = self.members.iter().any(|member| member.id == package.id);
        let declared = Layer::deserialize(&package.metadata["layer"]).ok();
        declared.filter(|_| is_member)
    }

    fn manifest(&self, member: &Package) -> PathBuf {
        let path = member.manifest_path.as_std_path();
        path.strip_prefix(&self.root).unwrap_or(path).to_path_buf()
    }

    /// Returns a finding at the manifest line that declares the first of `names`.
    fn finding(&self, member: &Package, names: &[&str], problem: String, instead: &str) -> Finding {
        let text = std::fs::read_to_string(&member.manifest_path).unwrap_or_default();
        let line = text.lines().position(|line| line.starts_with(names[0]));
        Finding {
            file: self.manifest(member),
            line: line.map_or(1, |i| i + 1),
            rule: "layers",
            problem,
            instead: instead.to_string(),
        }
    }
}
