//! A workload for all replicated services. It writes numbered records, and checks that each acknowledged one reads back.

use data_encoding::BASE64;
use holdfast_sim::draw::SeededRng;
use serde_json::{Value, json};
use std::{
    io::{self, Read, Write},
    net::TcpStream,
    time::Duration,
};

const TIMEOUT: Duration = Duration::from_secs(10);
const MODEL: &[u8] = include_bytes!("../../../../engine/node/demo/ranker.onnx");
/// A closed port on the bridge between the machines.
const SITE: &str = "http://10.77.0.254:9";
/// The services, each as often as its share of the writes.
const SERVICES: [(&str, usize); 13] = [
    ("kv", 12),
    ("ledger", 12),
    ("search", 8),
    ("columns", 8),
    ("documents", 4),
    ("clocks", 4),
    ("flags", 2),
    ("payouts", 2),
    ("invoices", 2),
    ("models", 1),
    ("experiments", 1),
    ("crawl", 1),
    ("links", 1),
];

struct Request {
    method: &'static str,
    path: String,
    body: Vec<u8>,
}

impl Request {
    fn new(method: &'static str, path: impl Into<String>, body: &Value) -> Request {
        let body = if body.is_null() {
            Vec::new()
        } else {
            body.to_string().into_bytes()
        };
        let path = path.into();
        Request { method, path, body }
    }

    fn get(path: String) -> Request {
        Request::new("GET", path, &Value::Null)
    }

    fn sql(sql: &str) -> Request {
        Request::new("POST", "/v1/columns/sql", &json!({ "sql": sql }))
    }

    /// Sends the request once, and returns the status and the body.
    fn send(&self, endpoint: &str) -> io::Result<(u16, String)> {
        let mut stream = TcpStream::connect(endpoint)?;
        stream.set_read_timeout(Some(TIMEOUT))?;
        let Request { method, path, body } = self;
        let kind = match body.first() {
            Some(b'{') => "application/json",
            _ => "application/octet-stream",
        };
        let head = format!(
            "{method} {path} HTTP/1.0\r\nHost: {endpoint}\r\nContent-Type: {kind}\r\nContent-Length: {}\r\n\r\n",
            body.len()
        );
        stream.write_all(&[head.as_bytes(), body].concat())?;
        let mut response = Vec::new();
        stream.read_to_end(&mut response)?;
        let response = String::from_utf8_lossy(&response);
        let parsed = response.split_once("\r\n\r\n").and_then(|(head, body)| {
            // A node that is killed while it responds leaves a part of the body.
            let length = head.split_once("content-length: ");
            let length = length.and_then(|(_, rest)| rest.lines().next()?.parse().ok());
            let status = head.split(' ').nth(1)?.parse().ok()?;
            (length.unwrap_or(body.len()) == body.len()).then(|| (status, body.to_owned()))
        });
        parsed.ok_or_else(|| io::ErrorKind::UnexpectedEof.into())
    }

    fn succeeds(&self, endpoint: &str) -> Option<String> {
        let (status, body) = self.send(endpoint).ok()?;
        (200..300).contains(&status).then_some(body)
    }
}

/// Returns whether a node is ready.
pub fn is_ready(endpoint: &str) -> bool {
    Request::get("/readyz".into()).succeeds(endpoint).is_some()
}

/// Creates what the records refer to. Returns whether all requests have succeeded.
pub fn prepare(endpoint: &str) -> bool {
    let party = json!({
        "name": "Example GmbH", "vat_id": "DE123456789",
        "street": "Example 1", "postcode": "10115", "city": "Berlin", "country": "DE",
    });
    let payer = json!({"name": "Example GmbH", "iban": "DE02120300000000202051"});
    [
        Request::new("PUT", "/v1/ledger/accounts/1", &json!({})),
        Request::new("PUT", "/v1/ledger/accounts/2", &json!({})),
        Request::new("PATCH", "/v1/invoices/seller", &party),
        Request::new("PATCH", "/v1/invoices/customers/buyer", &party),
        Request::new("PATCH", "/v1/payouts/accounts/eur", &payer),
        Request::new(
            "PATCH",
            "/v1/payouts/rails/sepa",
            &json!({"account": "eur"}),
        ),
        Request::sql("CREATE TABLE IF NOT EXISTS records (id bigint, text text)"),
    ]
    .iter()
    .all(|request| request.succeeds(endpoint).is_some())
}

/// An acknowledged write.
pub struct Record {
    pub service: &'static str,
    read: Request,
    /// A text that the response to `read` must contain.
    expected: String,
}

