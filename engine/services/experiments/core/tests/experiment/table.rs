//! Tables with one row per unit.

use crate::data::assert_close;
use holdfast_experiment::{Aggregation, Report, TableOptions, analyse_table, report::Decision};
use rand::{RngExt, SeedableRng, seq::IndexedRandom};
use rand_chacha::ChaCha8Rng;

/// A mobile game's table. Every seventh user has no `rounds`.
fn game() -> String {
    let rows = (0..600_u32).map(|user| {
        let rounds = if user % 7 == 0 {
            String::new()
        } else {
            (user * user % 31 + 2 * (user % 2)).to_string()
        };
        format!(
            "{user},gate_{},{rounds},{}\n",
            30 + 10 * (user % 2),
            if user % 5 < 2 - user % 2 {
                "True"
            } else {
                "False"
            }
        )
    });
    format!(
        "userid,version,rounds,retained\n{}",
        rows.collect::<String>()
    )
}

fn analyse(text: &str, change: fn(&mut TableOptions)) -> Result<Report, String> {
    let mut options = TableOptions::default();
    change(&mut options);
    analyse_table(text, &options)
}

#[test]
fn p_values_match_scipy_welch_t_test() {
    let report = analyse(&game(), |_| {}).unwrap();
    // scipy.stats.ttest_ind(gate_40, gate_30, equal_var=False, nan_policy="omit")
    for (metric, p_value) in report
        .metrics
        .iter()
        .zip([1.266_540_709_21e-2, 6.791_484_005_56e-8])
    {
        assert_close(
            metric.comparisons[0].absolute.unwrap().p_value / p_value,
            1.0,
        );
    }
    assert_eq!(
        report.metrics[0]
            .variants
            .iter()
            .map(|variant| variant.units)
            .sum::<u64>(),
        514
    );
}

#[test]
fn decision_requires_an_explicitly_selected_metric() {
    let report = analyse(&game(), |_| {}).unwrap();
    assert_eq!(report.decision, Decision::Inconclusive);
    assert!(
        report
            .next
            .contains("--metrics (available: rounds, retained)")
    );
    assert!(
        report.metrics[1].comparisons[0]
            .words
            .starts_with("Lower: ")
    );

    let report = analyse(&game(), |options| {
        options.metrics = vec!["retained".to_owned()]
    })
    .unwrap();
    assert_eq!(report.decision, Decision::Stop);
    let report = analyse(&game(), |options| {
        options.metrics = vec!["retained".to_owned()];
        options.lower = vec!["retained".to_owned()]
    })
    .unwrap();
    assert_eq!(report.decision, Decision::Ship);
}

fn means(report: &Report) -> Vec<f64> {
    let variants = report.metrics[0].variants.iter();
    variants.map(|variant| variant.value.unwrap()).collect()
}

#[test]
fn the_rows_of_a_unit_are_combined_as_requested() {
    let table = "time,user,group,spent\n2026-03-03,1,a,4\n2026-03-02,1,a,8\n2026-03-04,1,a,\n2026-03-02,2,b,1\n2026-03-02,3,b,3\n";
    for (aggregation, expected) in [
        (Aggregation::Sum, 12.0),
        (Aggregation::Mean, 6.0),
        (Aggregation::Max, 8.0),
        (Aggregation::First, 4.0),
    ] {
        let options = TableOptions {
            aggregation: Some(aggregation),
            ..TableOptions::default()
        };
        assert_eq!(
            means(&analyse_table(table, &options).unwrap()),
            [expected, 2.0]
        );
    }

    let report = analyse(
        "user,group,spent\n1,a,4\n1,a,4\n2,b,2\n3,a,7\n3,b,9\n",
        |_| {},
    )
    .unwrap();
    assert_eq!(
        (means(&report), report.split.units_in_two_variants),
        (vec![4.0, 2.0], 1)
    );
}

/// Ten rows for each of 40 stores, which have one variant each. Weekdays and regions have both.
fn stores(header: &str) -> String {
    let rows = (0..400).map(|row| {
        let store = row / 10;
        format!(
            "{row},s{store},r{},{},{}\n",
            store / 4,
            ["a", "b"][store % 2],
            store % 2 * 5 + row % 3
        )
    });
    format!("{header}\n{}", rows.collect::<String>())
}

