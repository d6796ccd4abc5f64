//! Written files: their columns, their totals, and the values that are refused.

use crate::{checker, credit, order, written};
use holdfast_nacha::{Class, Credit, MAX_AMOUNT, NoticeKind, Order, read, write};

#[test]
fn a_small_file_has_every_field_in_its_columns() {
    let company = Credit {
        class: Class::Ccd,
        savings: true,
        name: "Café René and Daughters Limited".into(),
        text: Some("Invoice 7\n".into()),
        ..credit(1)
    };
    let order = Order {
        same_day: Some((13, 0)),
        ..order(vec![credit(3), company, credit(2)])
    };
    let expected = "\
101 121042882 12345678927030109051094101First Bank             Example Marketplace IncF0000042
5220Example MarketplF0000042            1123456789PPDPAYOUT    SD1300270302   1121042880000001
62223138010455-2             0000001002P2             Ada Lovelace            0121042880000002
62223138010455-3             0000001003P3             Ada Lovelace            0121042880000003
822000000200462760200000000000000000000020051123456789                         121042880000001
5220Example MarketplF0000042            1123456789CCDPAYOUT    SD1300270302   1121042880000002
63223138010455-1             0000001001P1             Cafe Rene and Daughter  1121042880000001
705Invoice 7                                                                       00010000001
822000000200231380100000000000000000000010011123456789                         121042880000002
9000002000001000000040069414030000000000000000000003006                                       \n";
    assert_eq!(written(&order), expected);
}

#[test]
fn written_files_pass_the_checker_and_round_trip() {
    let directory = tempfile::tempdir().expect("a folder");
    let mut paths = Vec::new();
    // The small files end at every place in a block. The large one overflows the entry hash of its batches and of the file.
    for count in (1..=12).chain([1500]) {
        let credits = (0..count).rev().map(|sequence| Credit {
            class: if sequence % 3 == 2 {
                Class::Ccd
            } else {
                Class::Ppd
            },
            text: (sequence % 20 == 19).then(|| "Überweisung 支払い\t".repeat(9)),
            ..credit(sequence)
        });
        let mut order = order(credits.collect());
        let text = written(&order);
        let file = read(text.as_bytes()).expect("a file");
        assert_eq!((file.reference(), &file.faults[..]), ("F0000042", &[][..]));
        assert_eq!(
            file.control.number("entry_hash"),
            Some(23_138_010 * u64::from(count) % 10_000_000_000)
        );
        order
            .credits
            .sort_by_key(|credit| (credit.class, credit.sequence));
        assert_eq!(file.notices().len(), order.credits.len());
        for (notice, credit) in file.notices().into_iter().zip(order.credits) {
            assert_eq!(
                notice.trace,
                121_042_880_000_000 + u64::from(credit.sequence)
            );
            assert_eq!(
                (notice.id, notice.account, notice.name, notice.amount),
                (credit.id, credit.account, credit.name, credit.amount)
            );
            assert_eq!(
                (notice.date, notice.is_credit, notice.kind),
                (Some(order.effective), true, NoticeKind::Forward)
            );
        }
        let path = directory.path().join(format!("{count}.ach"));
        std::fs::write(&path, text).expect("a written file");
        paths.push(path);
    }
    checker(&paths);
}

#[test]
fn a_batch_is_split_before_its_count_overflows() {
    let credits = (0..500_000).map(|sequence| Credit {
        text: Some("x".into()),
        ..credit(sequence)
    });
    let text = written(&order(credits.collect()));
    let controls = text.lines().filter(|line| line.starts_with('8'));
    let counts: Vec<_> = controls.map(|line| (&line[4..10], &line[87..])).collect();
    assert_eq!(counts, [("999998", "0000001"), ("000002", "0000002")]);
}

#[test]
fn values_that_do_not_fit_are_rejected() {
    let assert_rejected = |location: &str, change: fn(&mut Order)| {
        let mut order = order(vec![credit(1), credit(2)]);
        change(&mut order);
        let error = write(&order).expect_err(location).to_string();
        assert!(error.starts_with(&format!("{location}: ")), "{error}");
    };
    assert_rejected("credit 1, routing", |order| {
        order.credits[1].routing = "231380105".into()
    });
    assert_rejected("credit 1, account", |order| {
        order.credits[1].account = "1".repeat(18)
    });
    assert_rejected("credit 0, account", |order| {
        order.credits[0].account = "12\n34".into()
    });
    assert_rejected("credit 0, amount", |order| order.credits[0].amount = 0);
    assert_rejected("credit 0, amount", |order| {
        order.credits[0].amount = MAX_AMOUNT + 1
    });
    assert_rejected("credit 0, id", |order| order.credits[0].id = "1".repeat(16));
    assert_rejected("credit 0, name", |order| {
        order.credits[0].name = " \n".into()
    });
    assert_rejected("credit 0, sequence", |order| {
        order.credits[0].sequence = 10_000_000
    });
    assert_rejected("credit 1, sequence", |order| {
        order.credits[1] = Credit {
            class: Class::Ccd,
            ..credit(1)
        }
    });
    assert_rejected("credits", |order| order.credits.clear());
    assert_rejected("destination", |order| order.destination = "12104288".into());
    assert_rejected("origin", |order| order.origin = "1".repeat(11));
    assert_rejected("company id", |order| order.company_id = "1".repeat(11));
    assert_rejected("modifier", |order| order.modifier = 36);
    assert_rejected("reference", |order| order.reference = "1".repeat(9));
    assert_rejected("same day", |order| order.same_day = Some((24, 0)));
    assert_rejected("total credit amount", |order| {
        let large = |sequence| Credit {
            amount: MAX_AMOUNT,
            ..credit(sequence)
        };
        order.credits = (0..101).map(large).collect();
    });
}
