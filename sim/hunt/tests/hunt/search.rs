//! Hunts for bugs in small programs, and what somebody sees who makes a mistake with the library.
#![allow(deprecated, reason = "it uses the deprecated layer")]

use holdfast_hunt::{FaultPlan, Menu, Node, World, hunt, replay};
use std::time::Duration;

fn menu(nodes: u32) -> Menu {
    let mut menu = Menu::new("counter");
    menu.node_counts = vec![nodes];
    (menu.horizon_ns, menu.liveness_ns) = (5_000_000_000, 1_000_000_000);
    menu
}

/// Counts, and promises each number; `is_written_first` is whether it writes the number down before it does.
async fn count(node: Node<u32>, is_written_first: bool) {
    let (mut log, counted) = node.log::<(u32, u64)>("numbers").await;
    for (number, value) in &counted {
        node.promise(format!("number {number}"), value);
    }
    for number in counted.len() as u32..u32::MAX {
        // Drawn anew each time: a number that was forgotten becomes another one.
        let value = node.world.now().as_nanos() as u64;
        if is_written_first {
            log.append(&(number, value)).await;
        }
        node.promise(format!("number {number}"), value);
        if !is_written_first {
            log.append(&(number, value)).await;
        }
        node.sleep(Duration::from_millis(1)).await;
    }
}

async fn counter(world: World, is_written_first: bool) {
    Node::start(&world, "counter", move |node| count(node, is_written_first));
    world.until_end().await;
}

#[test]
fn durability_bug_is_found_shrunk_and_replayable() {
    let found = hunt(0..200, &menu(1), |world| counter(world, false)).expect("a bug");
    assert_eq!(found.failure.property, "promise");
    assert_eq!(found.faults.1, 1, "{found}");
    let story = found.story();
    assert!(
        story.iter().any(|line| line.contains("counter: power cut")),
        "{found}"
    );
    assert!(
        story
            .last()
            .expect("lines")
            .contains("promise violated on counter"),
        "{found}"
    );
    let reloaded = FaultPlan::from_json("kept", &found.plan.to_json()).expect("a plan");
    let again = replay(&reloaded, |world| counter(world, false)).expect("it breaks each time");
    assert_eq!(again.failure, found.failure);
    assert!(replay(&reloaded, |world| counter(world, true)).is_none());
}

#[test]
fn correct_program_has_no_violations() {
    assert!(hunt(0..100, &menu(1), |world| counter(world, true)).is_none());
}

#[test]
fn disk_job_panic_caused_by_power_loss_is_not_a_failure() {
    use holdfast_hunt::host::{OpenMode, write_all_at};
    let writer = |world: World| async move {
        Node::start(&world, "writer", |node: Node<()>| async move {
            loop {
                let write = node.host.blocking(|disk| {
                    let file = disk.open("file".as_ref(), OpenMode::Create).unwrap();
                    write_all_at(disk, file, 0, b"some bytes").unwrap();
                    disk.sync(file).unwrap();
                    disk.close(file);
                });
                write.await;
                node.sleep(Duration::from_millis(1)).await;
            }
        });
        world.until_end().await;
    };
    assert!(hunt(0..40, &menu(1), writer).is_none());
}

#[test]
#[allow(clippy::disallowed_methods, reason = "this is the mistake")]
fn mistakes_are_named() {
    let found = hunt(0..20, &menu(3), |world| counter(world, true)).expect("a mistake");
    assert!(
        found.failure.message.contains("the plan is for 3 machines"),
        "{found}"
    );
    let sleepy = |world: World| async move {
        Node::start(&world, "sleepy", |_: Node<()>| {
            tokio::time::sleep(Duration::from_secs(1))
        });
        world.until_end().await;
    };
    let found = hunt(0..20, &menu(1), sleepy).expect("a mistake");
    assert!(found.failure.message.contains("host.sleep"), "{found}");
    let busy = |world: World| async move {
        Node::start(&world, "busy", |node: Node<()>| async move {
            loop {
                node.sleep(Duration::ZERO).await;
            }
        });
    };
    let found = hunt(0..1, &menu(1), busy).expect("a mistake");
    assert!(found.failure.message.contains("no time passes"), "{found}");
}