#[test]
fn a_column_that_determines_the_variant_may_be_the_unit() {
    for name in ["store_id", "LocationID", "branch name"] {
        let error =
            analyse(&stores(&format!("index,{name},region,group,sales")), |_| {}).unwrap_err();
        assert!(
            error.contains(&format!("--columns unit={name} ")),
            "{error}"
        );
    }

    let mut options = TableOptions {
        metrics: vec!["sales".to_owned()],
        ..TableOptions::default()
    };
    let report = analyse_table(&stores("user,store,region,group,sales"), &options).unwrap();
    assert!(report.decision == Decision::Inconclusive && report.next.contains("`store`"));

    let table = stores("index,store,region,group,sales");
    options.aggregation = Some(Aggregation::Rows);
    assert_eq!(
        analyse_table(&table, &options).unwrap().split.variants[0].units,
        200
    );
    options.aggregation = Some(Aggregation::Mean);
    options
        .files
        .columns
        .insert("unit".to_owned(), "store".to_owned());
    let report = analyse_table(&table, &options).unwrap();
    assert_eq!(
        (report.split.variants[0].units, report.decision),
        (20, Decision::Ship)
    );
}

#[test]
fn decimal_mark_is_inferred_from_the_cells() {
    for (text, expected) in [
        ("group;spent\na;12.50\nb;1.250\n", [12.5, 1.25]),
        ("group;spent\na;12,50\nb;1.250\n", [12.5, 1_250.0]),
        ("group;spent\na;1,250\nb;2\n", [1.25, 2.0]),
        ("group;spent;tax\na;1.250;0.5\nb;2;1\n", [1.25, 2.0]),
        ("group,spent\na,\"12,50\"\nb,2\n", [12.5, 2.0]),
    ] {
        assert_eq!(means(&analyse(text, |_| {}).unwrap()), expected, "{text}");
    }
}

#[test]
fn an_uneven_split_is_checked_only_against_weights() {
    let table = |share| {
        let rows = (0..10_000).map(|user| {
            format!(
                "{};{};{},5\n",
                ["NL", "DE"][user / 100 % 2],
                ["old", "new"][usize::from(user % 100 < share)],
                user % 3
            )
        });
        format!("country;group;spent\n{}", rows.collect::<String>())
    };
    let report = analyse(&table(10), |options| {
        options.segments = vec!["country".to_owned()]
    })
    .unwrap();
    assert!(
        report.split.words.starts_with("The split was not checked") && report.metrics.len() == 3,
        "{}",
        report.text()
    );
    assert_eq!(
        analyse(&table(47), |_| {}).unwrap().decision,
        Decision::Distrust
    );
    let planned = |options: &mut TableOptions| {
        options.weights = vec![("old".to_owned(), 90.0), ("new".to_owned(), 10.0)]
    };
    assert!(analyse(&table(10), planned).unwrap().split.is_healthy);
    assert_eq!(
        analyse(&table(20), planned).unwrap().decision,
        Decision::Distrust
    );
}

#[test]
fn a_table_that_would_be_misread_is_rejected() {
    for (text, error) in [
        (
            "group,spent\na,1\nb,2\nb,3\na,two\n",
            "line 5, column spent: `two` is not a number",
        ),
        (
            "group,spent\na,1\nb,2\nb,3\na,2,5\n",
            "line 5: the row has 3 cells",
        ),
        (
            "group,spent\na,1\nb,2\n,2\n",
            "line 4: the variant is missing",
        ),
        (
            "user,group,spent\n1,a,1\n1,a,2\n2,b,1\n",
            "does not have one row per unit",
        ),
        (
            "city,device,spent\nx,p,1\ny,q,2\n",
            "cannot tell which column has the variant",
        ),
        (
            "experiment,group,spent\nx,a,1\ny,b,2\n",
            "several experiments",
        ),
        ("group;spent\na;1.250\nb;2\n", "use --decimal"),
        ("group,city\na,x\nb,y\n", "no column holds numbers"),
    ] {
        let found = analyse(text, |_| {})
            .map(|report| report.text())
            .unwrap_err();
        assert!(found.contains(error), "{text}: {found}");
    }
}

#[test]
fn no_table_causes_a_panic() {
    let mut rng = ChaCha8Rng::seed_from_u64(1);
    let cells = [
        "a",
        "b",
        "A",
        "0",
        "1",
        "1e99",
        "NaN",
        "",
        "\"",
        "\"x,y\"",
        "2026-03-02",
        "true",
        "é",
        "\\",
    ];
    for _ in 0..2_000 {
        let mut text = ["group,x,y", "user,variant,time", "a,a,a", "x"]
            .choose(&mut rng)
            .unwrap()
            .to_string();
        let variety = rng.random_range(2..=cells.len());
        for _ in 0..rng.random_range(0..8) {
            text += &format!(
                "\n{}",
                [(); 3]
                    .map(|()| *cells[..variety].choose(&mut rng).unwrap())
                    .join(",")
            );
        }
        if let Ok(report) = analyse(&text, |_| {}) {
            assert!(
                report.split.variants.len() > 1 && !report.text().contains("NaN %"),
                "{text}"
            );
        }
    }
}
