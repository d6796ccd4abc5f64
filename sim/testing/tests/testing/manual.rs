//! Compiles the documented types that no other test names. The manual's examples are doc tests of the crate.

use holdfast_testing::{
    Found, RunError, Sim, Simulation,
    client::{Call, Client, ClientConfig, ClientError, Condition, Effect, wire},
};

type SearchResult = Result<Option<Found>, RunError>;

const _: fn(Simulation, fn(&mut Sim)) -> SearchResult = Simulation::search;
const _: fn(Client, ClientConfig, ClientError, Call, Effect, Condition, wire::Consistency) =
    |_, _, _, _, _, _, _| {};
