//! The answers of the services that take or give files.

use super::*;
use holdfast_test_node::wait_for;

pub(super) fn see_invoices(node: &TestNode, checker: &mut Checker<'_>) {
    let send = |method: &str, path: &str, body: &[u8]| {
        node.request(
            method,
            &format!("/v1/invoices{path}"),
            &["Content-Type: application/json"],
            body,
        )
    };
    let party =
        br#"{"name": "Nordlicht GmbH", "country": "DE", "vat_id": "DE123456789", "tax": 19}"#;
    checker.see("invoicesSetSeller", &send("PATCH", "/seller", party));
    checker.see("invoicesSetCustomer", &send("PATCH", "/customers/c", party));
    let draft = br#"{"id": "a", "customer": "c", "lines": [{"name": "Desk", "price": 100}], "finalize": true}"#;
    checker.see("invoicesCreate", &send("POST", "", draft));
    let file = node.get("/v1/invoices/a/file?format=ubl");
    checker.see("invoicesFile", &file);
    checker.see("invoicesFile", &node.get("/v1/invoices/b/file"));
    checker.see("invoicesValidate", &send("POST", "/validation", &file.body));
    checker.see("invoicesValidate", &send("POST", "/validation", b"<html/>"));
    checker.see(
        "invoicesReadSheet",
        &send("POST", "/sheets", b"Name,Price\nDesk,100.00\n"),
    );
    let statement = b"Date,Amount,Description\n2027-01-04,5.00,thanks\n";
    checker.see(
        "invoicesImportStatement",
        &send("POST", "/statements", statement),
    );
    for file in [&statement[..], b"<html/>"] {
        let response = node.request("POST", "/v1/bank/statements", &[], file);
        checker.see("bankImport", &response);
    }
    checker.see("invoicesSetLogo", &send("PUT", "/logo", b""));
    checker.see("invoicesSetLogo", &send("PUT", "/logo", b"<svg/>"));
}

pub(super) fn see_payouts(node: &TestNode, checker: &mut Checker<'_>) {
    let send = |method: &str, path: &str, body: &[u8]| {
        let headers = ["Content-Type: application/json"];
        node.request(method, &format!("/v1/payouts{path}"), &headers, body)
    };
    let account = br#"{"name": "Meadow", "iban": "DE89370400440532013000"}"#;
    checker.see("payoutsSetAccount", &send("PATCH", "/accounts/a", account));
    checker.see(
        "payoutsSetRail",
        &send("PATCH", "/rails/sepa-instant", b"{}"),
    );
    let list = b"Name,IBAN,Amount\nDorn,DE02120300000000202051,5.00\n";
    checker.see("payoutsImport", &send("POST", "/lists", list));
    checker.see("payoutsImport", &send("POST", "/lists", b"Name\n"));
    let file = loop {
        checker.see("payoutsSend", &send("POST", "/send", b""));
        let files: serde_json::Value =
            serde_json::from_slice(&node.get("/v1/payouts/files").body).expect("JSON");
        if files["items"][0]["state"] == "written" {
            break node.get(&format!(
                "/v1/payouts/files/{}/content",
                files["items"][0]["id"].as_str().expect("an id")
            ));
        }
    };
    checker.see("payoutsContent", &file);
    checker.see("payoutsContent", &node.get("/v1/payouts/files/x/content"));
    checker.see("payoutsRead", &send("POST", "/inbox", &file.body));
    checker.see("payoutsRead", &send("POST", "/inbox", b"<html/>"));
}

pub(super) fn see_experiments(node: &TestNode, checker: &mut Checker<'_>) {
    let post = |path: &str, body: &[u8]| {
        let headers = ["Content-Type: application/json"];
        node.request("POST", &format!("/v1/experiments{path}"), &headers, body)
    };
    let plan = br#"{"plan": {"id": "e", "variants": ["a", "b"], "metrics": [{"name": "m", "kind": "count", "event": "x"}]}}"#;
    checker.see("experimentsApply", &post("", plan));
    checker.see("experimentsStart", &post("/e/start", b""));
    for rows in [
        &b"time,unit,variant,event\n2026-01-04,u,a,x\n"[..],
        b"time\n1\n",
    ] {
        checker.see(
            "experimentsExposures",
            &post("/exposures?experiment=e", rows),
        );
        checker.see("experimentsEvents", &post("/events", rows));
    }
    for id in ["e", "none"] {
        let report = format!("/v1/experiments/{id}/report");
        checker.see("experimentsReport", &node.get(&report));
        checker.see(
            "experimentsReportPage",
            &node.get(&format!("{report}.html")),
        );
    }
}

pub(super) fn see_models(node: &TestNode, checker: &mut Checker<'_>) {
    let forest = include_bytes!("../../../../../../fixtures/churn/forest.onnx");
    for file in [&forest[..], b"no model"] {
        checker.see(
            "modelsAdd",
            &node.request("POST", "/v1/models/m/versions", &[], file),
        );
    }
    let rows = r#"{"inputs": [{"name": "X", "datatype": "FP32", "shape": [10, 3], "data": ROWS}]}"#;
    let reply = node
        .post(
            "/v2/models/m/infer",
            &rows.replace("ROWS", &format!("{:?}", [7; 30])),
        )
        .json();
    let prediction = format!(
        "/predictions/{}",
        reply["parameters"]["prediction"].as_str().expect("an id")
    );
    for (id, path) in [
        ("modelsGet", ""),
        ("modelsStats", "/stats"),
        ("modelsCategories", "/categories"),
        ("modelsLog", "/predictions"),
        ("modelsPrediction", &prediction),
        ("modelsRepeat", &format!("{prediction}/repeat")),
        ("modelsExplain", &format!("{prediction}/explain")),
    ] {
        checker.see(id, &node.get(&format!("/v1/models/m{path}")));
    }
}

/// The node downloads a file from a second one.
pub(super) fn see_gnutella(node: &TestNode, checker: &mut Checker<'_>) {
    let directory = tempfile::tempdir().expect("a folder");
    std::fs::write(directory.path().join("x.txt"), "x").expect("written");
    let address = node
        .node()
        .part::<holdfast_gnutella_service::Gnutella>()
        .expect("it is on")
        .address();
    let _other = TestNode::start_with(|config| {
        config.gnutella.listen = "127.0.0.1:0".parse().ok();
        config.gnutella.peers = vec![address.to_string()];
        config.gnutella.directories = vec![directory.path().to_owned()];
    });
    let hash = "11f6ad8ec52a2984abaafd7c3b516503785c2072";
    let file = format!("/v1/gnutella/downloads/{hash}/file");
    checker.see("gnutellaFile", &node.get(&file));
    let request = format!(r#"{{"hash": "{hash}"}}"#);
    let begun = node.post("/v1/gnutella/downloads", &request);
    checker.see("gnutellaStartDownload", &begun);
    wait_for("the download", || node.get(&file).status == 200);
    checker.see("gnutellaFile", &node.get(&file));
    checker.see("gnutellaPeers", &node.get("/v1/gnutella/peers"));
}
