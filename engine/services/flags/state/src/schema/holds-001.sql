-- Flags whose rules belong to an experiment for as long as it runs.
CREATE TABLE flag_holds (
    set_name TEXT NOT NULL,
    flag TEXT NOT NULL,
    holder TEXT NOT NULL,
    -- The holder's own text, which its witness gets with each evaluation.
    terms TEXT NOT NULL,
    -- JSON: the rules before and during the hold, and the variants that the holder gives out.
    rules_before TEXT NOT NULL,
    rules TEXT NOT NULL,
    variants TEXT NOT NULL,
    PRIMARY KEY (set_name, flag)
) STRICT, WITHOUT ROWID;

-- The rules of holds that are over. An old version of a file must not bring them back.
CREATE TABLE flag_ended_holds (
    set_name TEXT NOT NULL,
    flag TEXT NOT NULL,
    holder TEXT NOT NULL,
    rules TEXT NOT NULL,
    PRIMARY KEY (set_name, flag, holder)
) STRICT, WITHOUT ROWID;
