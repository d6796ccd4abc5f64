//! A run does what its file describes and measures all of it, or fails and says why.

use super::runs::{run, run_text};
use std::path::Path;

const KV: &str = "[[workload]]\nkind = 'kv'\nclients = 1\n";
const REGIONS: &str = "[regions]\neu = [1]\nus = [2, 3]\n\
                       [[workload]]\nkind = 'kv'\nregion = 'eu'\nclients = 1\nexpect.availability = 0.9\n\
                       [[workload]]\nkind = 'kv'\nregion = 'us'\nclients = 1\n\
                       [[workload]]\nkind = 'kv'\nregion = 'us'\nclients = 1\n";

/// Runs one seed of six seconds. Asserts its exit code and parts of its output, and returns that.
#[track_caller]
fn check(text: &str, expected_code: i32, parts: &[&str]) -> String {
    let (_, code, output) = run_text(&format!("duration = '6s'\nseeds = 1\n{text}"), &[]);
    let has_parts = parts.iter().all(|part| output.contains(part));
    assert!(
        code == expected_code && has_parts,
        "{text}\nexit code {code}\n{output}"
    );
    output
}

/// Returns the percentage of successful requests in the first line that has `label`.
fn success(output: &str, label: &str) -> f64 {
    let line = output.lines().find(|line| line.contains(label));
    let figure = line.and_then(|line| line.split(" % ").next()?.rsplit(' ').next());
    figure.and_then(|text| text.parse().ok()).expect(output)
}

fn check_ineffective_faults(faults: &[(&str, &str)]) {
    for (fault, reason) in faults {
        let output = check(
            &format!("{KV}[[fault]]\n{fault}"),
            1,
            &["FAILED: no seed did all"],
        );
        let (_, verdict) = output.split_once("FAILED").unwrap();
        assert!(verdict.contains(reason), "{fault}\n{output}");
    }
}

#[test]
fn a_timed_fault_without_effect_fails_the_run() {
    check_ineffective_faults(&[
        ("at = '3s'\npartition = 'all'", "it affected no packet"),
        (
            "at = '3s'\npartition = [[1, 2, 3]]",
            "it affected no packet",
        ),
        ("at = '3s'\none_way = 1\nto = 1", "it affected no packet"),
        (
            "at = '3s'\nloss = 'all'\nto = 'all'\nrate = 0",
            "it affected no packet",
        ),
        ("at = '3s'\nslow_disk = 1\nfactor = 1", "changes nothing"),
        (
            "at = '3s'\nclock_drift = 1\nppm = 0",
            "has that drift anyway",
        ),
        (
            "at = '4s'\nkill_new_leaders = '1ms'\ndown = '1s'",
            "no leader was elected",
        ),
    ]);
}

#[test]
fn fault_not_applied_as_specified_fails_the_run() {
    check_ineffective_faults(&[
        ("at = '1ms'\nkill = 'leader'", "there was no leader"),
        (
            "at = '3s'\npause = ['follower', 'follower', 'follower', 'follower']",
            "not distinct nodes",
        ),
        (
            "at = '3s'\nkill = 1\n[[fault]]\nat = '4s'\npower_cut = 1\nfor = '1s'",
            "node-1 was restarted at 5.000 s",
        ),
        (
            "at = '4s'\nlose_disk = 1\n[[fault]]\nat = '5s'\nlose_disk = 2",
            "the disk of node-2 was not erased",
        ),
    ]);
}

#[test]
fn a_trigger_or_procedure_without_effect_fails_the_run() {
    check_ineffective_faults(&[
        (
            "on = 'commit'\ntask = 'payuots'\nthen = 'blackout'\nfor = '1s'",
            "`payuots` reached `commit`",
        ),
        (
            "on = 'elected'\nskip = 500\nthen = 'kill'\nfor = '1s'",
            "`skip` is 500",
        ),
        (
            "on = 'acknowledge'\ntimes = 999\nthen = 'delay'\nfor = '1ms'",
            "of 999 times",
        ),
        (
            "on = 'commit'\nthen = 'continue'\nnext = { on = 'restarted', then = 'kill', for = '1s' }",
            "no task reached `restarted`",
        ),
        (
            "at = '3s'\nstall_group = 1\ngroup = 7\nfor = '1s'",
            "that group sent no message",
        ),
        (
            "on = 'acknowledge'\nthen = 'kill'\nafter = '9s'\nfor = '1s'",
            "after the end of all faults",
        ),
        (
            "at = '3s'\nkill = 1\n[[fault]]\nat = '4s'\nrestart = 1",
            "node-1 was already down",
        ),
        (
            "at = '3s'\nkill = 1\n[[fault]]\nat = '4s'\nbackup = 1",
            "the backup failed",
        ),
        (
            "at = '5.9s'\ncorrupt = 1\nkind = 'lost_write'",
            "the faults ended before",
        ),
    ]);
}

#[test]
fn any_other_part_without_effect_fails_the_run() {
    let link = "[regions]\na = [1]\nb = []\n[[link]]\nbetween = ['a', 'b']\nlatency = '1s'";
    for (part, reason) in [
        ("[expect]\navailability = 0", "every run has at least 0"),
        (
            "[expect]\nwrites_resume_within = '6s'",
            "the run lasts only 6s",
        ),
        ("expect.p99_latency = '1s'", "`p99_latency` of workload 1"),
        ("interval = '20s'", "workload 1: no effect"),
        (link, "region `b` has no node or client"),
        (
            "[random]\nfaults = ['replace_member']",
            "random `replace_member`: no effect",
        ),
        (
            "[[request]]\nget = '/v1/status'\nnode = 'leader'\nstatus = 'unavailable'",
            "it was not sent",
        ),
    ] {
        check(&format!("nodes = 1\n{KV}{part}"), 1, &[reason]);
    }
}

