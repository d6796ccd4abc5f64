//! The shapes of CSV, and the names of columns.

use super::*;

#[test]
fn common_csv_dialects_are_parsed() {
    for text in [
        "time,user,event,value\n@,a,buy,1.5\n@,b,see,\n",
        "time;user;event;value\r\n@;a;buy;1,5\r\n@;b;see",
        "time\tuser\tevent\tvalue\r@\ta\tbuy\t1.5\r@\tb\tsee\tNULL\r\u{1A}",
        " time | user | event | value\n-----+---+---+---\n @ | a | buy | 1.5\n @ | b | see |\n(2 rows)\n",
        "sep=;\nExport, March\n\n;;;\nZeitstempel;Nutzer;Ereignis;Betrag (€)\n@;a;buy;1,5\n;;;\n\n@;b;see;\n",
        "\"Time\", \"User ID\",\"Event Name\",\"Revenue\",note\n\"@\",\"a\",\"buy\",\"1,5\",\"x,\n\"\"y\"\"\"\n@,b,see,,\"5\" disk\n",
        "time,user,event,value,\n@,a,buy,1.5,\n@,b,see,,,\n",
        ",ts,distinct_id,metric,amount\n0,@,a,buy,1.5\n1,@,b,see,\\N\n",
        "Export\ntime,user,event,value\n@,a,buy,1.5\nExport\n\u{FEFF}\"event\";userId;time\nsee;b;@\n",
        "time,user,event,value\n@,a,buy,1.5\n\u{FEFF}time,user,event,value\n# part 2\n@,b,see,\n",
        "Datum;Uhrzeit;Kunde;Ereignis;Wert\n02.03.2026;14:05:06;a;buy;1,5\n2026-03-02;2:05:06 PM;b;see;\n",
        "event_date,event_timestamp,user_pseudo_id,event_name,value_usd\n20260302,1772460306000000,a,buy,1.5\n20260302,1772460306000000,b,see,\n",
        "Horodatage;Utilisateur;Événement;Montant\n@;a;buy;1,5\n@;b;see;\n",
        "id,created_at,event,value\na,@,buy,1.5\nb,@,see,\n",
        "time,anonymous_id,user_id,user_id,event,value\n@,x,a,a,buy,1.5\n@,y,b,b,see,\n",
    ] {
        assert_rows(text, "{}", "@ a buy 1.5|@ b see");
    }
}

#[test]
fn an_empty_file_has_no_rows() {
    for text in [
        "",
        "\n \r\n",
        "\u{FEFF}",
        "time,user,event",
        "time,user,event\n\n",
        "[]",
        "{\"events\": []}",
    ] {
        assert_rows(text, "{}", "");
    }
}

#[test]
fn malformed_rows_are_rejected_with_their_line_number() {
    for (text, expected) in [
        (
            "time,user,event,value\n@,a,buy,39,7\n",
            "line 2, column value: the row has 5 cells",
        ),
        (
            "time,user,event,value,\n@,a,buy,39,7\n",
            "line 2, column value",
        ),
        (
            "time,user,event,value,note\n@,a,buy,3,\n@,a,buy,39,7,\n",
            "line 3, column value",
        ),
        ("time,user,event\n@,a,b,c\n", "line 2: the row has 4 cells"),
        (
            "time,user_id,event,note\n@,a,b,\"x\r\ny\"\n@,,b,\n",
            "line 4, column user_id: the unit is missing: set `on_error`",
        ),
        (
            "time,user,event,a,b\n@,,created,user,action\n",
            "the unit is missing",
        ),
        ("time,user,event\n@,1.23E+11,b\n", "spreadsheet"),
        ("time,user,event\n@,a,\n", "the event is missing"),
        ("time,user,event\n,a,b\n", "the time is missing"),
        ("time,user,event\n@,\"a\nb\",c\n", "control character"),
        ("time,user,event\n@,\"a\"x,c\n", "closing quote"),
        (
            "time,user,event\n@,a,\"b\n@,a,\"b\n",
            "line 2: unterminated quote",
        ),
        ("time,user,event,user\n@,a,b,c\n", "two columns"),
        (
            "time,who,event\n@,a,b\n",
            "line 1: the header `time, who, event` has no column for the unit",
        ),
        (
            "time,user,event\n@,a,b\ntime,who,event\n",
            "line 3: the additional header",
        ),
        ("@,a,b\n", "is not a header"),
        (
            "@,a,b\ntime,user,event\n@,a,b\n",
            "line 1: this row is above the header",
        ),
    ] {
        assert_rejected(text, "{}", expected);
    }
}

#[test]
fn missing_and_overlong_cells_are_rejected() {
    for word in [
        "NULL",
        "\\N",
        "NaN",
        "None",
        "undefined",
        "n/a",
        "(not set)",
        "#N/A",
        " ",
    ] {
        assert_rejected(&format!("time,user,event\n@,{word},b\n"), "{}", "on_error");
        assert_rows(
            &format!("time,user,event,value,id\n@,a,b,{word},{word}\n"),
            "{}",
            "@ a b",
        );
    }
    assert_rejected(
        &format!("time,user,event\n@,{},b\n", "a".repeat(513)),
        "{}",
        "512 bytes",
    );
    assert_rejected(
        &format!("time,user,event,note\n@,a,b,{}\n", "a".repeat(6 << 20)),
        "{}",
        "1 MiB",
    );
}

#[test]
fn rows_may_all_end_in_a_separator() {
    assert_rows(
        "time,user,event,value,count\n@,a,b,39,2,\n@,a,b,,2,\n",
        "{}",
        "@ a b 39|@ a b",
    );
}

#[test]
fn ids_keep_their_digits() {
    let text = "id,time,user,event\n7.0,@,123.0,none\n8,@,007,b\n9,@,1e11,b\n10,@,\"x\"\"y\",b\n";
    assert_rows(text, "{}", "@ 123 none 7|@ 007 b 8|@ 1e11 b 9|@ x\"y b 10");
}

#[test]
fn options_choose_columns_and_guesses_are_noted() {
    let text = "time,user_id,Device ID,event,ms\n@,a,d,b,5\n";
    assert_noted(
        text,
        "{}",
        "The unit is read from `user_id`, or else from `Device ID`",
    );
    assert_noted(text, "{}", "No value column was detected");
    assert_rows(
        text,
        r#"{"columns":{"unit":"device_id","value":"ms","time":"other","variant":"event"}}"#,
        "@ d b 5",
    );
    assert_noted("time,user,event,value\n@,a,pur", "{}", "truncated");
    assert!(
        events("time,user,event,value\n@,a,b,1.5\n", "{}")
            .unwrap()
            .1
            .notes
            .is_empty()
    );
}

#[test]
fn exposures_have_experiments_and_clusters() {
    let text = format!(
        "exposed_at,targetingKey,variation_id,experiment_key,cluster,value\n{T},a,0,checkout,NA,x\n{T},b,1,,,\n"
    );
    let (rows, _) = run(Kind::Exposures, &mut text.as_bytes(), &Options::default()).unwrap();
    assert_eq!(rows, ["@ a 0 checkout NA", "@ b 1"]);
}

#[test]
fn bad_rows_can_be_skipped() {
    let text = format!(
        "time,user,event\n{}@,a,\"cut",
        "@,,b\n@,a,b\nsoon,a,b\n".repeat(30)
    );
    let (_, summary) = events(&text, r#"{"on_error":"skip"}"#).unwrap();
    assert_eq!((summary.rows, summary.skipped), (30, 61));
    assert_eq!(
        summary.notes[0],
        "Skipped line 2, column user: the unit is missing."
    );
}
