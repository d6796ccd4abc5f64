//! Several commands in one log entry.

use crate::{Command, Tally, log::add, outbox::start, run};
use holdfast_replica::Consistency;
use holdfast_tables::{Batch, Caller, Idempotency, audit_entries};

fn caller(key: &str) -> Caller {
    Caller {
        actor: format!("client {key}"),
        operation: "add".into(),
        idempotency: Some(Idempotency {
            key: key.into(),
            fingerprint: 0,
        }),
    }
}

#[test]
fn a_batch_is_atomic_and_records_each_caller() {
    run(|host| {
        Box::pin(async move {
            let (replica, tables) = start(&host).await;
            for (commands, is_applied) in [
                ([("a", add("word")), ("b", add("word"))], true),
                ([("c", add("word")), ("a", add("word"))], false),
                ([("c", add("word")), ("c", add("word"))], false),
                ([("c", add("word")), ("d", Command::Break)], false),
                (
                    [
                        ("c", add("word")),
                        ("d", Command::AddAndReject("word".into())),
                    ],
                    false,
                ),
            ] {
                let mut batch = Batch::default();
                for (key, command) in &commands {
                    batch.push::<Tally>(caller(key), command);
                }
                assert_eq!(
                    tables.propose_batch(batch).await.unwrap(),
                    is_applied,
                    "{commands:?}"
                );
            }

            for (key, expected) in [("b", (true, Ok(2))), ("c", (false, Ok(3)))] {
                let command = add("word");
                let proposed = tables
                    .propose::<Tally>(Some(caller(key)), &command)
                    .await
                    .unwrap();
                assert_eq!((proposed.replayed, proposed.outcome), expected);
            }
            let audit = tables.read(Consistency::Stale, |reader| audit_entries(reader, None, 9));
            let actors = Vec::from_iter(audit.await.unwrap().into_iter().map(|entry| entry.actor));
            assert_eq!(actors, ["client c", "client b", "client a"]);
            assert_eq!(tables.required_version().await.unwrap(), Batch::SINCE);
            replica.shutdown().await;
        })
    });
}
