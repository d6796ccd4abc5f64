//! Queries, patterns and scores beside Lucene's own, and the ranking on Cranfield.

use crate::{Random, elastic, items, put_all, text};
use holdfast_fixtures::{Engine, public, skip};
use holdfast_fulltext::Definition;
use holdfast_lucene::{Case, Operator, Parser, Pattern, Syntax};
use holdfast_search::import::decode_found;
use serde_json::{Value, json};
use std::{
    assert_matches, fs,
    io::Write,
    process::{Command, Stdio},
};

/// The files of Debian's `liblucene8-java`.
const JARS: [&str; 3] = ["core", "queryparser", "analyzers-common"];

fn query_lucene(requests: impl Iterator<Item = String>) -> Option<Vec<String>> {
    if holdfast_fixtures::left_out() {
        return None;
    }
    let jars = JARS.map(|jar| {
        format!("/usr/share/maven-repo/org/apache/lucene/lucene-{jar}/8.x/lucene-{jar}-8.x.jar")
    });
    if fs::metadata(&jars[0]).is_err() || Command::new("javac").arg("-version").output().is_err() {
        skip("search: there is no Lucene, or no Java compiler");
        return None;
    }
    let mut java = Command::new("java");
    java.args([
        "-XX:TieredStopAtLevel=1",
        "-cp",
        &jars.join(":"),
        concat!(env!("CARGO_MANIFEST_DIR"), "/tests/search/Oracle.java"),
    ]);
    let mut java = java
        .stdin(Stdio::piped())
        .stdout(Stdio::piped())
        .spawn()
        .expect("it starts");
    java.stdin
        .take()
        .expect("a pipe")
        .write_all(
            requests
                .map(|request| request + "\0")
                .collect::<String>()
                .as_bytes(),
        )
        .expect("it reads");
    let output = java.wait_with_output().expect("it ends");
    assert!(output.status.success());
    Some(
        String::from_utf8_lossy(&output.stdout)
            .split_terminator('\0')
            .map(str::to_owned)
            .collect(),
    )
}

/// Compares our answer to each request with Lucene's.
fn compare(cases: Vec<(String, String)>) {
    let Some(theirs) = query_lucene(cases.iter().map(|(request, _)| request.clone())) else {
        return;
    };
    let mut mismatches: Vec<String> = cases
        .iter()
        .zip(&theirs)
        .filter(|((_, ours), theirs)| ours != *theirs)
        .map(|case| format!("{case:?}"))
        .collect();
    mismatches.sort_by_key(String::len);
    assert!(
        mismatches.is_empty(),
        "{} differ (request, ours, Lucene's):\n{}",
        mismatches.len(),
        mismatches[..mismatches.len().min(25)].join("\n")
    );
    assert!(
        theirs
            .iter()
            .filter(|response| *response != "refused")
            .count()
            > cases.len() / 3
    );
}

#[test]
fn random_queries_print_as_lucene_prints_them() {
    let words = "a,Bc,wi-fi,É,42,日本,it's,x.y, , , , , , a , b , AND , OR , NOT , -, +,f:,(a b),\"a B\",[a TO B},\"a\"~3";
    let marks = r#"&&,||,|,!,-,+,(,),(,),",",*,?,~,~1,~0.6,~1.5,^2,^0.0001,^,:,*:*,[,],{,}, TO ,/,/A+/,\,\*,\ ,\u0041,\u12,1,."#;
    let words: Vec<&str> = words.split(',').collect();
    let all: Vec<&str> = marks
        .split(',')
        .chain(words.clone())
        .chain(["\t", "\u{3000}"])
        .collect();
    let mut random = Random::new();
    let index = Definition::new(&Value::Null, &Value::Null).expect("it is empty");
    let case = |number: usize| {
        let query = random.text(
            if number.is_multiple_of(4) {
                &words
            } else {
                &all
            },
            10,
        );
        let name = random.pick(&["simple", "whitespace", "standard"]);
        let syntax = random.pick(&[Syntax::Classic, Syntax::Classic, Syntax::Simple]);
        let operator = random.pick(&[Operator::Or, Operator::And]);
        let analyzer = index.analyzer(&name.into()).expect("it is built in");
        let leading_wildcards = random.pick(&[true, false]);
        let parsed = Parser {
            syntax,
            operator,
            leading_wildcards,
        }
        .parse(&query, &|field, leaf| {
            leaf.on(field.unwrap_or("field"), &*analyzer, operator)
        });
        let request =
            format!("{syntax:?}\x01{name}\x01{operator:?}\x01{leading_wildcards}\x01{query}");
        (
            request,
            parsed.map_or("refused".to_owned(), |parsed| {
                parsed.query.canonical("field")
            }),
        )
    };
    // Lucene 9 has classes such as `\d`, and refuses other letters there. Debian has Lucene 8.
    let may_have_class = |query: &str| {
        query.split('/').skip(1).any(|rest| {
            rest.split('\\')
                .skip(1)
                .any(|rest| rest.starts_with(char::is_alphabetic))
        })
    };
    compare(
        (0..)
            .map(case)
            .filter(|(request, _)| !may_have_class(request))
            .take(100_000)
            .collect(),
    );
}

