//! The crawler, used through the binary and by the tools of others. The Python scripts beside this file have the cases.
#![allow(
    clippy::disallowed_methods,
    clippy::disallowed_types,
    reason = "these tests run real programs"
)]

mod urls;

use holdfast_fixtures::{ENGINE, Engine, Scripts, public, skip};
use std::{path::PathBuf, process::Command};

const CLIENTS: &str = "HOLDFAST_CRAWL_CLIENTS";

/// Runs the cases of one class in a script. They get the binary, these nodes, and a directory of public data.
fn run(cases: &str, nodes: &[Engine], data: Option<PathBuf>) {
    if holdfast_fixtures::left_out() {
        return;
    }
    let (Some(home), Some(_)) = (std::env::var_os(CLIENTS), std::env::var_os(ENGINE)) else {
        return skip(&format!(
            "crawl: {CLIENTS} does not name grpcio-tools and warcio, or {ENGINE} the binary"
        ));
    };
    let describe = |node: &Engine| {
        format!(
            "{} {} {}",
            node.port,
            node.process(),
            node.data_dir().display()
        )
    };
    let output = Command::new(PathBuf::from(home).join("bin/python3"))
        .current_dir(concat!(env!("CARGO_MANIFEST_DIR"), "/tests"))
        .args(["-m", "unittest", cases])
        .env(
            "NODES",
            nodes.iter().map(describe).collect::<Vec<_>>().join("\n"),
        )
        .env("DATA", data.unwrap_or_default())
        .output()
        .expect("Python runs");
    assert!(
        output.status.success(),
        "{}",
        String::from_utf8_lossy(&output.stderr)
    );
}

#[test]
fn sites_are_crawled_without_a_server() {
    run("commands.Crawling", &[], None);
}

#[test]
fn no_page_is_lost_silently() {
    run("completeness", &[], None);
}

#[test]
fn crawl_during_an_outage_does_not_overwrite_sitemaps_or_archives() {
    run("outages", &[], None);
}

#[test]
fn sitemaps_pass_the_schemas() {
    if let Some(data) = public("sitemaps") {
        run("commands.Sitemaps", &[], Some(data));
    }
}

#[test]
fn third_party_warc_archives_are_read() {
    if let Some(data) = public("warc") {
        run("commands.Archives", &[], Some(data));
    }
}

#[test]
fn jobs_run_on_a_server() {
    if let Some(node) = Engine::start("crawl jobs") {
        run("server.Jobs", &[node], None);
    }
}

#[test]
fn jobs_follow_sitemaps_and_index_previews() {
    if let Some(node) = Engine::start("crawl freshness") {
        run("freshness", &[node], None);
    }
}

#[test]
fn urlfrontier_client_stubs_work_against_every_node() {
    if let Some((data, nodes)) = public("urlfrontier").zip(Engine::cluster("frontier", 3)) {
        run("server.Frontier", &nodes, Some(data));
    }
}

const SCRIPTS: Scripts = Scripts {
    package: env!("CARGO_MANIFEST_DIR"),
    clients: CLIENTS,
};

#[test]
fn crawled_index_serves_site_search() {
    SCRIPTS.run("site_search", &[], &[], None);
}

#[test]
fn scripted_sites_are_rendered_in_chromium() {
    SCRIPTS.run("rendering", &[], &["chromium"], None);
}