impl Record {
    /// Writes record `id` to a random service. Returns `None` if the write was not acknowledged.
    pub fn write(endpoint: &str, id: u64, rng: &mut SeededRng) -> Option<Record> {
        let shares = SERVICES.map(|(service, share)| vec![service; share]);
        let service = *rng.pick(&shares.concat());
        let text = format!("{:016x}", rng.bits());
        let (write, read, expected) = requests(service, id, &text);
        let response = write.succeeds(endpoint)?;
        let read = read.or_else(|| {
            let job: Value = serde_json::from_str(&response).ok()?;
            let id = job["id"].to_string().replace('"', "");
            Some(Request::get(format!("{}/{id}", write.path)))
        })?;
        Some(Record {
            service,
            read,
            expected,
        })
    }

    /// Reads the record. Returns false if the node is unavailable, and an error if it has lost or changed the record.
    pub fn check(&self, endpoint: &str) -> Result<bool, String> {
        match self.read.send(endpoint) {
            Ok((200, body)) if body.contains(&self.expected) => Ok(true),
            Ok((429 | 500.., _)) | Err(_) => Ok(false),
            Ok((status, body)) => Err(format!(
                "{} at {endpoint}: expected {} from {}, got {status} {body}",
                self.service, self.expected, self.read.path
            )),
        }
    }
}

/// Returns the write, the read unless it depends on the write's response, and the text that the read must contain.
fn requests(service: &str, id: u64, text: &str) -> (Request, Option<Request>, String) {
    let same_path = |method, path: String, body: Value| {
        (Request::new(method, &path, &body), Some(Request::get(path)))
    };
    let created = |path: &str, body: Value| {
        let read = Request::get(format!("{path}/record-{id}"));
        (Request::new("POST", path, &body), Some(read))
    };
    let job = |path: &str, field: &str| {
        let body = json!({field: [format!("{SITE}/{text}")]});
        (Request::new("POST", path, &body), None)
    };
    let mut expected = text.to_owned();
    let (write, read) = match service {
        "kv" => {
            expected = BASE64.encode(json!(text).to_string().as_bytes());
            same_path("PUT", format!("/v1/kv/keys/{id}"), json!(text))
        }
        "ledger" => {
            let amount = (1_000_000 + id).to_string();
            expected = format!("\"amount\":\"{amount}\"");
            let body = json!({"debit_account_id": "1", "credit_account_id": "2", "amount": amount});
            same_path("PUT", format!("/v1/ledger/transfers/{id}"), body)
        }
        "search" => {
            let path = format!("/elasticsearch/records/_doc/{id}");
            same_path("PUT", path, json!({ "text": text }))
        }
        "columns" => (
            Request::sql(&format!("INSERT INTO records VALUES ({id}, '{text}')")),
            Some(Request::sql(&format!(
                "SELECT text FROM records WHERE id = {id}"
            ))),
        ),
        "documents" => {
            let body = json!({"changes": [{"write": {"text": text}}]});
            same_path("POST", format!("/v1/documents/{id}"), body)
        }
        "clocks" => same_path(
            "PUT",
            format!("/v1/clocks/keys/{id}"),
            json!({"value": text}),
        ),
        "payouts" => {
            let body = json!({
                "id": format!("record-{id}"), "amount": "15.00", "reference": text,
                "name": "Example GmbH", "iban": "DE89370400440532013000",
            });
            created("/v1/payouts", body)
        }
        "experiments" => {
            let plan = json!({
                "id": format!("record-{id}"), "hypothesis": text, "variants": ["old", "new"],
                "metrics": [{"name": "clicks", "kind": "count", "event": "click"}],
            });
            created("/v1/experiments", json!({"plan": plan.to_string()}))
        }
        "flags" => {
            let flag =
                json!({"state": "ENABLED", "variants": {"only": text}, "defaultVariant": "only"});
            let definition = json!({"flags": {"record": flag}}).to_string();
            let body = json!({"set": format!("set-{id}"), "definition": definition});
            let read = Request::get(format!("/v1/flags/evaluate/record?set=set-{id}"));
            (
                Request::new("PUT", "/v1/flags/definition", &body),
                Some(read),
            )
        }
        "invoices" => {
            let body = json!({
                "id": format!("record-{id}"), "customer": "buyer", "currency": "EUR", "finalize": true,
                "lines": [{"name": text, "price": "10", "tax": 19}],
            });
            created("/v1/invoices", body)
        }
        "models" => {
            let write = Request {
                method: "POST",
                path: format!("/v1/models/m{text}/versions"),
                body: MODEL.to_vec(),
            };
            (write, Some(Request::get(format!("/v1/models/m{text}"))))
        }
        "links" => job("/v1/links/jobs", "start_urls"),
        _ => job("/v1/crawl/jobs", "urls"),
    };
    (write, read, expected)
}
