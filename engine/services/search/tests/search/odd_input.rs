//! Good requests with odd values in random places. A panic would stop the node, and one in a command would stop all replicas.

use crate::{Random, call, elastic, items};
use holdfast_fixtures::Engine;
use serde_json::{Value, json};

/// Returns a value with one of its parts replaced, renamed or left out.
fn mutated(value: &Value, odd: &[Value], random: &mut Random) -> Value {
    let mut value = value.clone();
    match &mut value {
        _ if random.below(12) == 0 => return random.pick(odd),
        Value::Array(items) if !items.is_empty() => {
            let index = random.below(items.len());
            items[index] = mutated(&items[index], odd, random);
        }
        Value::Object(members) if !members.is_empty() => {
            let name = random.pick(&members.keys().cloned().collect::<Vec<_>>());
            let member = members.remove(&name).expect("it was picked");
            members.extend(match random.below(10) {
                0 => random
                    .pick(odd)
                    .as_str()
                    .map(|name| (name.to_owned(), member)),
                _ => Some((name, mutated(&member, odd, random))),
            });
        }
        _ => return random.pick(odd),
    }
    value
}

#[test]
fn odd_requests_are_served_or_rejected() {
    let Some(mut node) = Engine::start("search-odd") else {
        return;
    };
    let (samples, mut random): (Value, _) = (
        include_str!("odd_input.json").parse().expect("JSON"),
        Random::new(),
    );
    let definition = &samples["definition"];
    let document = &samples["document"];
    let searches = items(&samples["searches"]);
    elastic(&node, "PUT", "good", definition);
    elastic(&node, "POST", "good/_doc", document);
    searches
        .iter()
        .for_each(|search| drop(elastic(&node, "POST", "good/_search", search)));
    let mut accepted = 0;
    for round in 0..150 {
        let mut send = |method, path: &str, good: &Value| {
            let body = mutated(good, items(&samples["odd"]), &mut random).to_string();
            let (status, response) = call(
                &node,
                method,
                &format!("/elasticsearch/odd-{round}{path}"),
                &body,
            );
            assert!(
                status < 500 && response.is_object(),
                "{path} {body}: {response}"
            );
            accepted += u32::from(status < 300);
        };
        (0..4).for_each(|_| send("PUT", "", definition));
        (0..6).for_each(|_| send("POST", "/_doc", document));
        send("PUT", "/_mapping", &definition["mappings"]);
        searches
            .iter()
            .for_each(|search| send("POST", ",good/_search", search));
    }
    assert!(accepted > 500, "{accepted}");
    // That saves all definitions, and the next start reads them.
    node.out(&["search", "drop", "good"]);
    let before = node.out(&["search", "list", "--json"]);
    node.restart();
    assert_eq!(node.out(&["search", "list", "--json"]), before);
}

#[test]
fn random_scripts_and_templates_are_served_or_rejected() {
    const SCRIPT: &str = "doc['n'].value doc['k'] params.p params ctx . ( ) [ ] ? : ; , 'é 0 -1 9223372036854775807 1e308 / % * - ! == && = += ++ if { } \
        def x for while in -> ?. new ArrayList .removeIf( return null .size() .substring( .get( Math.abs( (int) 'é日'";
    const TEMPLATE: &str = r#"{{ }} {{{ }}} {{#p}} {{/p}} {{^p}} {{.}} {{p.0}} {{#toJson}}p{{/toJson}} {{#join}} {{/join}} {{= é " 1 , [ ]"#;
    let Some(node) = Engine::start("search-scripts") else {
        return;
    };
    elastic(&node, "POST", "t/_doc", r#"{"n": 0}"#);
    let mut random = Random::new();
    let mut accepted = 0;
    let [script, template] =
        [SCRIPT, TEMPLATE].map(|fragments| Vec::from_iter(fragments.split(' ')));
    for _ in 0..1000 {
        let params = json!({"p": [1, "\"é"]});
        let search = json!({"script_fields": {"s": {"script": {"source": random.text(&script, 6), "params": params}}}});
        let rendering = json!({"source": format!(r#"{{"a": "{}"}}"#, random.text(&template, 6)), "params": params});
        for (path, body) in [("t/_search", search), ("_render/template", rendering)] {
            let (status, response) = call(
                &node,
                "POST",
                &format!("/elasticsearch/{path}"),
                &body.to_string(),
            );
            assert!(matches!(status, 200 | 400), "{body}: {response}");
            accepted += u32::from(status == 200);
        }
    }
    assert!(accepted > 100, "{accepted}");
}