#[test]
fn a_passing_run_lists_its_faults_among_random_ones() {
    let text = format!(
        "duration = '6s'\nseeds = 3\n{KV}[[fault]]\nat = '5s'\nslow_node = 1\nfactor = 2\ndelay = '1ms'\n\
         [[fault]]\nat = '2s'\npartition = [[1], [2]]\nfor = '1s'\n[random]\nfaults = ['trigger']"
    );
    let (_, code, output) = run_text(&text, &[]);
    let listed = output.matches("took effect in 3 of 3 seeds").count();
    assert!(
        code == 0 && listed == 2 && output.contains("random trigger: "),
        "{output}"
    );
}

#[test]
fn a_leader_whose_group_is_stalled_is_replaced() {
    let text = format!(
        "{KV}[[fault]]\nat = '2s'\ntransfer_leadership = 1\n\
         [[fault]]\nat = '3s'\nstall_group = 1\ngroup = 0\nfor = '3s'\n\
         [[fault]]\nat = '3s'\non = 'elected'\nthen = 'pause'\nfor = '1ms'"
    );
    check(
        &text,
        0,
        &["Raft group 0 are withheld", "reaches `elected`"],
    );
}

#[test]
fn the_first_group_of_a_service_can_be_stalled() {
    let text = "[[workload]]\nkind = 'ledger'\n[[fault]]\nat = '4s'\nstall_group = 1\ngroup = 1\nfor = '2s'";
    check(text, 0, &["Raft group 1 are withheld"]);
}

#[test]
fn only_the_erased_disks_are_reported() {
    let text = format!("duration = '6s'\nseed = 0\n{KV}[[fault]]\nat = '5s'\nlose_disk = 'all'");
    let (directory, code, output) = run_text(&text, &[]);
    assert!(
        code == 1 && output.contains("lose_disk: node-1 loses everything (partial"),
        "{output}"
    );
    let page =
        std::fs::read_to_string(directory.path().join("reports/runs/a/seed-0.html")).unwrap();
    assert!(page.contains("node-1 loses everything") && !page.contains("node-3 loses"));
}

#[test]
fn independent_nodes_can_lose_all_disks() {
    let text = "cluster = false\n[[workload]]\nkind = 'dht'\n[[fault]]\nat = '3s'\nlose_disk = 'all'\nfor = '1s'";
    check(text, 0, &["node-1, node-2, node-3 loses everything\n"]);
}

#[test]
fn three_way_partition_has_no_quorum() {
    let text = format!(
        "duration = '6s'\nseeds = 1\n{KV}[[fault]]\nat = '3s'\npartition = [[1], [2]]\n[expect]\nwrites_resume_within = '2.5s'"
    );
    let (directory, code, output) = run_text(&text, &[]);
    assert!(
        code == 1 && output.contains("partition: node-1 | node-2 | node-3\n"),
        "{output}"
    );

    let (code, again) = run(&directory, Path::new("reports/runs/a/a-failure.toml"), &[]);
    let failure = output
        .lines()
        .find(|line| line.starts_with("FAILED: seed 0: writes-resume"));
    assert!(
        code == 1 && again.contains(failure.expect(&output)),
        "{again}"
    );
}

#[test]
fn an_outage_before_the_first_write_is_measured() {
    for fault in ["kill = 'all'", "isolate = 'all'", "partition = [[1], [2]]"] {
        let text = format!(
            "{KV}[[fault]]\nat = '100ms'\n{fault}\nfor = '4s'\n[expect]\navailability = 0.99"
        );
        let output = check(&text, 1, &["FAILED: seed 0: availability"]);
        assert!(success(&output, "% succeeded") < 50.0, "{output}");
    }
}

#[test]
fn the_first_election_is_not_measured() {
    check(
        &format!("{KV}[expect]\navailability = 1"),
        0,
        &["100.00 % succeeded", "faults: none"],
    );
}

#[test]
fn partitioning_a_region_includes_its_clients() {
    let fault = |nodes| format!("{REGIONS}[[fault]]\nat = '3s'\npartition = {nodes}");
    let groups = "node-1, load-1 | node-2, node-3, load-2, load-3\n";
    let output = check(
        &fault("'eu'"),
        1,
        &["availability: workload 1 (kv in eu): ", groups],
    );
    let europe = success(&output, "workload 1");
    assert!(
        europe < 50.0 && success(&output, "region us") > europe + 10.0,
        "{output}"
    );

    let nodes_only = fault("1").replace("0.9", "0.1");
    let output = check(&nodes_only, 0, &["node-1 | the others"]);
    assert!(success(&output, "workload 1") > europe + 10.0, "{output}");
}

#[test]
fn a_failed_expectation_shows_its_fault_and_failed_requests() {
    let text = format!(
        "nodes = 1\n{KV}[[fault]]\nat = '3s'\nkill = 1\nfor = '1s'\n[expect]\navailability = 0.999"
    );
    let parts = [
        "3.000 s  kill: node-1",
        "failed requests: ",
        "\n    3.",
        "at node 1: cannot reach the node: connection refused",
    ];
    let output = check(&text, 1, &parts);
    let violation = output
        .lines()
        .find(|line| line.contains("availability violated"));
    assert!(
        violation.is_some_and(|line| line.contains(" 3.")),
        "{output}"
    );
}
