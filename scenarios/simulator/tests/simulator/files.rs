use holdfast_sim::{
    draw::{Domain, SeededRng},
    plan::{NetworkProfile, Plan},
};
use holdfast_simulator::Scenario;

const KV: &str = "[[workload]]\nkind = 'kv'\n";

#[test]
fn an_error_names_its_line() {
    // The error is on the line that ends with `#`.
    for (text, expected) in [
        ("nodes = 3\ndurration = '5s' #", "did you mean `duration`"),
        ("\nduration = 5 #", "needs a unit"),
        ("\nnodes = 10 #", "cluster = false"),
        (
            "[config]\nraft.pre_vote = true\nraft.election_timout = '1s' #",
            "election_timeout",
        ),
        (
            "[config]\nraft.pre_vote = true\nraft.election_timeout = '1ms' #",
            "raft.election_timeout",
        ),
        ("[config.node]\nid = 7 #", "set by the simulator"),
        ("[node.2]\nkv.x = 1 #", "unknown key `x`"),
        ("\n[node.4] #", "node 4 not found"),
        ("[network]\nloss = 5 #", "share from 0 to 1"),
        ("\n[regions] #\neu = [1, 2]", "every node"),
        (
            "[regions]\neu = [1, 2, 3]\n[[link]]\nbetween = ['eu', 'us'] #\nlatency = '1ms'",
            "region `us` not found",
        ),
        ("[[workload]]\nkind = 'sql' #", "workload `sql` not found"),
        (
            "[[workload]]\nkind = 'ledger'\nclients = 2 #",
            "only the workloads",
        ),
        (
            "[[fault]]\nat = '1s'\nkill = 1\n[[fault]]\nat = '1s'\nkill = 4 #",
            "node 4 not found",
        ),
        ("[[fault]]\nat = '1s'\nkill = 0 #", "node 0 not found"),
        ("[[fault]]\nat = '20s' #\nkill = 1", "before the end"),
        (
            "[[fault]]\nat = '1s'\nkill = 1\nfactor = 2 #",
            "does not take the key `factor`",
        ),
        (
            "[[fault]]\nat = '1s'\nclock_step = 1\nby = '-1s'\nfor = '1s' #",
            "does not take the key `for`",
        ),
        (
            "\n[[fault]] #\nat = '1s'\nexplode = 1",
            "needs one of the keys",
        ),
        ("\n[[fault]] #\nkill = 1", "needs the key `at`"),
        (
            "[[fault]]\nat = '1s'\nrestart = 'leader' #",
            "number of a node",
        ),
        (
            "[[fault]]\non = 'comit' #\nthen = 'fail'",
            "fault point `comit` not found",
        ),
        ("[random]\nfaults = ['fire'] #", "fault `fire` not found"),
        ("\n[[request]] #\nget = '/a'\nput = '/a'", "exactly one"),
        ("[[request]]\nget = 'v1/status' #", "expected a path"),
        ("[[request]]\nget = '/a'\nstatus = 'ok' #", "must be a code"),
        (
            "[[request]]\nget = '/a'\nat = '2s'\n[[request]]\nget = '/a'\nat = '1s' #",
            "order of the file",
        ),
        ("[expect]\navailability = 99 #", "share from 0 to 1"),
        ("[[fault]]\nat = '1s'\nlose_disk = 'all' #", "majority"),
        (
            "[[fault]]\nat = '1s'\nlose_disk = ['leader', 'follower'] #",
            "majority",
        ),
        (
            "[[fault]]\nat = '1s'\npartition = [[1], 2] #",
            "each group as a list",
        ),
        (
            "[[fault]]\nat = '1s'\npartition = [[1], [[2], [3]]] #",
            "cannot contain a list",
        ),
        (
            "[[fault]]\nat = '1s'\npartition = [[1], []] #",
            "must not be empty",
        ),
        (
            "[[fault]]\nat = '1s'\npartition = [[1, 2], [2, 3]] #",
            "node 2 is in two groups",
        ),
        (
            "[[fault]]\non = 'commit'\nthen = 'delay'\nfor = '0s' #",
            "must not be 0",
        ),
        (
            "[random]\nfaults = ['backup']\nmax_down = 1 #",
            "limits timed faults",
        ),
        (
            "[[request]]\nget = '/a'\ncontains = '' #",
            "matches every body",
        ),
        (
            "[[request]]\nget = '/a'\ncontains = [] #",
            "matches every body",
        ),
        (
            "[[workload]]\nkind = 'kv'\ninterval = '1.9ms' #",
            "whole number",
        ),
        (
            "[[workload]]\nkind = 'kv'\nexpect.availability = 2 #",
            "share from 0 to 1",
        ),
        (
            "[[workload]]\nkind = 'flags'\nexpect = { availability = 1 } #",
            "only the workloads",
        ),
        (
            "[config]\ndht.enabled = false #\n[[workload]]\nkind = 'dht'",
            "set by the simulator",
        ),
        ("\n[replay] #\nluck = 1", "needs its `seed`"),
    ] {
        let error = Scenario::parse("a.toml", &format!("{text}\n{KV}"))
            .err()
            .expect(text);
        let line = 1 + text.lines().position(|line| line.ends_with('#')).unwrap();
        assert!(error.message.contains(expected), "{text}: {error}");
        assert_eq!(error.line, line, "{text}: {error}");
    }
}

