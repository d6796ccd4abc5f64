//! The service as its users reach it: the command line, and OpenFeature's official providers.
#![allow(
    clippy::disallowed_methods,
    clippy::disallowed_types,
    reason = "clients are processes, and read files"
)]

use holdfast_fixtures::{Engine, public, request, skip};
use serde_json::{Value, json};
use std::{
    env, fs,
    io::{BufRead, BufReader, Write},
    net::TcpStream,
    path::{Path, PathBuf},
    process::{Command, Stdio},
};

const FILE: &str = r#"{
  "flags": {
    "banner": {
      "state": "ENABLED",
      "variants": {"on": true, "off": false},
      "defaultVariant": "off",
      "targeting": {"if": [{"in": [{"var": "country"}, ["NL", "BE"]]}, "on", {"fractional": [["on", 10], ["off", 90]]}]}
    },
    "color": {"variants": {"red": "ff0000", "blue": "0000ff"}, "defaultVariant": "blue"}
  }
}"#;

fn write(directory: &Path, name: &str, text: &str) -> String {
    let path = directory.join(name);
    fs::write(&path, text).expect("a file");
    path.display().to_string()
}

#[test]
fn flag_file_is_applied_changed_and_rolled_back() {
    let Some(engine) = Engine::start("flags") else {
        return;
    };
    let directory = tempfile::tempdir().expect("a folder");
    let file = write(directory.path(), "flags.json", FILE);
    let flags = |words: &[&str]| engine.out(&[&["flags"], words].concat());
    let rejected = |words: &[&str]| engine.run_failing(&[&["flags"], words].concat()).1;
    let eval = |context: &str| flags(&["eval", "banner", "--context", context]);
    assert!(rejected(&["eval", "banner"]).contains("flag set `default` not found"));
    assert_eq!(
        flags(&["apply", &file]),
        "version 1 of `default` is active: 2 flags\n"
    );
    assert_eq!(
        flags(&["apply", &file]),
        "`default` is unchanged at version 1: 2 flags\n"
    );
    assert_eq!(eval("country=NL"), "true\n");
    assert_eq!(eval(r#"{"country": "DE"}"#), "false\n");
    assert_eq!(flags(&["eval", "color"]), "0000ff\n");
    let reason = flags(&["explain", "banner", "--context", "targetingKey=u1"]);
    for part in [
        "country is missing",
        " is false",
        "`banneru1` is in bucket",
        "version 1",
    ] {
        assert!(reason.contains(part), "{part}: {reason}");
    }
    // Twice as many, and nobody loses it.
    let more = FILE.replace("[\"on\", 10], [\"off\", 90]", "[\"on\", 20], [\"off\", 80]");
    let more = write(directory.path(), "more.json", &more);
    let difference = flags(&["diff", &more]);
    assert!(difference.starts_with("banner changed\n"), "{difference}");
    assert!(
        difference.contains("get on instead of off") && !difference.contains("off instead"),
        "{difference}"
    );
    assert_eq!(flags(&["diff", &file]), "no difference\n");
    flags(&["apply", &more, "--note", "20 %", "--from-version", "1"]);
    assert!(rejected(&["apply", &file, "--from-version", "1"]).contains("is now at version 2"));
    flags(&["off", "banner"]);
    assert_eq!(eval("country=NL"), "the client's default value\n");
    assert!(
        flags(&["show"]).contains("DISABLED"),
        "the rest is as it was written"
    );
    assert!(rejected(&["off", "baner"]).contains("flag `baner` not found"));
    let history = flags(&["history"]);
    let notes: Vec<&str> = history
        .lines()
        .filter_map(|line| line.split('\t').nth(3))
        .collect();
    assert_eq!(notes, ["banner off", "20 %", ""]);
    assert!(flags(&["rollback", "1"]).contains("re-enabled: banner"));
    assert_eq!(flags(&["show"]).trim_end(), FILE);
    assert_eq!(eval("country=NL"), "true\n");
    let state = flags(&["list"]);
    assert!(
        state.starts_with("banner\ton\toff, with rules\toff on\n"),
        "{state}"
    );
    let invalid = FILE.replace("\"in\"", "\"is_in\"");
    let invalid = rejected(&["apply", &write(directory.path(), "wrong.json", &invalid)]);
    assert!(
        invalid.contains("line 7: flags.banner.targeting.if[0].is_in: unknown operator"),
        "{invalid}"
    );
    // Words of the command line have the types that programs send.
    let typed = r#"{"flags": {"a": {"variants": {"true": "yes", "false": "no"}, "targeting": {"===": [{"var": "vip"}, true]}}}}"#;
    let typed = write(directory.path(), "typed.json", typed);
    flags(&["apply", &typed, "--set", "typed"]);
    let eval_args = ["eval", "a", "--set", "typed", "--context", "vip=true"];
    assert_eq!(flags(&eval_args), "yes\n");
    flags(&["apply", &file, "--set", "staging"]);
    assert_eq!(flags(&["eval", "color", "--set", "staging"]), "0000ff\n");
}

#[test]
fn files_of_other_systems_are_applied_as_they_are() {
    let Some(engine) = Engine::start("flags-formats") else {
        return;
    };
    let directory = tempfile::tempdir().expect("a folder");
    let apply = |name: &str, text: &str| {
        let file = write(directory.path(), name, text);
        engine.out(&["flags", "apply", &file]);
    };
    let eval =
        |flag: &str, context: &str| engine.out(&["flags", "eval", flag, "--context", context]);
    let yaml = "\
flags:
  # Colleagues first.
  search:
    variants: {new: 2, old: 1}
    defaultVariant: old
    targeting:
      if: [{ends_with: [{var: email}, '@example.org']}, new]
  page:
    variants: {on: true, off: false}
    defaultVariant: off
    targeting:
      if: [{'==': [{variant_of: search}, new]}, on]
";
    apply("flags.yaml", yaml);
    assert_eq!(eval("page", "email=ann@example.org"), "true\n");
    assert_eq!(eval("page", "email=bo@example.com"), "false\n");
    let invalid = write(
        directory.path(),
        "wrong.yaml",
        &yaml.replace("variant_of: search", "variant_of: page"),
    );
    let invalid = engine.run_failing(&["flags", "apply", &invalid]).1;
    assert!(
        invalid.contains("line 12: flags.page.targeting")
            && invalid.contains("circular dependency"),
        "{invalid}"
    );
    let unleash = json!({"version": 2, "features": [{"name": "banner", "enabled": true, "strategies": [
        {"name": "default", "constraints": [{"contextName": "country", "operator": "IN", "values": ["NL", 7]}]},
        {"name": "flexibleRollout", "parameters": {"rollout": 0}},
    ]}]});
    let half = write(
        directory.path(),
        "half.json",
        &unleash
            .to_string()
            .replace("\"rollout\":0", "\"rollout\":0.5"),
    );
    let half = engine.run_failing(&["flags", "apply", &half]).1;
    assert!(half.contains("rollout: must be an integer"), "{half}");
    apply("unleash.json", &unleash.to_string());
    assert_eq!(eval("banner", "country=NL"), "true\n");
    assert_eq!(eval("banner", "country=DE"), "false\n");
    engine.out(&["flags", "off", "banner"]);
    assert_eq!(eval("banner", "country=NL"), "the client's default value\n");
    let growthbook = json!({"features": {"size": {"defaultValue": "small", "rules": [
        {"condition": {"plan": {"$in": ["pro"]}}, "force": "large"}
    ]}}});
    apply("growthbook.json", &growthbook.to_string());
    assert_eq!(eval("size", "plan=pro"), "large\n");
    assert_eq!(eval("size", "plan=free"), "small\n");
    assert!(
        engine
            .out(&["flags", "clients"])
            .contains("Unleash\tsize\tthe file is in GrowthBook format")
    );
}

#[test]
fn files_and_requests_that_would_be_misread_are_rejected() {
    let Some(engine) = Engine::start("flags-strict") else {
        return;
    };
    let directory = tempfile::tempdir().expect("a folder");
    let rollout = json!({"name": "flexibleRollout", "parameters": {"rollout": "50"}});
    let feature = |name| json!({"name": name, "enabled": true, "strategies": [rollout]});
    let file = json!({"features": [feature("shop.a"), feature("mail.a")]});
    engine.out(&[
        "flags",
        "apply",
        &write(directory.path(), "flags.json", &file.to_string()),
    ]);

    let encrypted = r#"{"status": 200, "features": {}, "encryptedFeatures": "AA==.AA=="}"#;
    let encrypted = write(directory.path(), "encrypted.json", encrypted);
    for command in ["apply", "propose", "diff"] {
        let (_, error) = engine.run_failing(&["flags", command, &encrypted]);
        assert!(error.contains("encryptedFeatures"), "{error}");
    }

    let send = |line: &str, body: &str| {
        let headers = [("Content-Type", "application/json")];
        request(engine.port, line, &headers, body.as_bytes())
    };
    let filtered = send("GET /api/client/features?namePrefix=mail", "").text();
    assert!(
        filtered.contains("mail.a") && !filtered.contains("shop.a"),
        "{filtered}"
    );

    let evaluate = "POST /ofrep/v1/evaluate/flags/shop.a";
    let values = [(); 40].map(|()| send(evaluate, "{}").text().contains(r#""value":true"#));
    assert!(
        values.contains(&true) && values.contains(&false),
        "each call draws anew"
    );

    for (response, name) in [
        (send(evaluate, r#"{"targetingKey": "ann"}"#), "targetingKey"),
        (send(&format!("{evaluate}?set=staging"), "{}"), "`set`"),
        (send("GET /api/client/features?tag=team:shop", ""), "`tag`"),
    ] {
        assert_eq!(response.status, 400, "{name}");
        assert!(response.text().contains(name), "{}", response.text());
    }
}

#[test]
fn drafts_apply_on_approval_and_protection_requires_api_keys() {
    let Some(engine) = Engine::start("flags-drafts") else {
        return;
    };
    let directory = tempfile::tempdir().expect("a folder");
    let file = write(directory.path(), "flags.json", FILE);
    let flags = |words: &[&str]| engine.out(&[&["flags"], words].concat());
    assert!(flags(&["propose", &file, "--note", "the banner"]).starts_with("draft 1: "));
    assert!(
        engine
            .run_failing(&["flags", "eval", "color"])
            .1
            .contains("flag set `default` not found")
    );
    let drafts = flags(&["drafts"]);
    assert!(
        drafts.contains("default\tfrom version 0") && drafts.contains("the banner"),
        "{drafts}"
    );
    assert!(flags(&["review", "1"]).contains("banner added\n"));
    assert!(flags(&["approve", "1"]).starts_with("version 1 of `default` is active"));
    assert_eq!(flags(&["eval", "color"]), "0000ff\n");
    assert_eq!(flags(&["drafts"]), "");
    // Of two drafts from one version, only one comes into force.
    for (number, color) in [("2", "00ff00"), ("3", "ff00ff")] {
        let file = write(directory.path(), "new.json", &FILE.replace("0000ff", color));
        assert!(flags(&["propose", &file]).starts_with(&format!("draft {number}: ")));
    }
    flags(&["approve", "3"]);
    let late = engine.run_failing(&["flags", "approve", "2"]).1;
    assert!(late.contains("is now at version 2"), "{late}");
    flags(&["withdraw", "2"]);
    let nobody = engine.run_failing(&["flags", "protect", "default"]).1;
    assert!(
        nobody.contains("requires API keys to identify users"),
        "{nobody}"
    );
}

#[test]
fn changes_replicate_to_all_nodes_and_notify_listeners() {
    let Some(mut nodes) = Engine::cluster("flags-cluster", 3) else {
        return;
    };
    let directory = tempfile::tempdir().expect("a folder");
    let file = write(directory.path(), "flags.json", FILE);
    nodes[0].out(&["flags", "apply", &file, "--set", "shop"]);
    let mut stream = TcpStream::connect(("127.0.0.1", nodes[1].port)).expect("it listens");
    let head = "GET /ofrep/v1/events?set=shop HTTP/1.1\r\nhost: a\r\nconnection: close\r\naccept: text/event-stream\r\n\r\n";
    stream.write_all(head.as_bytes()).expect("sent");
    let mut lines = BufReader::new(stream)
        .lines()
        .map(|line| line.expect("a line"));
    assert!(lines.any(|line| line.is_empty()), "the end of the head");
    nodes[2].out(&["flags", "off", "banner", "--set", "shop"]);
    let event = lines
        .find(|line| line.contains("refetchEvaluation"))
        .expect("an event");
    assert!(
        event.contains("refetchEvaluation") && event.contains("\"etag\":\"2\""),
        "{event}"
    );
    for node in &nodes {
        let words = [
            "flags",
            "eval",
            "banner",
            "--context",
            "country=NL",
            "--at-least",
            "2",
            "--set",
            "shop",
        ];
        assert!(node.out(&words).contains("the client's default value"));
    }
    let later = ["flags", "eval", "banner", "--set", "shop"];
    let later =
        nodes[0].run_failing(&[&later[..], &["--at-least", "9", "--timeout", "1s"]].concat());
    assert!(
        later.1.contains("latest version of the flag set is 2"),
        "{later:?}"
    );
    nodes[0].restart();
    let history = ["flags", "history", "--set", "shop"];
    assert!(nodes[0].out(&history).starts_with("2\t"));
    // A node that is left alone may miss changes, and lets its listeners go.
    nodes.remove(2);
    nodes.remove(0);
    assert!(lines.all(|line| !line.starts_with("data:")));
}

/// A case that flagd's own evaluators in other programs may evaluate differently: they hash users in other ways.
fn is_hashed_otherwise(case: &Value, is_python: bool) -> bool {
    let is_rollout = case["flag"]
        .as_str()
        .is_some_and(|flag| flag.contains("rollout"));
    is_rollout && (is_python || !case["context"].to_string().is_ascii())
}

#[test]
fn official_providers_give_the_right_results() {
    if holdfast_fixtures::left_out() {
        return;
    }
    let python = env::var_os("HOLDFAST_OPENFEATURE").map(PathBuf::from);
    let node = env::var_os("HOLDFAST_OPENFEATURE_NODE").map(PathBuf::from);
    let (Some(python), Some(node)) = (python, node) else {
        return skip(
            "OpenFeature's providers: HOLDFAST_OPENFEATURE and HOLDFAST_OPENFEATURE_NODE do not name them",
        );
    };
    let Some(data) = public("flags/flagd/evaluator-cases.json") else {
        return;
    };
    let Some(engine) = Engine::start("flags-openfeature") else {
        return;
    };
    let directory = tempfile::tempdir().expect("a folder");
    let data = fs::read_to_string(data).expect("a readable file");
    let data: Value = serde_json::from_str(&data).expect("JSON");
    let set = write(directory.path(), "set.json", &data["flagSet"].to_string());
    engine.out(&["flags", "apply", &set]);
    let cases = data["cases"].as_array().expect("cases").clone();
    let scripts = Path::new(env!("CARGO_MANIFEST_DIR")).join("tests");
    let port = engine.port.to_string();
    let evaluate = |is_python: bool, face: &str, cases: &[Value]| {
        let file = write(directory.path(), "cases.json", &json!(cases).to_string());
        let mut command = if is_python {
            Command::new(python.join("bin/python3"))
        } else {
            Command::new("node")
        };
        if is_python {
            command.arg(scripts.join("providers.py"));
        } else {
            command.arg(scripts.join("providers.mjs")).arg(&node);
        };
        let output = command
            .args([face, &port, &file])
            .output()
            .expect("it runs");
        let errors = String::from_utf8_lossy(&output.stderr).into_owned();
        (String::from_utf8_lossy(&output.stdout).into_owned(), errors)
    };
    let all = format!("{} right\n", cases.len());
    for is_python in [true, false] {
        for face in ["ofrep", "flagd"] {
            let (output, errors) = evaluate(is_python, face, &cases);
            assert_eq!(output, all, "{face}, Python: {is_python}: {errors}");
        }
    }
    let own: Vec<Value> = cases
        .iter()
        .filter(|case| !is_hashed_otherwise(case, false))
        .cloned()
        .collect();
    let (output, errors) = evaluate(false, "in-process", &own);
    assert_eq!(output, format!("{} right\n", own.len()), "{errors}");
    // The evaluator for Python is not given the flags with percentages.
    let own: Vec<Value> = cases
        .iter()
        .filter(|case| !is_hashed_otherwise(case, true))
        .cloned()
        .collect();
    let (output, errors) = evaluate(true, "in-process", &own);
    assert_eq!(output, format!("{} right\n", own.len()), "{errors}");
    // Nor does it get any that come later.
    let mut follower = Command::new(python.join("bin/python3"));
    let follower = follower.arg(scripts.join("follower.py")).arg(&port);
    let mut follower = follower.stdout(Stdio::piped()).spawn().expect("it runs");
    let output = follower.stdout.take().expect("it is piped");
    let output = BufReader::new(output).lines();
    let mut output = output.map(|line| line.expect("a line"));
    assert!(
        output
            .next()
            .is_some_and(|flags| !flags.contains("rollout"))
    );
    engine.out(&[
        "flags",
        "apply",
        &write(directory.path(), "rollout.json", FILE),
    ]);
    assert_eq!(output.next().as_deref(), Some("color"));
    follower.kill().expect("it runs");
    follower.wait().expect("it is our child");
}

#[test]
fn a_retry_returns_the_first_reply_after_the_flag_is_removed() {
    let Some(engine) = Engine::start("flags") else {
        return;
    };
    let directory = tempfile::tempdir().expect("a folder");
    let apply = |text| {
        engine.out(&[
            "flags",
            "apply",
            &write(directory.path(), "flags.json", text),
        ])
    };
    let switch_off = |key| {
        let headers = [
            ("Content-Type", "application/json"),
            ("Idempotency-Key", key),
        ];
        request(engine.port, "POST /v1/flags/off/banner", &headers, b"{}")
    };

    apply(FILE);
    let first = switch_off("first");
    assert_eq!(first.status, 200);
    apply(&FILE.replace("banner", "footer"));

    let retry = switch_off("first");
    assert_eq!(retry.text(), first.text());
    assert_eq!(retry.header("Idempotent-Replayed"), "true");
    assert_eq!(switch_off("second").status, 404);
}
