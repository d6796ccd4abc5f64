//! A panic fails one request or stops one service; the node keeps serving.

use crate::api::node::TestNode;
use holdfast_api::table::Access;
use holdfast_host::TaskEnd;
use holdfast_http::grpc::Channel;
use holdfast_replica::Consistency;
use holdfast_runtime::Hooks;
use holdfast_test_node::wait_for;

fn alarms(node: &TestNode) -> Vec<String> {
    let status = node.get("/v1/status").expect_json();
    let alarms = status["alarms"].as_array().into_iter().flatten();
    let stopped = alarms.filter(|alarm| alarm["name"] == "service-stopped");
    stopped.map(|alarm| alarm["detail"].to_string()).collect()
}

#[test]
fn a_panic_in_a_handler_fails_the_request_and_keeps_the_connection() {
    let node = TestNode::start_supervised(Hooks {
        grpc: Some(|services| {
            services.with_calls("test.Buggy", Access::Open, |_| {
                Box::pin(async { panic!("secret") })
            })
        }),
        ..Hooks::default()
    });
    node.runtime.block_on(async {
        let channel = Channel::connect(node.host(), node.address).await;
        let channel = channel.expect("it connects");
        let error = channel.call("/test.Buggy/Call", &[]).await;
        let error = error.expect_err("the handler panics");
        assert_eq!(error.code, tonic::Code::Internal as u16);
        assert!(!error.message.contains("secret"), "{}", error.message);

        let health = channel.call("/grpc.health.v1.Health/Check", &[]).await;
        health.expect("the connection works");
    });
    assert_eq!(alarms(&node), [""; 0]);
}

#[test]
fn a_panic_in_a_read_fails_only_its_caller() {
    let node = TestNode::start_supervised(Hooks::default());
    let tables = node.node().tables().clone();
    let request = node.node_host.spawn("http-connection", async move {
        let read = tables.read(Consistency::Stale, |_| -> Result<(), _> {
            panic!("bad row")
        });
        read.await.expect("the panic continues here");
    });
    assert_eq!(node.runtime.block_on(request), TaskEnd::Panicked);

    assert_eq!(node.get("/v1/clocks/keys").status, 200);
    assert!(node.metric("holdfast_panics_total") >= 1);
    assert_eq!(alarms(&node), [""; 0]);
}

#[test]
fn a_panic_in_a_background_task_stops_its_service_with_an_alarm() {
    let node = TestNode::start_supervised(Hooks::default());
    let task = node
        .node_host
        .spawn("links-scheduler", async { panic!("bad job") });
    node.runtime.block_on(task);

    let problem = node
        .get("/v1/links/jobs")
        .expect_problem(503, "unavailable");
    assert!(problem["detail"].to_string().contains("`links` is stopped"));
    let alarms = alarms(&node);
    assert!(
        alarms.len() == 1 && alarms[0].contains("bad job"),
        "{alarms:?}"
    );

    assert_eq!(node.put("a", "1").status, 200);
    assert_eq!(node.get("/readyz").status, 200);
}

#[test]
fn a_node_whose_key_value_service_is_stopped_serves_the_rest_and_shuts_down() {
    let mut node = TestNode::start_supervised(Hooks::default());
    let task = node
        .node_host
        .spawn("etcd-feed", async { panic!("bad event") });
    node.runtime.block_on(task);

    assert_eq!(node.put("a", "1").status, 503);
    assert_eq!(node.get("/v1/clocks/keys").status, 200);
    assert_eq!(alarms(&node).len(), 1);

    node.restart();
    wait_for("a write", || node.put("a", "1").status == 200);
    assert_eq!(alarms(&node), [""; 0]);
}
