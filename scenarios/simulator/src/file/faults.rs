//! Converts `[[fault]]` tables to the faults and events of a plan.

use super::{
    error::{Checked, invalid, require},
    fields::Fields,
    partition,
    syntax::{File, Time},
};
use holdfast_scenarios::custom::check_events;
use holdfast_sim::{
    full::FaultId,
    plan::{Action, Fault, FaultKind, Loss, Plan, Reaction, Target, Trigger},
};

const TIMED: [&str; 14] = [
    "partition",
    "isolate",
    "one_way",
    "hold",
    "loss",
    "kill",
    "kill_new_leaders",
    "power_cut",
    "pause",
    "slow_disk",
    "sync_error",
    "lose_disk",
    "clock_step",
    "clock_drift",
];
const EVENTS: [&str; 14] = [
    "on",
    "read_error",
    "write_error",
    "full_disk",
    "nearly_full_disk",
    "failing_disk",
    "slow_node",
    "slow_tasks",
    "stall_group",
    "corrupt",
    "restart",
    "transfer_leadership",
    "replace_member",
    "backup",
];

/// Adds the file's faults to a plan. Returns their ids in it.
pub(super) fn add(file: &File, plan: &mut Plan) -> Checked<Vec<FaultId>> {
    let mut ids = Vec::new();
    for index in 0..file.fault.len() {
        let mut fields = Fields::new(file, index);
        let has = |name: &&str| fields.table.contains_key(*name);
        let Some(name) = TIMED.into_iter().chain(EVENTS).find(has) else {
            let names = [&TIMED[..], &EVENTS].concat().join(", ");
            return Err(invalid(
                fields.path,
                format!("a fault needs one of the keys {names}"),
            ));
        };

        let at_ns = match name {
            "on" => fields.optional::<Time>("at")?.unwrap_or_default().0,
            _ => fields.nanos("at")?,
        };
        let message = format!(
            "`at` must be before the end of `duration`, {}",
            file.duration
        );
        require(at_ns < plan.horizon_ns, fields.key("at"), message)?;

        let path = fields.key(name);
        if name == "partition" && partition::has_groups(file, &fields.table[name]) {
            let action = Action::Partition(partition::read(file, &mut fields)?);
            add_event(plan, &mut ids, at_ns, action);
        } else if TIMED.contains(&name) {
            let fault = fault(name, at_ns, index as u32, &mut fields)?;
            check_disk_loss(file, &fault.kind, &path)?;
            ids.push(FaultId::Fault(fault.id));
            plan.faults.push(fault);
            plan.faults.sort_by_key(|fault| (fault.at_ns, fault.id));
        } else {
            let action = action(name, &mut fields)?;
            let message = format!("`{name}` needs a cluster, but `cluster` is false");
            require(file.cluster || !action.needs_operator(), &path, message)?;
            add_event(plan, &mut ids, at_ns, action);
        }
        fields.finish()?;

        // The earlier faults have passed these checks.
        plan.check()
            .map_err(|(_, problem)| invalid(&path, format!("`{name}`: {problem}")))?;
        check_events(&plan.events).map_err(|problem| {
            invalid(
                &path,
                problem
                    .split_once(": ")
                    .map_or(&problem[..], |(_, text)| text),
            )
        })?;
    }
    Ok(ids)
}

/// Adds an event and its id, and updates the ids of the later events.
fn add_event(plan: &mut Plan, ids: &mut Vec<FaultId>, at_ns: u64, action: Action) {
    let index = plan.events.partition_point(|event| event.at_ns <= at_ns);
    for id in ids.iter_mut() {
        if let FaultId::Event(other) = id {
            *other += usize::from(*other >= index);
        }
    }
    ids.push(FaultId::Event(index));
    plan.add_event(at_ns, action);
}

/// Rejects the loss of so many disks that no seed would perform it.
fn check_disk_loss(file: &File, kind: &FaultKind, key: &str) -> Checked {
    // A saved failure must load whatever its seed drew. Its run reports the disks that were kept.
    let is_checked = file.cluster && file.seed.is_none();
    let (FaultKind::LoseDisk { targets, .. }, true) = (kind, is_checked) else {
        return Ok(());
    };
    let is_new = |index: &usize| {
        targets[*index] == Target::Follower || !targets[..*index].contains(&targets[*index])
    };
    let count = (0..targets.len()).filter(is_new).count();
    require(
        !targets.contains(&Target::All) && count * 2 < file.nodes as usize,
        key,
        "`lose_disk` must leave a majority of the disks intact: without it, a cluster loses acknowledged writes",
    )
}

fn fault(name: &str, at_ns: u64, index: u32, fields: &mut Fields<'_>) -> Checked<Fault> {
    let kind = fault_kind(name, fields)?;
    let duration = if kind.lasts() {
        fields.duration()?
    } else {
        None
    };
    Ok(Fault {
        id: fields.optional::<u16>("id")?.map_or(index, u32::from),
        at_ns,
        until_ns: duration.map(|nanos| at_ns + nanos),
        kind,
    })
}

