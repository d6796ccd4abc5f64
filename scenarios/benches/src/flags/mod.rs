//! Feature flag benchmarks: core evaluation compared with flagd's official Node.js evaluator, evaluation over HTTP
//! compared with a plain read, and clients that listen for changes.

mod listeners;

use crate::{
    bare::{Bare, get},
    http::rate,
    measure::{Result, baseline_row, median, on_cpu, plain_row},
};
use bytes::Bytes;
use holdfast_flags::FlagSet;
use holdfast_host::{Host, tokio_host};
use holdfast_http::Plain;
use holdfast_node::{Node, config::EngineConfig};
use holdfast_record::worker::BenchRow;
use http::Request;
use http_body_util::Full;
use serde_json::{Value, json};
use std::{
    hint::black_box,
    path::{Path, PathBuf},
    process::Command,
    time::Duration,
};
use tokio::runtime::Builder;
use url::Url;

const ROUNDS: usize = 5;
const EVALUATIONS: usize = 1_000_000;
const USERS: usize = 1_000;
/// The number of rounds, and of requests of each kind per round.
const TURNS: usize = 15;
const REQUESTS: usize = 3_200;
const REQUESTERS: usize = 32;

/// Runs the benchmarks. `packages` is the directory that contains flagd's evaluator, if installed.
pub fn rows(packages: Option<&Path>) -> Result<Vec<BenchRow>> {
    let mut rows = evaluations(packages)?;
    rows.extend(requests()?);
    rows.extend(listeners::rows()?);
    Ok(rows)
}

fn set() -> Value {
    let on_off = json!({"on": true, "off": false});
    let flag = |rules: Value| json!({"state": "ENABLED", "variants": on_off, "defaultVariant": "off", "targeting": rules});
    json!({"flags": {
        "static": flag(json!({})),
        "condition": flag(json!({"if": [{"==": [{"var": "plan"}, "pro"]}, "on", "off"]})),
        "percentage": flag(json!({"fractional": [["on", 10], ["off", 90]]})),
        "version": flag(json!({"if": [{"sem_ver": [{"var": "app.version"}, ">=", "2.4.0"]}, "on", "off"]})),
    }})
}

fn evaluations(packages: Option<&Path>) -> Result<Vec<BenchRow>> {
    let (set, _) = FlagSet::read(&set().to_string()).map_err(|fault| fault.to_string())?;
    let contexts: Vec<Value> = (0..USERS)
        .map(|user| {
            let plan = if user % 3 == 0 { "pro" } else { "free" };
            let version = format!("2.{}.0", user % 9);
            json!({"targetingKey": format!("user-{user}"), "plan": plan, "app": {"version": version}})
        })
        .collect();
    let names = ["static", "condition", "percentage", "version"];
    let cases = names.map(|flag| json!({"flag": flag, "type": "boolean", "contexts": contexts}));
    let directory = tempfile::tempdir()?;
    let file = directory.path().join("cases.json");
    std::fs::write(
        &file,
        json!({"set": self::set(), "cases": cases}).to_string(),
    )?;
    let mut ours = [const { Vec::new() }; 4];
    let mut baselines = [const { Vec::new() }; 4];
    for _ in 0..ROUNDS {
        for (flag, rates) in names.iter().zip(&mut ours) {
            let ((), seconds) = on_cpu(|| {
                for context in contexts.iter().cycle().take(EVALUATIONS) {
                    black_box(set.evaluate(flag, black_box(context), 0));
                }
            });
            rates.push(EVALUATIONS as f64 / seconds);
        }
        let Some(packages) = packages else { continue };
        let script = concat!(env!("CARGO_MANIFEST_DIR"), "/src/flags.mjs");
        let output = Command::new("node")
            .arg(script)
            .arg(packages)
            .arg(&file)
            .output()?;
        let results: Vec<f64> = serde_json::from_slice(&output.stdout)?;
        baselines
            .iter_mut()
            .zip(results)
            .for_each(|(rates, rate)| rates.push(rate));
    }
    let unit = "evaluations per CPU second";
    let note = format!("medians of {ROUNDS} rounds, cycling through {USERS} users");
    let rows = names.iter().zip(ours.into_iter().zip(baselines));
    let rows = rows.map(|(name, (ours, baseline))| {
        if baseline.is_empty() {
            plain_row(name, median(ours), unit, &note)
        } else {
            baseline_row(
                name,
                median(ours),
                unit,
                ("@openfeature/flagd-core 4.0.1", median(baseline)),
                &note,
            )
        }
    });
    Ok(rows.collect())
}

