//! The planted bugs that this scenario must detect.

use holdfast_harness::{Planted, planted_bugs};

pub(super) const BUGS: &[Planted] = planted_bugs! {
    "links" Full {
        "T2" "outbox-row-forgotten" "holdfast-tables",
            "common message queue bug: acknowledging on receipt instead of on completion",
            "an outbox row is deleted when its attempt starts: a crash loses it";
        "T9" "row-ids-reused" "holdfast-tables",
            "MySQL bug 199: the id counter is derived from the remaining rows",
            "the id of the last outbox row is reused after that row is deleted";
        "T8" "revoked-performed" "holdfast-tables",
            "found by this simulator: a worker keeps rows in memory after reading them",
            "revoked outbox rows are still executed";
        "T5" "sqlite-without-sync" "holdfast-sqlite",
            "SQLite, How To Corrupt, section 3.1",
            "database fsyncs are no-ops";
        "T7" "copy-before-commands" "holdfast-sqlite",
            "SQLite, How To Corrupt, section 1.4",
            "a replica is sent the database file without the latest commands, which are still in the write-ahead log";
        "L1" "loop-without-cookies" "holdfast-http",
            "lychee#1430 and similar: consent walls",
            "a redirect back to an earlier URL is treated as a loop even if cookies were set in between";
        "L2" "gap-by-wall-clock" "holdfast-http",
            "common bug: durations measured with an adjustable clock",
            "the delay between requests to a host is measured with the wall clock";
        "L3" "delay-forgotten" "holdfast-links",
            "leader state that is lost on failover",
            "a link checker that takes over does not reload the hosts' crawl delays";
        "L4" "robots-shared" "holdfast-links",
            "RFC 9309, section 2.3: rules apply per origin",
            "one host's robots.txt is applied to all hosts";
        "L5" "fragments-undecoded" "holdfast-links-state",
            "HTML, section 7.4.6.4; lychee#1467",
            "fragments are compared without percent-decoding";
        "L6" "counted-twice" "holdfast-links-state",
            "common bug: cancelled work still delivers results",
            "a cancelled job's rows stay in the outbox, and a verdict is counted each time it arrives";
        "L7" "retry-after-ignored" "holdfast-links",
            "RFC 9110, section 10.2.3",
            "Retry-After is ignored, and the request is retried with the normal backoff";
        "L8" "gap-of-the-first-job" "holdfast-links",
            "this project, found by this simulator",
            "an origin keeps the request delay of the first job that visited it, ignoring later jobs' settings";
        "T1" "applied-index-apart" "holdfast-tables",
            "etcd-io/etcd#13766, #14685: the same bug in an on-disk database",
            "the applied index is written in a separate transaction after the commands";
        "T6" "lax-names" "holdfast-sqlite",
            "SQLite, How To Corrupt, section 3.2: a deleted journal reappears, or the database is lost",
            "directories are not fsynced when SQLite creates or removes files";
        "L9" "password-in-referer" "holdfast-links",
            "RFC 9110, section 10.1.3: Referer must not include userinfo",
            "other sites receive a start URL's password in the Referer header";
        "L10" "password-in-detail" "holdfast-links",
            "common logging bug: an error message quotes the URL",
            "the result of a dead link shows a start URL's password";
        "L11" "unchecked-reported-alive" "holdfast-links",
            "common link checker bug: whatever is not broken counts as working",
            "a link that could not be checked is reported as alive";
        "L12" "script-page-read" "holdfast-links",
            "common link checker bug: a single-page application has no links, so none is broken",
            "the report does not say that a page needs JavaScript";
        "L13" "report-counts-only-broken" "holdfast-links",
            "common report bug: the summary is computed from the listed rows",
            "the report does not count the pages that were not read, or the links that were skipped";
        "L14" "incomplete-report-published" "holdfast-links",
            "common command line bug: the output is kept whatever the exit code",
            "the report of a cancelled check replaces a complete one";
        "L15" "report-written-in-place" "holdfast-links",
            "shell redirection, which truncates a file before the command runs",
            "an interrupted check destroys the previous report";
        "L16" "report-renamed-unsynced" "holdfast-links",
            "zero-length files after a rename without fsync, as on ext4 in 2009",
            "a power failure destroys both the previous report and the new one";
    }
};
