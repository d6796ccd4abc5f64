-- The names and IBANs that customers have or have had, by which a bank line finds its payer.
CREATE TABLE invoices_payers (
    key TEXT NOT NULL,
    customer TEXT NOT NULL,
    PRIMARY KEY (key, customer)
) STRICT, WITHOUT ROWID;