fn requests() -> Result<Vec<BenchRow>> {
    let runtime = Builder::new_current_thread().enable_all().build()?;
    let directory = tempfile::tempdir()?;
    let host = tokio_host::host(directory.path().to_owned(), runtime.handle().clone());
    let [flag, read, local] = runtime.block_on(rates(&host, directory.path().join("data")))?;
    let note = format!(
        "medians of {TURNS} rounds of {REQUESTS} requests, {REQUESTERS} concurrent, single-node cluster; both include \
         client and kernel time"
    );
    let unit = "requests per CPU second";
    Ok(vec![
        baseline_row(
            "OFREP evaluation",
            flag,
            unit,
            ("linearizable key read", read),
            &note,
        ),
        baseline_row(
            "OFREP evaluation",
            flag,
            unit,
            ("stale key read", local),
            &note,
        ),
    ])
}

async fn rates(host: &Host, data: PathBuf) -> Result<[f64; 3]> {
    let mut config = EngineConfig::default();
    config.node.data = data;
    config.node.listen.set_port(0);
    config.node.peer_listen.set_port(0);
    config.node.lame_duck = Duration::ZERO;
    let node = Node::launch(host.clone(), config).await?;
    let address = node.address();
    let mut connections = Bare::connect_many(host, address, Plain::Http1, REQUESTERS).await?;
    let send = |method: &str, path: &str, body: String| -> Result<Request<Full<Bytes>>> {
        let request = Request::builder()
            .method(method)
            .uri(format!("http://{address}{path}"));
        let request = request.header("host", address.to_string());
        let request = request.header("content-type", "application/json");
        Ok(request.body(Full::new(body.into()))?)
    };
    let definition = json!({"definition": set().to_string()}).to_string();
    let apply = send("PUT", "/v1/flags/definition", definition)?;
    while !connections[0]
        .send(apply.clone())
        .await?
        .starts_with(b"{\"set\"")
    {
        host.sleep(Duration::from_millis(100)).await;
    }
    connections[0]
        .send(send("PUT", "/v1/kv/keys/a", "true".to_owned())?)
        .await?;
    let context = json!({"context": {"targetingKey": "user-1", "plan": "pro"}}).to_string();
    let key = |query: &str| {
        Ok::<_, url::ParseError>(get(&Url::parse(&format!(
            "http://{address}/v1/kv/keys/a{query}"
        ))?))
    };
    let ways = [
        send("POST", "/ofrep/v1/evaluate/flags/percentage", context)?,
        key("")?,
        key("?consistency=stale")?,
    ];
    let mut rates = [const { Vec::new() }; 3];
    // The first round is a warm-up.
    for round in 0..=TURNS {
        for (request, rates) in ways.iter().zip(&mut rates) {
            let requesters = connections.iter().map(|connection| {
                let mut connection = connection.clone();
                let request = request.clone();
                host.spawn("asker", async move {
                    for _ in 0..REQUESTS / REQUESTERS {
                        let response = connection.send(request.clone()).await.expect("a response");
                        assert!(!response.starts_with(b"{\"type\""), "{response:?}");
                    }
                })
            });
            let measured = rate(REQUESTS, requesters.collect()).await?;
            if round > 0 {
                rates.push(measured);
            }
        }
    }
    drop(connections);
    node.shutdown(Duration::from_secs(1)).await;
    Ok(rates.map(median))
}
