-- The accounting dates of the entries that post money, in days since 1970.
CREATE TABLE payouts_dates (
    attempt INTEGER NOT NULL,
    sequence INTEGER NOT NULL,
    day INTEGER NOT NULL,
    -- The day to which corrections have moved the amount, or else `day`. NULL if the entry is never corrected.
    effective_day INTEGER,
    PRIMARY KEY (attempt, sequence)
) STRICT, WITHOUT ROWID;
