//! The service as its users reach it: the command line, and Riak's client.

use base64::{Engine as _, engine::general_purpose::STANDARD as BASE64};
use holdfast_fixtures::{Engine, Response, request, skip};
use rand_chacha::{
    ChaCha8Rng,
    rand_core::{Rng, SeedableRng},
};
use serde_json::{Value, json};
use std::{path::PathBuf, process::Command};

const PLAIN: (&str, &str) = ("Content-Type", "text/plain");
const JSON: (&str, &str) = ("Content-Type", "application/json");
const LAMP: &str = "/buckets/shop/keys/lamp";

/// The context at the end of what `clocks get` prints, and the values before it.
fn get(engine: &Engine, key: &str) -> (String, String) {
    let text = engine.out(&["clocks", "get", key]);
    let (values, context) = text.rsplit_once("context ").expect("a context");
    (values.to_owned(), context.trim().to_owned())
}

#[test]
fn write_supersedes_only_the_values_in_its_causal_context() {
    let Some(engine) = Engine::start("clocks-keys") else {
        return;
    };
    let put = |words: &[&str]| engine.out(&[&["clocks", "put"], words].concat());
    put(&["cart", r#"["milk"]"#]);
    put(&["cart", r#"["bread","milk"]"#]);
    let (values, context) = get(&engine, "cart");
    assert_eq!(values, "[\"milk\"]\n[\"bread\",\"milk\"]\n");
    engine.out(&["clocks", "resolve", "cart", "union"]);
    assert_eq!(get(&engine, "cart").0, "[\"milk\",\"bread\"]\n");
    // Its author has not seen the resolved value.
    put(&["cart", "[]", "--context", &context]);
    assert_eq!(get(&engine, "cart").0, "[\"milk\",\"bread\"]\n[]\n");
    engine.out(&["clocks", "resolve", "cart", "last_writer"]);
    let (values, newest) = get(&engine, "cart");
    assert_eq!(values, "[]\n");
    engine.out(&["clocks", "delete", "cart", "--context", &newest]);
    assert_eq!(get(&engine, "cart").0, "");
    assert_eq!(engine.out(&["clocks", "keys"]), "");
    put(&["cart", "new"]);
    put(&["cart", "old", "--context", &newest]);
    assert_eq!(
        get(&engine, "cart").0,
        "new\nold\n",
        "old contexts cover nothing new"
    );
    // A value that nobody has read stays, also when its neighbour's author writes again.
    let output = put(&["list", "one"]);
    assert!(output.contains("context"), "{output}");
    let (_, first) = get(&engine, "list");
    assert!(!put(&["list", "two"]).contains("context"));
    let output = engine.out(&["clocks", "delete", "list", "--context", &first]);
    assert!(
        !output.contains("context"),
        "it would cover a value that nobody has read: {output}"
    );
    put(&["bytes", "/w==", "--is-base64"]);
    put(&["bytes", "1.10"]);
    let rejected = engine.run_failing(&["clocks", "resolve", "bytes", "keep_all"]);
    assert!(rejected.1.contains("not text"), "{rejected:?}");
    let rejected = engine.run_failing(&["clocks", "resolve", "bytes", "greatest"]);
    assert!(
        rejected.1.contains("cannot choose the greatest"),
        "{rejected:?}"
    );
    put(&["prices", "1.10"]);
    put(&["prices", "007"]);
    engine.out(&["clocks", "resolve", "prices", "keep_all"]);
    assert_eq!(get(&engine, "prices").0, "[\"1.10\",\"007\"]\n");
    let forged = [
        "clocks",
        "put",
        "a/b",
        "x",
        "--content-type",
        "text/plain\r\nX: 1",
    ];
    assert!(engine.run_failing(&forged).1.contains("content_type"));
    put(&["a/b", "with a slash"]);
    assert_eq!(get(&engine, "a/b").0, "with a slash\n");
    for (key, context, output) in [
        ("other", &*context, "of another key"),
        ("cart", &context[1..], "corrupt"),
        ("cart", "", "corrupt"),
    ] {
        let rejected = engine.run_failing(&["clocks", "put", key, "x", "--context", context]);
        assert!(
            rejected.0 == Some(1) && rejected.1.contains(output),
            "{rejected:?}"
        );
    }
}

#[test]
fn events_are_listed_in_causal_order() {
    let Some(engine) = Engine::start("clocks-events") else {
        return;
    };
    let record = ["clocks", "record", "demo"];
    let written = r#"{"host":"db","clock":{"db":1,"web":1},"text":"row written"}"#;
    let arrives = r#"{"host":"web","clock":{"web":1},"text":"request arrives"}"#;
    let timer = r#"{"host":"web","clock":{"web":2},"text":"timer"}"#;
    let all = [&record[..], &[written, arrives, timer]].concat();
    assert_eq!(engine.out(&all), "added    3\n");
    assert_eq!(engine.out(&all), "added    0\n", "sent twice");
    let log = "request arrives\nweb {\"web\":1}\nrow written\ndb {\"db\":1,\"web\":1}\ntimer\nweb {\"web\":2}\n";
    assert_eq!(engine.out(&["clocks", "log", "demo"]), log);
    for (first, second, order) in [
        ("web:1", "db:1", "before"),
        ("db:1", "web:1", "after"),
        ("web:2", "db:1", "concurrent"),
        ("db:1", "db:1", "same"),
    ] {
        let output = engine.out(&["clocks", "order", "demo", first, second]);
        assert_eq!(output, format!("order    {order}\n"), "{first} {second}");
    }
    for (event, output) in [
        (
            r#"{"host":"db","clock":{"db":"1"},"text":"x"}"#,
            "events[0].clock",
        ),
        (r#"{"host":"db","clock":{"web":1},"text":"x"}"#, "for `db`"),
        (
            r#"{"host":"db","clock":{"db":1},"text":"x"}"#,
            "a different event 1",
        ),
        (
            r#"{"host":"a b","clock":{"a b":1},"text":"x"}"#,
            "whitespace",
        ),
        (
            r#"{"host":"a","clock":{"a":9223372036854775808},"text":"x"}"#,
            "2^63",
        ),
    ] {
        let rejected = engine.run_failing(&[&record[..], &[event]].concat());
        assert!(rejected.1.contains(output), "{rejected:?}");
    }
}

#[test]
fn riaks_client_works_unchanged() {
    if holdfast_fixtures::left_out() {
        return;
    }
    let Some(client) = std::env::var_os("HOLDFAST_RIAK").map(PathBuf::from) else {
        return skip("Riak's client: HOLDFAST_RIAK does not name it");
    };
    let Some(engine) = Engine::start("clocks-riak") else {
        return;
    };
    let script = concat!(env!("CARGO_MANIFEST_DIR"), "/tests/riak_client.py");
    let mut python = Command::new(client.join("bin/python3"));
    let output = python.args([script, &engine.port.to_string()]).output();
    let output = output.expect("Python runs");
    assert!(
        output.status.success(),
        "{}",
        String::from_utf8_lossy(&output.stderr)
    );
}

/// Sends a request for the key `lamp`. A `PUT` writes `value`.
fn lamp(port: u16, method: &str, headers: &[(&str, &str)], value: &str) -> Response {
    let headers = [headers, &[PLAIN]].concat();
    let body = if method == "PUT" { value } else { "" };
    request(port, &format!("{method} {LAMP}"), &headers, body.as_bytes())
}

#[test]
fn riak_preconditions_guard_writes_and_deletes() {
    let Some(engine) = Engine::start("clocks-preconditions") else {
        return;
    };
    let send = |method, headers: &[(&str, &str)], value| lamp(engine.port, method, headers, value);
    send("PUT", &[], "first");
    let old = send("GET", &[], "");
    send(
        "PUT",
        &[("X-Riak-Vclock", old.header("X-Riak-Vclock"))],
        "newer",
    );
    let new = send("GET", &[], "");

    let long_ago = "Sun, 06 Nov 1994 08:49:37 GMT";
    for (name, value, status) in [
        ("If-Match", old.header("ETag"), 412),
        ("If-None-Match", new.header("ETag"), 412),
        ("If-None-Match", "*", 412),
        ("If-Unmodified-Since", long_ago, 412),
        ("If-Unmodified-Since", "yesterday", 400),
        ("X-Riak-If-Not-Modified", old.header("X-Riak-Vclock"), 409),
    ] {
        for method in ["PUT", "DELETE"] {
            let response = send(method, &[(name, value)], "late");
            assert_eq!(response.status, status, "{method} {name}: {value}");
            assert_eq!(send("GET", &[], "").text(), "newer");
        }
    }
    for (name, value, status) in [
        ("If-None-Match", new.header("ETag"), 304),
        ("If-Modified-Since", new.header("Last-Modified"), 304),
        ("If-Modified-Since", long_ago, 200),
        ("If-Unmodified-Since", long_ago, 412),
    ] {
        assert_eq!(send("GET", &[(name, value)], "").status, status, "{name}");
    }

    for (name, source) in [
        ("If-Match", "ETag"),
        ("If-Unmodified-Since", "Last-Modified"),
        ("X-Riak-If-Not-Modified", "X-Riak-Vclock"),
    ] {
        for (method, afterwards) in [("PUT", 300), ("DELETE", 404)] {
            send("DELETE", &[], "");
            send("PUT", &[], "current");
            let current = send("GET", &[], "");
            let response = send(method, &[(name, current.header(source))], "next");
            assert_eq!(response.status, 204, "{method} {name}");
            assert_eq!(send("GET", &[], "").status, afterwards, "{method} {name}");
        }
    }
}

#[test]
#[allow(clippy::disallowed_methods, reason = "concurrent clients are threads")]
fn one_of_several_concurrent_conditional_writes_succeeds() {
    let Some(engine) = Engine::start("clocks-concurrent") else {
        return;
    };
    let port = engine.port;
    lamp(port, "PUT", &[], "first");
    let read = lamp(port, "GET", &[], "");
    let headers = [
        ("If-Match", read.header("ETag")),
        ("X-Riak-Vclock", read.header("X-Riak-Vclock")),
    ];

    let mut statuses = std::thread::scope(|scope| {
        let writers = [(); 8].map(|()| scope.spawn(|| lamp(port, "PUT", &headers, "next").status));
        writers.map(|writer| writer.join().expect("a response"))
    });

    statuses.sort_unstable();
    assert_eq!(statuses, [204, 412, 412, 412, 412, 412, 412, 412]);
    assert_eq!(lamp(port, "GET", &[], "").text(), "next");
}

#[test]
fn riak_options_are_honoured_or_rejected_by_name() {
    let Some(engine) = Engine::start("clocks-options") else {
        return;
    };
    let send = |line: &str, headers: &[(&str, &str)], body: &str| {
        request(engine.port, line, headers, body.as_bytes())
    };
    let link = r#"</buckets/shop/keys/bulb>; riaktag="needs""#;
    let line = format!("PUT {LAMP}?w=all&dw=2&timeout=500&returnbody=true");
    let stored = send(&line, &[PLAIN, ("Link", link)], "first");
    assert_eq!(stored.header("Link"), link);
    let twice = send(
        "PUT /buckets/shop/keys/two?returnbody=true",
        &[PLAIN, ("Link", link), ("Link", link)],
        "",
    );
    assert_eq!(twice.header("Link"), format!("{link}, {link}"));
    assert_eq!(send(&format!("GET {LAMP}?vtag=1"), &[], "").status, 404);

    let props = "/buckets/shop/props";
    let current = send(&format!("GET {props}"), &[], "").text();
    assert_eq!(send(&format!("PUT {props}"), &[JSON], &current).status, 204);
    assert_eq!(
        send(&format!("PUT {props}"), &[PLAIN], &current).status,
        415
    );

    let set = |body| send(&format!("PUT {props}"), &[JSON], body);
    let put = |name, value| lamp(engine.port, "PUT", &[(name, value)], "");
    for (response, name) in [
        (send(&format!("DELETE {LAMP}?vtag=1"), &[], ""), "vtag"),
        (send(&format!("DELETE {LAMP}?rw=most"), &[], ""), "rw=most"),
        (send(&format!("PUT {LAMP}?asis=true"), &[PLAIN], ""), "asis"),
        (
            send("GET /buckets/shop/keys?max_results=1", &[], ""),
            "max_results",
        ),
        (send("GET /buckets?prefix=s", &[], ""), "prefix"),
        (put("X-Riak-Deleted", "true"), "x-riak-deleted"),
        (put("X-Riak-Index-age_int", "1"), "x-riak-index-age_int"),
        (put("Content-Range", "bytes 0-1/5"), "content-range"),
        (set(r#"{"props": {"n_val": 5}}"#), "n_val"),
        (set(r#"{"props": {"allow_mult": "false"}}"#), "allow_mult"),
        (set(r#"{"props": {"w": "most"}}"#), "`w`"),
        (
            set(r#"{"props": {"precommit": [{"name": "check"}]}}"#),
            "precommit",
        ),
        (set(r#"{"allow_mult": false}"#), "props"),
    ] {
        assert_eq!(response.status, 400, "{name}");
        assert!(response.text().contains(name), "{}", response.text());
    }
    assert_eq!(lamp(engine.port, "GET", &[], "").text(), "first");
}

/// Up to eight characters that are special in URLs, JSON, headers or SQL, or are not ASCII.
fn random_text(rng: &mut ChaCha8Rng) -> String {
    let alphabet: Vec<char> = "a0 +%/:?#&=.-\"'\\\n\r\t\u{7f}üß\u{2028}\u{feff}😀"
        .chars()
        .collect();
    let length = 1 + rng.next_u32() % 8;
    (0..length)
        .map(|_| alphabet[rng.next_u32() as usize % alphabet.len()])
        .collect()
}

fn escaped(text: &str) -> String {
    text.bytes().map(|byte| format!("%{byte:02X}")).collect()
}

fn parsed(response: &Response) -> Value {
    assert_eq!(response.status, 200, "{}", response.text());
    serde_json::from_slice(&response.body).expect("JSON")
}

#[test]
fn any_value_written_through_one_interface_is_read_through_all() {
    let Some(engine) = Engine::start("clocks-round-trip") else {
        return;
    };
    let get = |path: &str| request(engine.port, &format!("GET {path}"), &[], b"");
    let mut rng = ChaCha8Rng::seed_from_u64(59);
    for round in 0..36 {
        let key = random_text(&mut rng);
        let value = match rng.next_u32() % 4 {
            0 => Vec::new(),
            1 => rng.next_u64().to_le_bytes().to_vec(),
            _ => random_text(&mut rng).into_bytes(),
        };
        let name = format!("b{round}/{key}");
        let riak = format!("/buckets/b{round}/keys/{}", escaped(&key));
        let rest = format!("/v1/clocks/keys/{}", escaped(&name));

        let encoded = BASE64.encode(&value);
        if round % 3 == 0 {
            let written = request(engine.port, &format!("PUT {riak}"), &[PLAIN], &value);
            assert_eq!(written.status, 204, "{name:?}");
        } else if round % 3 == 1 {
            let body = json!({"value": encoded, "is_base64": true}).to_string();
            parsed(&request(
                engine.port,
                &format!("PUT {rest}"),
                &[JSON],
                body.as_bytes(),
            ));
        } else {
            engine.out(&["clocks", "put", &name, &encoded, "--is-base64"]);
        }

        let text = String::from_utf8(value.clone()).unwrap_or(encoded);
        assert_eq!(get(&riak).body, value, "{name:?}");
        assert_eq!(parsed(&get(&rest))["values"][0]["value"], text, "{name:?}");
        assert_eq!(self::get(&engine, &name).0, format!("{text}\n"), "{name:?}");
        let listed = parsed(&get(&format!("/buckets/b{round}/keys?keys=true")));
        assert_eq!(listed["keys"], json!([key]));
        let all = parsed(&get("/v1/clocks/keys"));
        assert!(all["keys"].as_array().expect("keys").contains(&json!(name)));
    }
}

#[test]
fn small_quorums_work_in_a_minority_and_merge_later() {
    let Some(mut nodes) = Engine::cluster("clocks-minority", 5) else {
        return;
    };
    let near = nodes[0].port;
    let far = nodes[1].port;
    let send = |port, line: &str, body: &str| request(port, line, &[PLAIN], body.as_bytes());
    let props = request(
        near,
        "PUT /buckets/shop/props",
        &[JSON],
        br#"{"props": {"w": 1}}"#,
    );
    assert_eq!(props.status, 204);
    assert_eq!(send(near, &format!("PUT {LAMP}?w=all"), "old").status, 204);
    let old = send(far, &format!("GET {LAMP}?r=1"), "");
    assert_eq!(old.text(), "old");
    nodes[2..].iter_mut().for_each(Engine::kill);

    let context = ("X-Riak-Vclock", old.header("X-Riak-Vclock"));
    assert_eq!(
        lamp(near, "PUT", &[context], "near").status,
        204,
        "the bucket's default"
    );
    assert_eq!(send(far, &format!("GET {LAMP}?r=2"), "").text(), "near");
    assert_eq!(lamp(far, "PUT", &[context], "far").status, 204);
    assert_eq!(send(near, &format!("GET {LAMP}?r=2"), "").status, 300);
    assert_eq!(
        send(near, "POST /buckets/shop/counters/sold?w=2", "3").status,
        204
    );
    assert_eq!(
        send(
            far,
            "POST /buckets/shop/counters/sold?returnvalue=true",
            "4"
        )
        .text(),
        "7"
    );
    assert_eq!(
        send(near, &format!("GET {LAMP}?timeout=200"), "").status / 100,
        5
    );

    let rejected = send(far, "DELETE /buckets/shop/keys/sold", "");
    assert_eq!(rejected.status, 400, "the bucket's default");
    assert!(
        rejected.text().contains("`w=quorum`"),
        "{}",
        rejected.text()
    );

    // The other node has copies of everything that this one has acknowledged.
    nodes[0].kill();
    nodes[2..].iter_mut().for_each(Engine::restart);
    nodes[2].out(&["kv", "list", "--timeout", "60s"]);
    while send(nodes[2].port, "GET /buckets/shop/counters/sold", "").text() != "7" {}
    // Concurrent writes are listed in the order in which they were merged.
    let (values, _) = get(&nodes[2], "shop/lamp");
    assert!(
        ["near\nfar\n", "far\nnear\n"].contains(&values.as_str()),
        "{values}"
    );

    // A delete includes the increments that its node has acknowledged.
    send(far, "POST /buckets/shop/counters/sold", "1");
    assert_eq!(
        send(far, "DELETE /buckets/shop/keys/sold?w=quorum", "").status,
        204
    );
    assert_eq!(
        send(far, "GET /buckets/shop/counters/sold?r=1", "").status,
        404
    );
}

#[test]
fn a_bucket_without_siblings_keeps_the_last_value() {
    let Some(engine) = Engine::start("clocks-buckets") else {
        return;
    };
    let props = |method: &str, body: &str| {
        request(
            engine.port,
            &format!("{method} /buckets/shop/props"),
            &[JSON],
            body.as_bytes(),
        )
    };
    lamp(engine.port, "PUT", &[], "first");
    lamp(engine.port, "PUT", &[], "second");

    assert_eq!(
        props("PUT", r#"{"props": {"allow_mult": false}}"#).status,
        204
    );
    assert_eq!(parsed(&props("GET", ""))["props"]["allow_mult"], false);
    assert_eq!(lamp(engine.port, "GET", &[], "").text(), "second");
    lamp(engine.port, "PUT", &[], "third");
    assert_eq!(get(&engine, "shop/lamp").0, "third\n");

    assert_eq!(props("DELETE", "").status, 204);
    lamp(engine.port, "PUT", &[], "fourth");
    assert_eq!(lamp(engine.port, "GET", &[], "").status, 300);
}

#[test]
fn counters_are_listed_and_deleted() {
    let Some(engine) = Engine::start("clocks-counters") else {
        return;
    };
    let send = |line: &str, body: &str| request(engine.port, line, &[PLAIN], body.as_bytes());
    let keys = || parsed(&send("GET /buckets/shop/keys?keys=true", ""))["keys"].clone();
    let buckets = || parsed(&send("GET /buckets?buckets=true", ""))["buckets"].clone();
    let counter = |key: &str| send(&format!("GET /buckets/shop/counters/{key}"), "");
    send("POST /buckets/shop/counters/sold", "5");
    assert_eq!((keys(), buckets()), (json!(["sold"]), json!(["shop"])));

    // A vector clock names values, so the key's counter stays.
    send("POST /buckets/shop/counters/lamp", "2");
    lamp(engine.port, "PUT", &[], "first");
    assert_eq!(keys(), json!(["lamp", "sold"]));
    let read = lamp(engine.port, "GET", &[], "");
    let context = ("X-Riak-Vclock", read.header("X-Riak-Vclock"));
    assert_eq!(lamp(engine.port, "DELETE", &[context], "").status, 204);
    assert_eq!(counter("lamp").text(), "2");

    lamp(engine.port, "PUT", &[], "second");
    assert_eq!(lamp(engine.port, "DELETE", &[], "").status, 204);
    assert_eq!(lamp(engine.port, "GET", &[], "").status, 404);
    assert_eq!(counter("lamp").status, 404);

    for status in [204, 404] {
        assert_eq!(send("DELETE /buckets/shop/keys/sold", "").status, status);
    }
    assert_eq!((keys(), buckets()), (json!([]), json!([])));
    send("POST /buckets/shop/counters/sold", "1");
    assert_eq!(counter("sold").text(), "1");
}
