//! Describes faults briefly, for the timeline.

use super::{Loss, Strike, fault::Disturbance};

/// Names nodes and clients by their numbers.
pub fn numbered(nodes: u32) -> impl Fn(u32) -> String {
    move |lane| match lane.checked_sub(nodes) {
        None => format!("node {}", lane + 1),
        Some(client) => format!("client {}", client + 1),
    }
}

/// Describes the effect of a fault.
pub fn strike(strike: &Strike, name: impl Fn(u32) -> String) -> String {
    let names = |of: &[u32]| {
        of.iter()
            .map(|lane| name(*lane))
            .collect::<Vec<_>>()
            .join(", ")
    };
    match strike {
        Strike::Network(disturbance) => match disturbance {
            Disturbance::Partition { side } => format!("{} | the others", names(side)),
            Disturbance::Bridge { side, bridge } => {
                format!(
                    "{} | the others, {} reaches both",
                    names(side),
                    name(*bridge)
                )
            }
            Disturbance::Isolate { endpoints } => format!("{} alone", names(endpoints)),
            Disturbance::OneWay { from, to } => {
                format!("packets from {} to {} are dropped", names(from), names(to))
            }
            Disturbance::Hold { from, to, .. } => {
                format!("messages from {} to {} are delayed", names(from), names(to))
            }
            Disturbance::Loss {
                from,
                to,
                probability,
            } => format!(
                "{:.1} % of packets from {} to {}",
                probability * 100.0,
                names(from),
                names(to)
            ),
        },
        Strike::Ambush { lives_ns, down_ns } => format!(
            "every new leader is killed after {:.3} s and stays down for {:.3} s",
            *lives_ns as f64 / 1e9,
            *down_ns as f64 / 1e9
        ),
        Strike::WithholdNewTerms => "messages from later terms are withheld from leaders".into(),
        Strike::CutCandidates { cut_ns } => format!(
            "candidates are partitioned at their first vote ({:.3} s each)",
            *cut_ns as f64 / 1e9
        ),
        Strike::Kill(of) | Strike::PowerCut(of) | Strike::Pause(of) | Strike::SyncError(of) => {
            names(of)
        }
        Strike::LoseDisk { nodes: of, loss } => {
            let description = match loss {
                Loss::Everything => "everything",
                Loss::Log => "the log",
                Loss::Vote => "term and vote",
            };
            format!("{} loses {description}", names(of))
        }
        Strike::SlowDisk { nodes: of, factor } => format!("{}, {factor} times as slow", names(of)),
        Strike::ClockStep {
            nodes: of,
            delta_ns,
        } => format!("{} by {:+.3} s", names(of), *delta_ns as f64 / 1e9),
        Strike::ClockDrift {
            nodes: of,
            drift_ppm,
        } => format!("{} by {drift_ppm:+} ppm", names(of)),
    }
}
