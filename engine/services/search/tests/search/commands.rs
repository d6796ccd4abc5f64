//! `engine search`, from files to answers and on to another cluster.

use crate::{elastic, text};
use holdfast_fixtures::Engine;
use serde_json::{Value, json};
use std::fs;

const BOOKS: &str = "id;title;year;price\n1;Quiet rivers;1999;9,50\n2;A loud river;2001;20\n3;broken;row;with;more\n4;Mountain climbing;2001;n/a\n";

fn query(node: &Engine, arguments: &[&str]) -> Value {
    node.out(&[&["search", "query", "--json", "books"], arguments].concat())
        .parse()
        .expect("JSON")
}

#[test]
fn files_are_indexed_searched_and_exported() {
    let (Some(node), Some(other)) = (
        Engine::start("search-commands"),
        Engine::start("search-target"),
    ) else {
        return;
    };
    let directory = node.data_dir().join("files").display().to_string();
    fs::create_dir(&directory).expect("a folder");
    for (name, content) in [
        ("books.csv", BOOKS),
        ("page.html", "<title>Boats</title><p>On the river"),
        ("logo.png", "\0"),
        (".hidden", "river"),
    ] {
        fs::write(format!("{directory}/{name}"), content).expect("a file");
    }
    let (code, stderr) = node.run_failing(&[
        "search",
        "index",
        "books",
        &directory,
        "--language",
        "english",
    ]);
    assert!(
        code == Some(1) && stderr.contains("books.csv, line 4: the row has 5 cells"),
        "{stderr}"
    );

    let first = query(
        &node,
        &[
            "the AND river",
            "--sort",
            "price",
            "--size",
            "1",
            "--facets",
            "year",
        ],
    );
    assert_eq!(
        (&first["total"], &first["hits"][0]["highlights"]),
        (&json!(3), &json!({"title": ["Quiet <em>rivers</em>"]}))
    );
    assert_eq!(
        first["facets"]["year"],
        json!([{"value": "1999", "documents": 1}, {"value": "2001", "documents": 1}])
    );
    node.out(&["search", "delete", "books", "2"]);
    assert_eq!(
        query(
            &node,
            &[
                "river",
                "--sort",
                "price",
                &format!("--after={}", text(&first["after"]))
            ]
        )["hits"][0]["id"],
        "2"
    );
    assert_eq!(
        [
            &query(&node, &["loud"])["total"],
            &query(&node, &["loud", "--version", "4"])["total"]
        ],
        [0, 1]
    );
    assert_eq!(
        query(&node, &["title:montain AND climbng"])["did_you_mean"],
        "title:mountain AND climbing"
    );
    assert_eq!(
        node.out(&["search", "complete", "books", "go climbi"]),
        "go climbing\n"
    );
    assert!(
        node.run_failing(&["search", "query", "books", "titel:x"])
            .1
            .contains("did you mean [title]?")
    );

    check_exports(&node, &other, &directory);
}

fn check_exports(node: &Engine, other: &Engine, directory: &str) {
    let export = [
        "search",
        "export",
        &format!("http://127.0.0.1:{}/elasticsearch", other.port),
    ];
    assert_eq!(node.out(&export), "books: 3 copied\n");
    assert_eq!(
        query(other, &["rivers"])["hits"],
        query(node, &["rivers"])["hits"]
    );
    assert!(node.run_failing(&export).1.contains("already exists"));

    let file = format!("{directory}/all.ndjson");
    node.out(&["search", "export", &file]);
    other.out(&["search", "drop", "books"]);
    elastic(
        other,
        "PUT",
        "books",
        fs::read_to_string(format!("{file}.books.json")).expect("the definition"),
    );
    other.out(&["search", "index", "books", &file]);
    assert_eq!(
        query(other, &["rivers"])["hits"],
        query(node, &["rivers"])["hits"]
    );
}

#[test]
fn the_commands_of_the_manual_work() {
    let Some(node) = Engine::start("search-manual") else {
        return;
    };
    let blocks: Vec<&str> = include_str!("../../README.md").split("```").collect();
    let address = format!("127.0.0.1:{}", node.port);
    let script = [blocks[1], blocks[3]]
        .map(|block| block.trim_start_matches("sh"))
        .concat()
        .replace("engine serve &", "")
        .replace("localhost:7480", &address);
    let script = script.replace(
        "engine ",
        &format!("\"$HOLDFAST_ENGINE\" --endpoint {address} "),
    );
    let output = std::process::Command::new("bash")
        .args(["-ec", &script])
        .current_dir(node.data_dir())
        .output()
        .expect("there is bash");
    let stdout = String::from_utf8_lossy(&output.stdout);
    assert!(
        stdout.contains("title: Loud *rivers*\nyear: 2001 (1)")
            && stdout.contains(r#""created":1,"replaced":0,"deleted":1"#),
        "{output:?}"
    );
    elastic(&node, "PUT", "places", blocks[5].trim_start_matches("json"));
}