#[test]
fn random_regular_expressions_match_as_in_lucene() {
    let fragments: Vec<&str> = r#"a a b 1 é . . * * + ? | | & ~ ( ) (ab) (a|1) [a-b] [^a] [ ] {2} {1,2} {1,} @ "a." \. <1-12> <08-11> <0-9>"#.split(' ').collect();
    let terms = [
        "", "a", "b", "aa", "ab", "ba", "abab", "a1", "a.", "é", "aé", "0", "1", "01", "09", "11",
        "12", "13", "011",
    ];
    let mut random = Random::new();
    let case = |_| {
        let text = random.text(&fragments, 6);
        let matching = |mut pattern: Pattern| {
            format!(
                "[{}]",
                terms
                    .into_iter()
                    .filter(|term| pattern.matches(term))
                    .collect::<Vec<_>>()
                    .join(", ")
            )
        };
        (
            format!("match\x01{text}\x01{}", terms.join("\x01")),
            Pattern::regexp(&text, Case::Exact).map_or("refused".to_owned(), matching),
        )
    };
    compare((0..20_000).map(case).collect());
}

#[test]
fn the_recorded_examples_print_as_in_lucene() {
    let (Some(file), Some(node)) = (
        public("lucene-queries/examples.json"),
        Engine::start("search-parse"),
    ) else {
        return;
    };
    for example in items(
        &fs::read_to_string(file)
            .expect("a file")
            .parse()
            .expect("JSON"),
    ) {
        let [syntax, analyzer, operator, query] =
            ["parser", "analyzer", "default_operator", "query"].map(|name| text(&example[name]));
        let mut command = vec![
            "search",
            "parse",
            "--syntax",
            syntax,
            "--analyzer",
            analyzer,
            "--operator",
            operator,
            query,
        ];
        command.extend((example["leading_wildcard"] == true).then_some("--leading-wildcards"));
        match example["parsed"].as_str() {
            Some(parsed) => assert_eq!(node.out(&command), format!("{parsed}\n")),
            None => {
                assert_matches!(node.run_failing(&command), (Some(1), stderr) if stderr.contains("at position"))
            }
        }
    }
}

/// Returns the documents, with title and text as one, and the questions.
fn cranfield() -> Option<(Vec<String>, Vec<Value>)> {
    let read = |name: &str| -> Option<Vec<Value>> {
        let lines = decode_found(
            fs::read(public(&format!("cranfield/{name}"))?).expect("a file"),
            &Default::default(),
        )
        .expect("gzip")?;
        Some(
            lines
                .lines()
                .map(|line| line.parse().expect("JSON"))
                .collect(),
        )
    };
    Some((
        read("documents.jsonl.gz")?
            .iter()
            .map(|document| format!("{} {}", text(&document["title"]), text(&document["text"])))
            .collect(),
        read("queries.jsonl")?,
    ))
}

