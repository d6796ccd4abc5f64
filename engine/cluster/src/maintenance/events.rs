//! The cluster's recent events, derived from the differences between the members' successive summaries.

use super::overview::newest_groups;
use crate::{
    summary::Summary,
    wire::overview::{ClusterEvent, EventKind, MemberHealth},
};
use std::collections::{BTreeMap, BTreeSet, VecDeque};

const MAX_EVENTS: usize = 200;
/// The maximum uptime at which a member's first report counts as a start.
const MAX_START_UPTIME_MS: u64 = 15_000;

/// The latest events, and the observations from which the next ones are derived.
#[derive(Default)]
pub(crate) struct EventLog {
    events: VecDeque<ClusterEvent>,
    time_ms: u64,
    voters: BTreeMap<u64, String>,
    /// The last report of each member.
    health: BTreeMap<u64, MemberHealth>,
    unreachable: BTreeSet<u64>,
    /// The last term in which each group had a leader.
    terms: BTreeMap<String, u64>,
}

impl EventLog {
    /// Returns the events, newest first.
    pub fn events(&self) -> Vec<ClusterEvent> {
        self.events.iter().rev().cloned().collect()
    }

    /// Records what has changed. `voters` has their addresses, and `summaries` the members that have responded.
    pub fn observe(
        &mut self,
        time_ms: u64,
        voters: &BTreeMap<u64, String>,
        summaries: &BTreeMap<u64, Summary>,
    ) {
        self.time_ms = time_ms;
        self.observe_voters(voters);
        for node in voters.keys().filter(|node| !summaries.contains_key(node)) {
            if self.health.contains_key(node) && self.unreachable.insert(*node) {
                self.push(EventKind::Reachability, *node, "Became unreachable".into());
            }
        }
        for (node, summary) in summaries {
            self.observe_member(*node, &summary.health);
        }
        self.observe_leaders(summaries);
    }

    fn observe_voters(&mut self, voters: &BTreeMap<u64, String>) {
        let before = std::mem::replace(&mut self.voters, voters.clone());
        if before.is_empty() {
            return;
        }

        for (node, address) in voters {
            let detail = match before.get(node) {
                None => format!("Became a voter, at {address}"),
                Some(old) if old != address => format!("Moved from {old} to {address}"),
                Some(_) => continue,
            };
            self.push(EventKind::Membership, *node, detail);
        }
        for node in before.keys().filter(|node| !voters.contains_key(node)) {
            self.push(EventKind::Membership, *node, "Is no longer a voter".into());
        }
    }

    fn observe_member(&mut self, node: u64, now: &MemberHealth) {
        let before = self.health.insert(node, now.clone());
        let has_started = now.uptime_ms
            < before
                .as_ref()
                .map_or(MAX_START_UPTIME_MS, |before| before.uptime_ms);
        let was_unreachable = self.unreachable.remove(&node);
        if has_started {
            let detail = format!("Started, with version {}", now.version);
            self.push(EventKind::Start, node, detail);
        } else if was_unreachable {
            self.push(EventKind::Reachability, node, "Is reachable again".into());
        }

        // The first report of a member may name a backup from long ago.
        let is_known = before.is_some();
        let before = before.unwrap_or_default();
        self.observe_alarms(node, &before, now);
        if is_known && now.last_backup > before.last_backup {
            self.push(EventKind::Backup, node, "Completed a backup".into());
        }
        if let Some(repair) = &now.last_repair
            && now.last_repair != before.last_repair
            && (is_known || has_started)
        {
            let detail = format!(
                "Moved its copy of `{}` to `quarantine`, to receive a new one",
                repair.group
            );
            self.push(EventKind::Repair, node, detail);
        }
    }

    /// Compares alarms by name, because their text contains numbers that change.
    fn observe_alarms(&mut self, node: u64, before: &MemberHealth, now: &MemberHealth) {
        let by_name = |health: &MemberHealth| -> BTreeMap<String, String> {
            let alarms = health.alarms.iter().cloned();
            alarms.map(|alarm| (alarm.name, alarm.detail)).collect()
        };
        let before = by_name(before);
        let now = by_name(now);

        for (name, detail) in now.iter().filter(|(name, _)| !before.contains_key(*name)) {
            self.push(EventKind::Alarm, node, format!("`{name}`: {detail}"));
        }
        for name in before.keys().filter(|name| !now.contains_key(*name)) {
            self.push(EventKind::AlarmCleared, node, format!("`{name}`"));
        }
    }