#[test]
fn a_saved_file_gives_the_same_plan() {
    let faults = "'partition', 'one_way', 'hold', 'loss', 'kill', 'power_cut', 'pause', 'slow_disk', 'sync_error', \
                  'lose_disk', 'clock_step', 'clock_drift', 'trigger', 'read_error', 'write_error', 'full_disk', \
                  'nearly_full_disk', 'slow_node', 'corrupt', 'restart', 'transfer_leadership', 'replace_member', 'backup', \
                  'failing_disk', 'slow_tasks', 'stall_group'";
    let text = format!(
        "# A comment.\nnodes = 5\n[network]\nloss = 0.1\n{KV}[random]\nfaults = [{faults}]"
    );
    let scenario = Scenario::parse("a.toml", &text).unwrap();

    let mut kinds = std::collections::BTreeSet::new();
    for seed in 0..100 {
        // The changes that shrinking makes.
        let plan = scenario.plan(seed).with(|plan| {
            plan.faults.retain(|fault| fault.id % 3 != 1);
            plan.faults.truncate(20);
            plan.seed_offset = seed as u32 % 2;
            plan.network = NetworkProfile::default();
        });
        kinds.extend(plan.faults.iter().map(|fault| fault.kind.name()));
        kinds.extend(plan.events.iter().map(|event| event.action.name()));

        let saved = scenario.with_plan(&plan).unwrap();
        assert!(saved.starts_with("# A comment."), "{saved}");
        assert_eq!(
            Scenario::parse("a.toml", &saved).unwrap().plan(seed),
            plan,
            "{saved}"
        );
    }
    assert_eq!(kinds.len(), 29, "{kinds:?}");
}

#[test]
fn a_saved_file_keeps_groups_and_regions() {
    for partition in [
        "[[1, 2], [3, 4], [5]]",
        "[[1, 2]]",
        "'eu'",
        "['eu', 'leader']\nfor = '2s'",
        "[['eu'], ['follower']]\nbridge = 5",
    ] {
        let text = format!(
            "nodes = 5\n[regions]\neu = [1, 2]\nus = [3, 4, 5]\n{KV}[[fault]]\nat = '1s'\npartition = {partition}"
        );
        let scenario = Scenario::parse("a.toml", &text).unwrap();
        let plan = scenario.plan(4);
        assert_eq!(plan.events.len(), 1, "{partition}");
        assert_eq!(Plan::from_json("a", &plan.to_json()).unwrap(), plan);

        let saved = scenario.with_plan(&plan).unwrap();
        assert_eq!(
            Scenario::parse("a.toml", &saved).unwrap().plan(4),
            plan,
            "{saved}"
        );
    }
}

#[test]
fn random_edits_of_the_examples_give_a_scenario_or_an_error_in_the_file() {
    let values = [
        "0",
        "-1",
        "9999999999",
        "1e300",
        "nan",
        "''",
        "'0s'",
        "'400d'",
        "[]",
        "[[]]",
        "{}",
        "true",
        "'all'",
    ];
    let mut rng = SeededRng::new(1, Domain::Scenario, 0);
    for path in super::runs::examples() {
        let text = std::fs::read_to_string(path).unwrap();
        for _ in 0..60 {
            let mut lines = Vec::from_iter(text.lines().map(str::to_owned));
            let index = rng.range(0, lines.len() as u64) as usize;
            lines[index] = match lines[index].split_once('=') {
                Some((key, _)) if rng.chance(0.7) => format!("{key}= {}", rng.pick(&values)),
                _ => rng.pick(&lines).clone(),
            };
            match Scenario::parse("a.toml", &lines.join("\n")) {
                Ok(scenario) => assert_eq!(scenario.plan(3).check(), Ok(())),
                Err(error) => assert!(error.line <= lines.len(), "{error}"),
            }
        }
    }
}