#[test]
fn scores_match_lucene_regardless_of_deletions() {
    let (Some((documents, questions)), Some(node)) = (cranfield(), Engine::start("search-scores"))
    else {
        return;
    };
    let mut queries = Vec::new();
    for question in &questions {
        let words: Vec<&str> = text(&question["text"])
            .split(|letter: char| !letter.is_alphabetic())
            .filter(|word| !word.is_empty())
            .collect();
        let [a, b, c] = *words.last_chunk().expect("three words");
        queries.extend([
            words.join(" "),
            format!("+{a} {b}^3 -{c}x of"),
            format!("{b} AND {c} NOT flow"),
            format!("\"{a} {b}\""),
        ]);
        queries.extend([
            format!("\"{c} {b}\"~4"),
            format!("\"the {c} of\"~9"),
            format!("\"the {c} the\"~6"),
            format!("{c:.3}* {b}"),
            a.to_owned(),
        ]);
        queries.extend((c.len() > 5).then(|| format!("{c}~1")));
    }
    let added = documents.iter().map(|text| format!("add\x01{text}"));
    let Some(responses) =
        query_lucene(added.chain(queries.iter().map(|query| format!("search\x01{query}"))))
    else {
        return;
    };
    put_all(
        &node,
        "cranfield",
        (0..500).map(|id| (id, json!({"text": "the flow of the wing"}))),
    );
    for part in (0..).zip(&documents).collect::<Vec<_>>().chunks(600) {
        put_all(
            &node,
            "cranfield",
            part.iter().map(|(id, text)| (*id, json!({"text": text}))),
        );
        elastic(&node, "GET", "cranfield/_count", "");
    }
    let mut mismatches = Vec::new();
    for (query, response) in queries.iter().zip(&responses[documents.len()..]) {
        let (total, theirs): (u64, Vec<(u64, f64)>) = serde_json::from_str(response).expect("hits");
        let search = json!({"query": {"query_string": {"query": query, "default_field": "text"}}, "track_total_hits": true, "_source": false});
        let ours = &elastic(&node, "POST", "cranfield/_search", search)["hits"];
        let agrees = |(hit, (id, score)): (&Value, &(u64, f64))| {
            text(&hit["_id"]).parse() == Ok(*id)
                && (hit["_score"].as_f64().expect("a score") - score).abs() <= 1e-6 * score
        };
        if ours["total"]["value"] != total
            || items(&ours["hits"])
                .iter()
                .zip(&theirs)
                .filter(|pair| agrees(*pair))
                .count()
                != theirs.len()
        {
            mismatches.push(format!("{query}: {response}, and here {ours}"));
        }
    }
    assert!(
        mismatches.is_empty(),
        "{} of {} differ:\n{}",
        mismatches.len(),
        queries.len(),
        mismatches.join("\n")
    );
}

/// Returns the average precision, nDCG@10 and P@10 of a ranking.
fn measures(hits: &[Value], relevant: &[Value]) -> [f64; 3] {
    let is_relevant =
        |hit: &Value| relevant.contains(&text(&hit["_id"]).parse().expect("a number"));
    let ranks: Vec<f64> = (1..)
        .zip(hits)
        .filter(|(_, hit)| is_relevant(hit))
        .map(|(rank, _)| f64::from(rank))
        .collect();
    let first = ranks.iter().copied().filter(|rank| *rank <= 10.0);
    let gain = |rank: f64| 1.0 / (rank + 1.0).log2();
    [
        (1..)
            .zip(&ranks)
            .map(|(found, rank)| f64::from(found) / rank)
            .sum::<f64>()
            / relevant.len() as f64,
        first.clone().map(gain).sum::<f64>()
            / (1..=10)
                .take(relevant.len())
                .map(f64::from)
                .map(gain)
                .sum::<f64>(),
        first.count() as f64 / 10.0,
    ]
}

#[test]
fn cranfield_ranking_meets_relevance_thresholds() {
    let (Some((documents, questions)), Some(node)) =
        (cranfield(), Engine::start("search-cranfield"))
    else {
        return;
    };
    let stop_words: Vec<&str> = "_english_ been being did do does doing from had has have having how its than them those were \
        what when where which whom whose why".split(' ').collect();
    let settings = json!({"analysis": {"analyzer": {"questions": {"type": "english", "stopwords": stop_words}}}});
    let mut missed = Vec::new();
    for (analyzer, min) in [
        // The collection's own P@10 is 0.2319, which is one hit more in all questions together.
        ("standard", [0.2835, 0.3672, 0.23]),
        // With Lucene's stop words.
        ("english", [0.3129, 0.3672, 0.2319]),
        ("questions", [0.315, 0.3672, 0.2319]),
    ] {
        elastic(
            &node,
            "PUT",
            analyzer,
            json!({"settings": settings, "mappings": {"properties": {"text": {"type": "text", "analyzer": analyzer}}}}),
        );
        put_all(
            &node,
            analyzer,
            (1..).zip(documents.iter().map(|text| json!({"text": text}))),
        );
        let rate = |question: &Value| {
            let search = json!({"query": {"match": {"text": question["text"]}}, "size": 1000, "_source": false});
            measures(
                items(
                    &elastic(&node, "POST", &format!("{analyzer}/_search"), search)["hits"]["hits"],
                ),
                items(&question["relevant"]),
            )
        };
        let rated: Vec<[f64; 3]> = questions.iter().map(rate).collect();
        let means = [0, 1, 2].map(|measure| {
            (rated.iter().map(|scores| scores[measure]).sum::<f64>() / rated.len() as f64 * 1e4)
                .round()
                / 1e4
        });
        println!("{analyzer}: MAP, nDCG@10, P@10: {means:?}");
        missed.extend(means.into_iter().zip(min).filter(|(mean, min)| mean < min));
    }
    assert_eq!(missed, []);
}
