//! The forms of `partition` that have several groups or name a region.

use super::{
    error::{Checked, invalid, require},
    fields::{Fields, node_index, targets},
    syntax::File,
};
use holdfast_sim::plan::{GroupMember, Partition};
use toml::Value;

/// Returns whether a value of `partition` needs more than one side of nodes.
pub(super) fn has_groups(file: &File, value: &Value) -> bool {
    let is_region = |value: &Value| {
        value
            .as_str()
            .is_some_and(|name| file.regions.contains_key(name))
    };
    is_region(value)
        || items(value)
            .iter()
            .any(|item| item.is_array() || is_region(item))
}

fn items(value: &Value) -> &[Value] {
    value
        .as_array()
        .map_or(std::slice::from_ref(value), Vec::as_slice)
}

pub(super) fn read(file: &File, fields: &mut Fields<'_>) -> Checked<Partition> {
    let key = fields.key("partition");
    let value: Value = fields.required("partition")?;
    let lists = items(&value).iter().filter(|item| item.is_array()).count();
    let groups = if lists == 0 {
        std::slice::from_ref(&value)
    } else if lists == items(&value).len() {
        items(&value)
    } else {
        return Err(invalid(
            key,
            "write each group as a list, as in [[1, 2], [3]]",
        ));
    };

    let mut partition = Partition::default();
    for group in groups {
        let members = items(group).iter().map(|item| member(file, item, &key));
        partition.groups.push(members.collect::<Checked<_>>()?);
    }
    check_disjoint(file, groups, &key)?;
    if fields.table.contains_key("bridge") {
        partition.bridge = Some(fields.target("bridge")?);
    }
    partition.for_ns = fields.duration()?;
    Ok(partition)
}

fn member(file: &File, value: &Value, key: &str) -> Checked<GroupMember> {
    require(!value.is_array(), key, "a group cannot contain a list")?;
    match value
        .as_str()
        .filter(|name| file.regions.contains_key(*name))
    {
        Some(name) => Ok(GroupMember::Region(name.to_owned())),
        None => Ok(GroupMember::Target(targets(file, value, key)?[0])),
    }
}

fn check_disjoint(file: &File, groups: &[Value], key: &str) -> Checked {
    let mut group_of = vec![None; file.nodes as usize];
    for (index, group) in groups.iter().enumerate() {
        for item in items(group) {
            let region = item.as_str().and_then(|name| file.regions.get(name));
            let numbers = region
                .into_iter()
                .flatten()
                .map(|number| i64::from(*number));
            for number in numbers.chain(item.as_integer()) {
                let other = group_of[node_index(file, number, key)? as usize].replace(index);
                let message = format!("node {number} is in two groups");
                require(other.is_none_or(|other| other == index), key, message)?;
            }
        }
    }
    Ok(())
}
