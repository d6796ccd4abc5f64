-- Lets a node find the dated transactions that were described since it last looked.
CREATE INDEX ledger_transactions_by_time ON ledger_transactions (described_at, id) WHERE day IS NOT NULL;
