//! The stories of payouts with contradictory reports and interventions, as the manual's lifecycle describes them.
//!
//! `order RAIL` starts the story of a payout of 10.00, whose id replaces `$`. The rails `fee` and `ach` charge 0.10.
//! A line with `->` is an action. It is followed by the statuses of all attempts, or by `error` and words of that error.
//! The payout's own status is in brackets if it is not that of the last attempt. The other lines are checks, and
//! `charged` is the change of the source's balance since it was last checked. Numbers after the verb are attempts.

pub(super) const STORIES: &str = "
# Statements must show all money that has moved.
order fee -> approved
recall -> error has not been sent
resolve 1 failed -> error not awaiting a bank response
send -> sent
cancel -> error can only be recalled
status 1 ACSC -> settled
alarm $-A1 is settled, but no bank statement shows the funds leave
resolve 1 failed -> error resolve it as `returned`
debit 1 1000 -> settled
no-alarm $-A1
return 1 MS03 -> returned
alarm $-A1 is returned, but no bank statement shows the funds come back
credit 1 1000 -> returned
no-alarm $-A1
charged 10

order fee -> approved
send -> sent
status 1 RJCT AM04 -> failed
no-alarm $-A1
debit 1 1000 -> failed
finding $-A1 is failed, and the bank also reports it as paid
alarm $-A1 is failed, but no bank statement shows the funds come back
retry -> error could pay it twice
credit 1 1000 -> failed
no-alarm $-A1
retry -> failed approved
cancel -> failed cancelled

# Each rejected attempt that is then reported as paid requires another approval.
order free -> approved
send -> sent
status 1 RJCT AM04 -> failed
retry -> failed approved
send -> failed sent
status 2 RJCT AM04 -> failed failed
retry -> failed failed approved
status 1 ACSC -> failed failed awaiting-approval
finding `resolve` $-A1. $-A3 is awaiting-approval
approve -> failed failed approved
file-status 2 ACCC -> failed failed awaiting-approval
finding `resolve` $-A2. $-A3 is awaiting-approval
approve -> failed failed approved
status 1 ACCC -> failed failed approved
send -> failed failed sent
resolve 1 settled -> settled failed sent [settled]
finding It is settled now. $-A3 is sent, too
reason 1
resolve 2 returned -> settled failed sent [settled]
status 3 RJCT TM01 -> settled failed failed [settled]
charged 1000

# A later attempt that is already in a file holds that file.
order fee -> approved
send -> sent
status 1 RJCT AM04 -> failed
retry -> failed approved
outbox down
send -> failed batched
cancel -> error already in a payment file
recall -> error not in a file that was sent
status 1 ACSC -> failed batched
finding $-A2 is batched
take 2 -> error $-A2 is held, and its file is held too
reason 2 that money has not come back
outbox up
approve -> failed sent
reason 2
resolve-file 2 settled -> failed settled
resolve-file 2 withdrawn -> error the bank has received the file
charged 1010

# The bank pays an attempt that an operator has ended.
order free -> approved
send -> sent
resolve 1 failed -> failed
status 1 ACCP -> failed
finding the bank says that it has $-A1
retry -> failed approved
file-status 1 ACSC -> settled cancelled [settled]
finding the bank has paid $-A1
status 1 RJCT AM04 -> settled cancelled [settled]
finding the bank has confirmed $-A1
return 1 MS03 -> returned cancelled [returned]

order free -> approved
send -> sent
resolve 1 failed -> failed
status 1 RJCT -> failed
status 1 ACSC -> failed
finding $-A1 is failed, and the bank also reports it as paid
charged 0

# A rejection after the payment is confirmed by a return with its reason, or by an operator.
order fee -> approved
send -> sent
status 1 ACSC -> settled
status 1 RJCT AC04 -> settled
alarm $-A1 remains settled
unblock
return 1 AC04 -> failed
no-alarm $-A1 remains
charged 0

order fee -> approved
status 1 ACCP -> accepted
status 1 ACSC -> settled
status 1 RJCT AM04 -> settled
alarm $-A1 remains settled
return 1 MS03 -> returned
charged 10

order fee -> approved
status 1 ACSC -> settled
status 1 RJCT AM04 -> settled
resolve 1 failed -> failed
retry -> failed approved
status 2 ACSC -> failed settled
status 2 RJCT AM04 -> failed settled
resolve 2 returned -> failed returned
retry -> failed returned approved
status 3 ACSC -> failed returned settled
status 3 RJCT AM04 -> failed returned settled
resolve 3 settled -> failed returned settled
reason 3
status 3 RJCT AM04 -> failed returned settled
finding the bank has confirmed $-A3
charged 1020
journal Payout $ to Ibis Print: $
journal Fee for payout $ (attempt 3) to Ibis Print: $

# Only the first reason counts. A late one starts no attempt, and neither does the rejection of a recalled payout.
order fee -> approved
send -> sent
status 1 RJCT -> failed
status 1 RJCT TM01 -> failed
status 1 RJCT AC04 -> failed
reason 1 TM01
retry -> failed approved
send -> failed sent
recall -> failed sent
status 2 RJCT TM01 -> failed failed
refuse-recall 2 -> failed failed
reason 2 TM01
retry -> failed failed approved
send -> failed failed sent
status 3 ACSC -> failed failed settled
recall -> failed failed settled
refuse-recall 3 -> failed failed settled
reason 3 the recall was refused
charged 1010

order free -> approved
status 1 RJCT TM01 -> rerouted approved
status 2 RJCT DT01 -> rerouted rerouted approved
return 3 TM01 -> rerouted rerouted rerouted approved
status 4 RJCT TM01 -> rerouted rerouted rerouted failed

# Files that an operator resolves.
order fee -> approved
outbox down
send -> batched
resolve-file 1 lost -> batched
file-status 1 RJCT DU01 -> sent
finding twice (DU01
status 1 ACCP -> accepted
resolve-file 1 lost -> error the bank has received the file
resolve-file 1 withdrawn -> failed
resolve-file 1 arrived -> error the file was withdrawn
retry -> failed approved
send -> failed batched
resolve-file 2 arrived -> failed sent
outbox up
resolve-file 2 lost -> failed sent
resolve 2 returned -> failed returned
charged 10

# ACH only assumes that a payout is paid, until the bank confirms it.
order ach -> approved
send -> sent
recall -> error ACH does not support recalls
resolve-file 1 settled -> settled
resolve-file 1 withdrawn -> failed
retry -> failed approved
send -> failed sent
status 2 ACCC -> failed settled
resolve-file 2 withdrawn -> error the bank has received the file
charged 1010

# Reservations that are closed directly in the ledger.
order free -> approved
ledger 1 void
send -> failed
finding $-A1 was not sent
retry -> failed approved
ledger 2 void
cancel -> failed cancelled
retry -> failed cancelled approved
ledger 3 post
cancel -> failed cancelled cancelled
finding refused the step `void` of $-A3
retry -> failed cancelled cancelled approved
send -> failed cancelled cancelled sent
ledger 4 void
status 4 ACSC -> failed cancelled cancelled settled
finding refused the step `post` of $-A4
charged 1000
no-journal Fee for payout $

# A debit with the wrong amount may still be the payment.
order fee -> approved
send -> sent
debit 1 900 -> sent
alarm does not match: its payouts come to
status 1 RJCT TM01 -> failed
finding $-A1 is failed, and the bank also reports it as paid
retry -> error could pay it twice
resolve 1 failed -> failed
debit 1 800 -> failed
retry -> error could pay it twice
resolve 1 failed -> failed
retry -> failed approved
status 2 ACSC -> failed settled
";