    /// Records one event for all groups that have elected the same node.
    fn observe_leaders(&mut self, summaries: &BTreeMap<u64, Summary>) {
        let mut elected: BTreeMap<u64, Vec<String>> = BTreeMap::new();
        for group in newest_groups(summaries.values()) {
            let Some(leader) = group.leader else { continue };
            let term = self.terms.entry(group.name.clone()).or_insert(group.term);
            if group.term > *term {
                *term = group.term;
                let names = elected.entry(leader).or_default();
                names.push(format!("`{}`", group.name));
            }
        }
        for (leader, names) in elected {
            let detail = format!("Became the leader of {}", names.join(", "));
            self.push(EventKind::Election, leader, detail);
        }
    }

    fn push(&mut self, kind: EventKind, node: u64, detail: String) {
        if self.events.len() == MAX_EVENTS {
            self.events.pop_front();
        }
        self.events.push_back(ClusterEvent {
            time_ms: self.time_ms,
            kind,
            node,
            detail,
        });
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::wire::{
        Alarm,
        overview::{GroupOverview, Repair},
    };
    use EventKind::*;

    fn summary(uptime_ms: u64, term: u64, leader: u64) -> Summary {
        let mut summary = Summary::default();
        summary.health.uptime_ms = uptime_ms;
        summary.groups = Vec::from(["main", "ledger"].map(|name| GroupOverview {
            name: name.to_owned(),
            term,
            leader: Some(leader),
            ..GroupOverview::default()
        }));
        summary
    }

    /// Returns the events that one observation adds, oldest first.
    fn observe(
        log: &mut EventLog,
        voters: &[u64],
        summaries: &[(u64, Summary)],
    ) -> Vec<(EventKind, u64)> {
        let known = log.events.len();
        let voters = voters.iter().map(|node| (*node, format!("node-{node}")));
        log.observe(0, &voters.collect(), &summaries.iter().cloned().collect());
        let new = log.events.iter().skip(known);
        new.map(|event| (event.kind, event.node)).collect()
    }

    #[test]
    fn a_failover_and_a_replacement_are_listed_once() {
        let log = &mut EventLog::default();
        let both = [(1, summary(60_000, 1, 1)), (2, summary(60_000, 1, 1))];
        assert_eq!(observe(log, &[1, 2, 3], &both), []);

        let survivor = [(2, summary(65_000, 2, 2))];
        let failover = [(Reachability, 1), (Election, 2)];
        assert_eq!(observe(log, &[1, 2, 3], &survivor), failover);
        assert_eq!(
            log.events()[0].detail,
            "Became the leader of `main`, `ledger`"
        );
        assert_eq!(observe(log, &[1, 2, 3], &survivor), []);

        // The restarted node still reports its old term.
        let restarted = [(1, summary(3000, 1, 1))];
        let replacement = [(Membership, 4), (Membership, 3), (Start, 1)];
        let both = [&restarted[..], &survivor[..]].concat();
        assert_eq!(observe(log, &[1, 2, 4], &both), replacement);
        assert_eq!(observe(log, &[1, 2, 4], &restarted), [(Reachability, 2)]);
        assert_eq!(observe(log, &[1, 2, 4], &both), [(Reachability, 2)]);
    }

    #[test]
    fn alarms_backups_and_repairs_are_listed_when_they_change() {
        let log = &mut EventLog::default();
        let mut node = summary(60_000, 1, 1);
        let mut observe = |node: &Summary| observe(log, &[1], &[(1, node.clone())]);
        node.health.last_backup = Some("2027-01-01T00:00:00Z".to_owned());
        assert_eq!(observe(&node), []);

        let alarm = |detail: &str| Alarm {
            name: "corrupt".to_owned(),
            detail: detail.to_owned(),
        };
        node.health.alarms = vec![alarm("one block")];
        assert_eq!(observe(&node), [(EventKind::Alarm, 1)]);
        node.health.alarms = vec![alarm("two blocks")];
        assert_eq!(observe(&node), []);

        node.health.alarms.clear();
        node.health.last_backup = Some("2027-01-02T00:00:00Z".to_owned());
        node.health.last_repair = Some(Repair::default());
        let repaired = [(AlarmCleared, 1), (Backup, 1), (EventKind::Repair, 1)];
        assert_eq!(observe(&node), repaired);
        assert_eq!(observe(&node), []);
    }

    #[test]
    fn only_the_latest_events_are_retained() {
        let log = &mut EventLog::default();
        for term in 0..300 {
            observe(log, &[1], &[(1, summary(60_000, term, term))]);
        }
        let events = log.events();
        assert_eq!((events.len(), events[0].node), (MAX_EVENTS, 299));
    }
}
