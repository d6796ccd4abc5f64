//! Good requests with odd values in random places. A panic would stop the node, and one in a command would stop all replicas.

use crate::{Random, call, elastic, items};
use holdfast_fixtures::Engine;
use serde_json::Value;

/// Returns a value with one of its parts replaced, renamed or left out.
fn spoilt(value: &Value, odd: &[Value], random: &mut Random) -> Value {
    let mut value = value.clone();
    match &mut value {
        _ if random.below(12) == 0 => return random.pick(odd),
        Value::Array(items) if !items.is_empty() => {
            let place = random.below(items.len());
            items[place] = spoilt(&items[place], odd, random);
        }
        Value::Object(members) if !members.is_empty() => {
            let name = random.pick(&members.keys().cloned().collect::<Vec<_>>());
            let member = members.remove(&name).expect("it was picked");
            members.extend(match random.below(10) {
                0 => random
                    .pick(odd)
                    .as_str()
                    .map(|name| (name.to_owned(), member)),
                _ => Some((name, spoilt(&member, odd, random))),
            });
        }
        _ => return random.pick(odd),
    }
    value
}

#[test]
fn odd_requests_are_answered_or_refused() {
    let Some(mut node) = Engine::start("search-odd") else {
        return;
    };
    let (samples, mut random): (Value, _) = (
        include_str!("odd_input.json").parse().expect("JSON"),
        Random::new(),
    );
    let (definition, document, searches) = (
        &samples["definition"],
        &samples["document"],
        items(&samples["searches"]),
    );
    elastic(&node, "PUT", "good", definition);
    elastic(&node, "POST", "good/_doc", document);
    searches
        .iter()
        .for_each(|search| drop(elastic(&node, "POST", "good/_search", search)));
    let mut taken = 0;
    for round in 0..150 {
        let mut send = |method, path: &str, good: &Value| {
            let body = spoilt(good, items(&samples["odd"]), &mut random).to_string();
            let (status, answer) = call(
                &node,
                method,
                &format!("/elasticsearch/odd-{round}{path}"),
                &body,
            );
            assert!(
                status < 500 && answer.is_object(),
                "{path} {body}: {answer}"
            );
            taken += u32::from(status < 300);
        };
        (0..4).for_each(|_| send("PUT", "", definition));
        (0..6).for_each(|_| send("POST", "/_doc", document));
        send("PUT", "/_mapping", &definition["mappings"]);
        searches
            .iter()
            .for_each(|search| send("POST", ",good/_search", search));
    }
    assert!(taken > 500, "{taken}");
    // That saves all definitions, and the next start reads them.
    node.out(&["search", "drop", "good"]);
    let before = node.out(&["search", "list", "--json"]);
    node.restart();
    assert_eq!(node.out(&["search", "list", "--json"]), before);
}
