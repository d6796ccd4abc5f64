//! The linearizability check.

use holdfast_testing::{Register, Sim};
use std::future::ready;

async fn write(register: &Register<u8>, value: u8, result: Result<(), ()>) {
    register.write(value, ready(result)).await.ok();
}

async fn read(register: &Register<u8>, value: u8) {
    register
        .read(ready(Ok::<_, ()>(Some(value))))
        .await
        .unwrap();
}

#[holdfast_testing::test(nodes = 0, seeds = 1, faults = [])]
fn a_failed_write_may_take_effect_late_or_never(sim: &mut Sim) {
    sim.machine("idle", std::future::pending);
    sim.client("test", async {
        let register = Register::default();
        write(&register, 1, Err(())).await;
        write(&register, 2, Err(())).await;
        write(&register, 3, Ok(())).await;
        read(&register, 3).await;
        read(&register, 1).await;
        register.assert_linearizable();
    });
}

#[holdfast_testing::test(nodes = 0, seeds = 1, faults = [], shrink_seconds = 0)]
#[should_panic(expected = "not linearizable: Read(Some(1)) cannot follow [Write(1), Write(2)]")]
fn a_stale_read_is_reported(sim: &mut Sim) {
    sim.machine("idle", std::future::pending);
    sim.client("test", async {
        let register = Register::default();
        write(&register, 1, Ok(())).await;
        write(&register, 2, Ok(())).await;
        read(&register, 1).await;
        register.assert_linearizable();
    });
}
