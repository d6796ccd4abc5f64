//! A replicated register on openraft, with axum and reqwest between its nodes, and a check that it is linearizable.

use crate::{http_client, random};
use axum::{Json, Router, extract::State, http::StatusCode, routing::post};
use holdfast_testing::{Register, Sim, steps};
use openraft::{
    Config, RaftNetwork, RaftNetworkFactory,
    error::{InstallSnapshotError, NetworkError, RPCError, RaftError},
    network::RPCOption,
    raft::*,
    storage::Adaptor,
};
use openraft_memstore::{ClientRequest, MemStore, TypeConfig};
use serde::{Serialize, de::DeserializeOwned};
use std::{collections::BTreeSet, sync::Arc, time::Duration};
use tokio::{net::TcpListener, time::sleep};

const NODES: u64 = 3;
const KEY: &str = "register";

#[derive(Clone)]
struct Http {
    client: reqwest::Client,
    node: u64,
}

impl Http {
    fn new() -> Http {
        let client = http_client([]).timeout(Duration::from_millis(500));
        Http {
            client: client.build().unwrap(),
            node: 0,
        }
    }

    fn to(&self, node: u64) -> Http {
        Http {
            node,
            ..self.clone()
        }
    }

    async fn call<T: DeserializeOwned>(
        &self,
        path: &str,
        body: impl Serialize,
    ) -> Result<T, NetworkError> {
        let request = self
            .client
            .post(format!("http://raft-{}/{path}", self.node))
            .json(&body);
        let response = async { request.send().await?.error_for_status()?.json().await };
        response.await.map_err(|error| NetworkError::new(&error))
    }
}

impl RaftNetworkFactory<TypeConfig> for Http {
    type Network = Http;

    async fn new_client(&mut self, node: u64, _: &()) -> Http {
        self.to(node)
    }
}

type Reply<T, E = RaftError<u64>> = Result<T, RPCError<u64, (), E>>;

impl RaftNetwork<TypeConfig> for Http {
    async fn vote(&mut self, request: VoteRequest<u64>, _: RPCOption) -> Reply<VoteResponse<u64>> {
        Ok(self.call("vote", request).await?)
    }

    async fn append_entries(
        &mut self,
        request: AppendEntriesRequest<TypeConfig>,
        _: RPCOption,
    ) -> Reply<AppendEntriesResponse<u64>> {
        Ok(self.call("append", request).await?)
    }

    async fn install_snapshot(
        &mut self,
        request: InstallSnapshotRequest<TypeConfig>,
        _: RPCOption,
    ) -> Reply<InstallSnapshotResponse<u64>, RaftError<u64, InstallSnapshotError>> {
        Ok(self.call("snapshot", request).await?)
    }
}

#[derive(Clone)]
struct Node {
    raft: openraft::Raft<TypeConfig>,
    store: Arc<MemStore>,
}

type Response<T> = Result<Json<T>, StatusCode>;

fn respond<T, E>(result: Result<T, E>) -> Response<T> {
    result.map(Json).or(Err(StatusCode::SERVICE_UNAVAILABLE))
}

async fn write(State(node): State<Node>, Json(value): Json<u64>) -> Response<()> {
    let request = ClientRequest {
        client: KEY.to_owned(),
        serial: value,
        status: value.to_string(),
    };
    respond(node.raft.client_write(request).await.map(drop))
}

async fn read(node: State<Node>) -> Response<Option<u64>> {
    _ = respond(node.raft.ensure_linearizable().await)?;
    read_locally(node).await
}

async fn read_locally(node: State<Node>) -> Response<Option<u64>> {
    let state = node.store.get_state_machine().await;
    Ok(Json(
        state
            .client_status
            .get(KEY)
            .map(|value| value.parse().unwrap()),
    ))
}

async fn serve(id: u64, store: Arc<MemStore>) {
    let config = Arc::new(Config::default().validate().unwrap());
    let (log, state_machine) = Adaptor::new(store.clone());
    let raft = openraft::Raft::new(id, config, Http::new(), log, state_machine)
        .await
        .unwrap();
    // This fails after a restart.
    raft.initialize(BTreeSet::from_iter(0..NODES)).await.ok();

    let vote = async |node: State<Node>, Json(rpc)| respond(node.raft.vote(rpc).await);
    let append = async |node: State<Node>, Json(rpc)| respond(node.raft.append_entries(rpc).await);
    let install =
        async |node: State<Node>, Json(rpc)| respond(node.raft.install_snapshot(rpc).await);
    let routes = Router::new()
        .route("/vote", post(vote))
        .route("/append", post(append))
        .route("/snapshot", post(install))
        .route("/write", post(write))
        .route("/read", post(read))
        .route("/read-locally", post(read_locally))
        .with_state(Node { raft, store });
    axum::serve(TcpListener::bind("0.0.0.0:80").await.unwrap(), routes)
        .await
        .unwrap();
}

/// Reads and writes at random nodes while the faults last. Then the cluster must serve again.
async fn run_client(id: u64, register: Register<u64>, read: &str) {
    let http = Http::new();
    let mut steps = steps(Duration::from_millis(40));
    while let Some(step) = steps.next().await {
        let node = http.to(random(NODES));
        let value = step * 10 + id;
        match random(2) {
            0 => _ = register.write(value, node.call::<()>("write", value)).await,
            _ => _ = register.read(node.call(read, ())).await,
        }
    }

    while register
        .read(http.to(random(NODES)).call(read, ()))
        .await
        .is_err()
    {
        sleep(Duration::from_millis(100)).await;
    }
    register.assert_linearizable();
}

fn add_cluster(sim: &mut Sim, read: &'static str) {
    for id in 0..NODES {
        // The store is created outside the machine, so it survives crashes as a perfect disk would.
        let store = Arc::new(MemStore::new());
        sim.machine(&format!("raft-{id}"), move || serve(id, store.clone()));
    }
    let register = Register::default();
    for id in 0..3 {
        sim.client(
            &format!("client-{id}"),
            run_client(id, register.clone(), read),
        );
    }
}

#[holdfast_testing::test(seeds = 30)]
fn openraft_is_linearizable(sim: &mut Sim) {
    add_cluster(sim, "read");
}

#[holdfast_testing::test(seeds = 30, shrink_seconds = 0)]
#[should_panic(expected = "not linearizable")]
fn local_reads_are_stale(sim: &mut Sim) {
    add_cluster(sim, "read-locally");
}