fn fault_kind(name: &str, fields: &mut Fields<'_>) -> Checked<FaultKind> {
    if name == "kill_new_leaders" {
        return Ok(FaultKind::Ambush {
            lives_ns: fields.nanos(name)?,
            down_ns: fields.nanos("down")?,
        });
    }

    let targets = fields.targets(name)?;
    Ok(match name {
        "partition" if fields.table.contains_key("bridge") => FaultKind::Bridge {
            side: targets,
            bridge: fields.target("bridge")?,
        },
        "partition" => FaultKind::Partition { side: targets },
        "isolate" => FaultKind::Isolate { targets },
        "one_way" => FaultKind::OneWay {
            from: targets,
            to: fields.targets("to")?,
        },
        "hold" => FaultKind::Hold {
            from: targets,
            to: fields.targets("to")?,
        },
        "loss" => FaultKind::Loss {
            from: targets,
            to: fields.targets("to")?,
            probability: fields.required("rate")?,
        },
        "kill" => FaultKind::Kill { targets },
        "power_cut" => FaultKind::PowerCut { targets },
        "pause" => FaultKind::Pause { targets },
        "slow_disk" => FaultKind::SlowDisk {
            targets,
            factor: fields.required("factor")?,
        },
        "sync_error" => FaultKind::SyncError { targets },
        "lose_disk" => FaultKind::LoseDisk {
            targets,
            loss: Loss::Everything,
        },
        "clock_step" => FaultKind::ClockStep {
            targets,
            delta_ns: fields.signed_nanos("by")?,
        },
        "clock_drift" => FaultKind::ClockDrift {
            targets,
            drift_ppm: fields.required("ppm")?,
        },
        _ => unreachable!("`{name}` is not in `TIMED`"),
    })
}

fn action(name: &str, fields: &mut Fields<'_>) -> Checked<Action> {
    if name == "on" {
        return trigger(fields).map(Action::On);
    }
    if name == "slow_tasks" {
        return Ok(Action::SlowTasks {
            one_in: fields.required("one_in")?,
            max_ns: fields.nanos(name)?,
        });
    }

    let node = fields.node(name)?;
    Ok(match name {
        "read_error" => Action::ReadError { node },
        "write_error" => Action::WriteError { node },
        "full_disk" => Action::FullDisk {
            node,
            for_ns: fields.nanos("for")?,
        },
        "nearly_full_disk" => Action::NearlyFullDisk {
            node,
            for_ns: fields.nanos("for")?,
        },
        "failing_disk" => Action::FailingDisk {
            node,
            operation: fields.required("operation")?,
            for_ns: fields.nanos("for")?,
        },
        "stall_group" => Action::StallGroup {
            node,
            group: fields.required("group")?,
            for_ns: fields.nanos("for")?,
        },
        "slow_node" => Action::SlowNode {
            node,
            factor: fields.required("factor")?,
            delay_ns: fields.nanos("delay")?,
        },
        "corrupt" => Action::Corrupt {
            node,
            kind: fields.required("kind")?,
        },
        "restart" => Action::Restart { node },
        "transfer_leadership" => Action::TransferLeadership { node },
        "replace_member" => Action::ReplaceMember { node },
        "backup" => Action::Backup { node },
        _ => unreachable!("`{name}` is not in `EVENTS`"),
    })
}

fn trigger(fields: &mut Fields<'_>) -> Checked<Trigger> {
    let point: String = fields.required("on")?;
    let mut trigger = Trigger::new(&point, reaction(fields)?);
    trigger.task = fields.optional("task")?.unwrap_or_default();
    trigger.skip = fields.optional("skip")?.unwrap_or(0);
    trigger.times = fields.optional("times")?.unwrap_or(1);
    trigger.nodes = fields.optional("nodes")?.unwrap_or_default();
    if let Some(mut next) = fields.nested("next")? {
        trigger.next = Some(Box::new(self::trigger(&mut next)?));
        next.finish()?;
    }
    Ok(trigger)
}

fn reaction(fields: &mut Fields<'_>) -> Checked<Reaction> {
    let name: String = fields.required("then")?;
    let fault: fn(u64, u64) -> Reaction = match name.as_str() {
        "fail" => return Ok(Reaction::Fail),
        "continue" => return Ok(Reaction::Continue),
        "delay" => {
            let for_ns = fields.nanos("for")?;
            require(for_ns > 0, fields.key("for"), "`for` must not be 0")?;
            return Ok(Reaction::Delay { for_ns });
        }
        "power_cut_during_io" => {
            return Ok(Reaction::PowerCutDuringIo {
                operations: fields.required("operations")?,
                for_ns: fields.nanos("for")?,
            });
        }
        "kill" => |after_ns, for_ns| Reaction::Kill { after_ns, for_ns },
        "power_cut" => |after_ns, for_ns| Reaction::PowerCut { after_ns, for_ns },
        "lose_disk" => |after_ns, for_ns| Reaction::LoseDisk { after_ns, for_ns },
        "blackout" => |after_ns, for_ns| Reaction::Blackout { after_ns, for_ns },
        "pause" => |after_ns, for_ns| Reaction::Pause { after_ns, for_ns },
        "partition" => |after_ns, for_ns| Reaction::Partition { after_ns, for_ns },
        _ => {
            let names = "fail, delay, kill, power_cut, power_cut_during_io, lose_disk, blackout, pause, partition, continue";
            return Err(invalid(
                fields.key("then"),
                format!("`then` must be one of {names}"),
            ));
        }
    };
    let after: Option<Time> = fields.optional("after")?;
    Ok(fault(after.unwrap_or_default().0, fields.nanos("for")?))
}
