//! Runs a job of 100,000 links on a dedicated node, and measures its memory and the latency of result pages.

use crate::{
    engine::Engine,
    measure::{Result, median, percentile, plain_row},
};
use bytes::Bytes;
use holdfast_host::{Host, tokio_host};
use holdfast_http::{BodyPolicy, Client, ClientConfig, Request, tls::Roots};
use holdfast_record::worker::BenchRow;
use holdfast_web_scenario::links::web::{StaticShape, serve::Loopback};
use http::Method;
use serde_json::{Value, json};
use std::{
    path::Path,
    time::{Duration, Instant},
};
use tokio::runtime::Builder;
use url::Url;

/// The number of pages on the site. At 27 links each, that is slightly over 100,000 links.
const PAGES: usize = 3_720;
/// The result page sizes, measured in this order.
const PAGES_OF: [usize; 2] = [1_000, 100];
/// Filtered queries that match some, few or none of the results.
const FILTERS: [&str; 6] = [
    "limit=100&filter=moved",
    "limit=100&filter=fragment_missing",
    "limit=100&filter=throttled",
    "limit=100&filter=flaky",
    "limit=100&filter=broken",
    "limit=100&filter=newly_broken",
];
/// Anything that takes longer is considered hung.
const TIMEOUT: Duration = Duration::from_secs(120);

/// The time taken by one page request, in milliseconds.
#[derive(Clone, Copy, Debug)]
struct Timing {
    /// Wall-clock time.
    wall: f64,
    /// The time that the node's threads ran on a core.
    ran: f64,
    /// The time that the node's threads waited for a core.
    waited: f64,
}

/// Runs the benchmark.
pub fn rows() -> Result<Vec<BenchRow>> {
    let directory = tempfile::tempdir()?;
    let runtime = Builder::new_multi_thread()
        .worker_threads(1)
        .enable_all()
        .build()?;
    let host = tokio_host::host(directory.path().to_owned(), runtime.handle().clone());
    runtime.block_on(measure(&host, directory.path()))
}

async fn request_json(
    client: &Client,
    base: &str,
    method: Method,
    path: &str,
    body: Option<&Value>,
) -> Result<Value> {
    let response = exchange(client, base, method, path, body).await?;
    Ok(serde_json::from_slice(&response)?)
}

async fn exchange(
    client: &Client,
    base: &str,
    method: Method,
    path: &str,
    body: Option<&Value>,
) -> Result<Bytes> {
    let mut request = Request::new(method, Url::parse(&format!("{base}{path}"))?);
    if let Some(body) = body {
        request = request
            .header("content-type", "application/json")?
            .body(body.to_string());
    }
    let collect = |_: &holdfast_http::Head| BodyPolicy::Collect { max: 64 << 20 };
    let response = client.send(&request, &collect).await?;
    if response.head.status.is_success() {
        Ok(response.body)
    } else {
        Err(String::from_utf8_lossy(&response.body).into_owned().into())
    }
}

async fn measure(host: &Host, directory: &Path) -> Result<Vec<BenchRow>> {
    let shape = |addresses| StaticShape {
        pages: PAGES,
        ..StaticShape::benchmark(addresses)
    };
    let site = Loopback::start(host, 0, 1, shape).await?;
    let engine = Engine::start(&directory.join("data"), &[])?;
    let base = format!("http://{}", engine.address);
    let client = Client::new(host, ClientConfig::default(), &Roots::Bundled)?;
    let order = json!({
        "start_urls": [site.root()],
        "options": {"retries": 1, "retry_after_ms": 250}
    });
    // The second job's results are compared with those of the first.
    run(host, &client, &base, &order).await?;
    let (job, elapsed) = run(host, &client, &base, &order).await?;
    let path = path_of(&job)?;
    let mut rows = Vec::new();
    let mut count = 0;
    for limit in PAGES_OF {
        let query = format!("limit={limit}");
        let (results, times) = read(&client, &base, &path, &engine, &query).await?;
        if job["total_links"] != results {
            let reported = &job["total_links"];
            return Err(format!("got {results} results, but the job reports {reported}").into());
        }
        count = results;
        let note = format!(
            "{} pages, including JSON encoding and loopback transfer",
            times.len()
        );
        rows.extend(spread(&format!("page of {limit} results"), &times, &note));
    }
    let mut times = Vec::new();
    for filter in FILTERS {
        times.extend(read(&client, &base, &path, &engine, filter).await?.1);
    }
    let note = "same measurement for pages of 100 results filtered by verdict or to broken links";
    rows.extend(spread("filtered page", &times, note));
    rows.push(plain_row(
        "node memory",
        engine.peak()? / 1e6,
        "MB peak",
        &format!("while running a job of {count} links and reading all its results"),
    ));
    rows.push(plain_row(
        "job",
        elapsed,
        "s",
        "crawl and check on a server that fsyncs every commit; the site's server uses one of the two cores",
    ));
    Ok(rows)
}

