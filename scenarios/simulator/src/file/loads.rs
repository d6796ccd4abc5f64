//! The `[[workload]]` tables.

use super::{
    error::{Checked, invalid, require},
    syntax::{Expect, File, Time, Workload},
};
use holdfast_scenarios::custom::{self, WORKLOADS};

/// The maximum number of measured clients in a file.
const MAX_CLIENTS: u32 = 64;
const MIN_INTERVAL: Time = Time::millis(1);

pub(crate) enum Load {
    /// The clients and checks of a built-in scenario.
    BuiltIn(&'static custom::Workload),
    Measured(Measured),
}

/// Clients that write and read at a steady rate, and record each latency.
#[derive(Clone)]
pub(crate) struct Measured {
    pub store: Store,
    pub clients: u32,
    pub interval: Time,
    pub timeout: Time,
    pub region: Option<String>,
    pub expect: Expect,
}

#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Store {
    Kv,
    Dht,
}

pub(super) fn read(file: &File) -> Checked<Vec<Load>> {
    let mut loads = Vec::new();
    let mut clients = 0u32;
    for (index, workload) in file.workload.iter().enumerate() {
        let path = format!("workload.{index}");
        let load = match workload.kind.as_str() {
            "kv" => Load::Measured(measured(file, workload, Store::Kv, &path)?),
            "dht" => Load::Measured(measured(file, workload, Store::Dht, &path)?),
            _ => Load::BuiltIn(built_in(file, index, &path)?),
        };
        if let Load::Measured(load) = &load {
            clients = clients.saturating_add(load.clients);
        }

        let message = format!("a file can have at most {MAX_CLIENTS} clients");
        require(clients <= MAX_CLIENTS, format!("{path}.clients"), message)?;
        let message = format!(
            "workload `{}` needs a cluster, but `cluster` is false",
            workload.kind
        );
        require(
            file.cluster || workload.kind == "dht",
            format!("{path}.kind"),
            message,
        )?;
        loads.push(load);
    }
    Ok(loads)
}

fn measured(file: &File, workload: &Workload, store: Store, path: &str) -> Checked<Measured> {
    let (interval, timeout) = match store {
        Store::Kv => (100, 1_000),
        Store::Dht => (500, 15_000),
    };
    let load = Measured {
        store,
        clients: workload.clients.unwrap_or(3),
        interval: workload.interval.unwrap_or(Time::millis(interval)),
        timeout: workload.timeout.unwrap_or(Time::millis(timeout)),
        region: workload.region.clone(),
        expect: workload.expect.clone(),
    };

    require(
        load.clients > 0,
        format!("{path}.clients"),
        "`clients` must not be 0",
    )?;
    require(
        load.timeout > Time(0),
        format!("{path}.timeout"),
        "`timeout` must not be 0",
    )?;
    let message = format!("`interval` must be at least {MIN_INTERVAL}");
    require(
        load.interval >= MIN_INTERVAL,
        format!("{path}.interval"),
        message,
    )?;
    require(
        load.interval.0.is_multiple_of(MIN_INTERVAL.0),
        format!("{path}.interval"),
        "`interval` must be a whole number of milliseconds",
    )?;
    load.expect.check(&format!("{path}.expect"))?;
    if let Some(region) = &load.region {
        super::require_region(file, region, format!("{path}.region"))?;
    }
    Ok(load)
}

fn built_in(file: &File, index: usize, path: &str) -> Checked<&'static custom::Workload> {
    let Workload {
        kind,
        clients,
        interval,
        timeout,
        region,
        expect,
    } = &file.workload[index];
    let Some(workload) = WORKLOADS.iter().find(|workload| workload.name == kind) else {
        let names = Vec::from_iter(WORKLOADS.iter().map(|workload| workload.name)).join(", ");
        let message = format!("workload `{kind}` not found (available: kv, dht, {names})");
        return Err(invalid(format!("{path}.kind"), message));
    };

    let is_repeated = file.workload[..index]
        .iter()
        .any(|other| other.kind == *kind);
    require(
        !is_repeated,
        format!("{path}.kind"),
        format!("workload `{kind}` can run only once"),
    )?;
    for (key, is_set) in [
        ("clients", clients.is_some()),
        ("interval", interval.is_some()),
        ("timeout", timeout.is_some()),
        ("region", region.is_some()),
        ("expect", *expect != Expect::default()),
    ] {
        let message = format!("only the workloads `kv` and `dht` take `{key}`");
        require(!is_set, format!("{path}.{key}"), message)?;
    }
    Ok(workload)
}