fn path_of(job: &Value) -> Result<String> {
    let id = job["id"].as_str().ok_or("the job has no id")?;
    Ok(format!("/v1/links/jobs/{id}"))
}

/// Runs a job. Returns its final state and its duration in seconds.
async fn run(host: &Host, client: &Client, base: &str, order: &Value) -> Result<(Value, f64)> {
    let began = Instant::now();
    let created = loop {
        match request_json(client, base, Method::POST, "/v1/links/jobs", Some(order)).await {
            Ok(created) => break created,
            Err(error) if began.elapsed() > TIMEOUT => return Err(error),
            Err(_) => host.sleep(Duration::from_millis(50)).await,
        }
    };
    let path = path_of(&created)?;
    let started = Instant::now();
    loop {
        let job = request_json(client, base, Method::GET, &path, None).await?;
        if job["status"] == "completed" {
            return Ok((job, started.elapsed().as_secs_f64()));
        }
        if started.elapsed() > TIMEOUT {
            return Err(format!("timed out waiting for the job to finish: {job}").into());
        }
        host.sleep(Duration::from_millis(100)).await;
    }
}

/// Reads all pages of a job's results. Returns the number of results and the time taken by each page.
async fn read(
    client: &Client,
    base: &str,
    path: &str,
    engine: &Engine,
    query: &str,
) -> Result<(usize, Vec<Timing>)> {
    let mut times = Vec::new();
    let mut count = 0;
    let mut cursor = String::new();
    loop {
        let page = format!("{path}/results?{query}{cursor}");
        let before = engine.share()?;
        let requested_at = Instant::now();
        let page = exchange(client, base, Method::GET, &page, None).await?;
        let wall = requested_at.elapsed().as_secs_f64() * 1e3;
        let after = engine.share()?;
        times.push(Timing {
            wall,
            ran: after.ran - before.ran,
            waited: after.waited - before.waited,
        });
        // Parsing is client time and is not measured.
        let page: Value = serde_json::from_slice(&page)?;
        count += page["results"].as_array().map_or(0, Vec::len);
        match page["next"].as_str() {
            Some(next) => cursor = format!("&cursor={next}"),
            None => return Ok((count, times)),
        }
    }
}

/// Returns rows for the median, 99th percentile and maximum of `times`.
fn spread(name: &str, times: &[Timing], note: &str) -> Vec<BenchRow> {
    let all = |of: fn(&Timing) -> f64| times.iter().map(of).collect::<Vec<f64>>();
    let slowest = times
        .iter()
        .max_by(|left, other| left.wall.total_cmp(&other.wall))
        .expect("a page was read");
    let of_slowest = format!(
        "of which the node spent {:.1} ms running and {:.1} ms waiting for a core",
        slowest.ran, slowest.waited
    );
    let row =
        |which: &str, value, note: &str| plain_row(&format!("{name}, {which}"), value, "ms", note);
    vec![
        row("median", median(all(|timing| timing.wall)), note),
        row("p99", percentile(all(|timing| timing.wall), 99), note),
        row("slowest", slowest.wall, &of_slowest),
        row(
            "maximum node CPU time",
            percentile(all(|timing| timing.ran), 100),
            "per page, independent of other load on the machine",
        ),
    ]
}
