/// Declares the statuses of one operation, with their protocol names and codes.
macro_rules! statuses {
    ($(#[$about:meta])* $status:ident { $($variant:ident $name:ident $number:literal,)* }) => {
        $(#[$about])*
        #[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
        #[repr(u32)]
        pub enum $status {
            $(#[doc = concat!("`", stringify!($name), "`")] $variant = $number,)*
        }

        impl $status {
            /// All statuses, in code order.
            pub const ALL: &[$status] = &[$($status::$variant,)*];

            /// Returns the protocol code.
            pub const fn number(self) -> u32 {
                self as u32
            }

            /// Returns the protocol name.
            pub const fn name(self) -> &'static str {
                match self {
                    $($status::$variant => stringify!($name),)*
                }
            }

            /// Returns the status with this code, if there is one.
            pub const fn from_number(number: u32) -> Option<Self> {
                match number {
                    $($number => Some($status::$variant),)*
                    _ => None,
                }
            }
        }

        impl CreateResult<$status> {
            /// Encodes the fields in order, little-endian.
            pub fn to_bytes(self) -> [u8; 16] {
                let status = u128::from(self.status.number());
                (status << 64 | u128::from(self.timestamp)).to_le_bytes()
            }

            /// Decodes the output of [`to_bytes`](Self::to_bytes). Returns `None` if the status is unknown.
            pub fn from_bytes(bytes: &[u8; 16]) -> Option<Self> {
                let number = u128::from_le_bytes(*bytes);
                let status = $status::from_number((number >> 64) as u32)?;
                Some(CreateResult { timestamp: number as u64, status })
            }
        }
    };
}

/// The result of one event of `create_accounts` or `create_transfers`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct CreateResult<S> {
    /// The event's timestamp, even if it failed. If the record already exists, that record's timestamp.
    pub timestamp: u64,
    /// Whether the record was created, or why not.
    pub status: S,
}

statuses! {
    /// The status of a `create_accounts` event: created, or the reason for failure.
    AccountStatus {
        LinkedEventFailed linked_event_failed 1,
        LinkedEventChainOpen linked_event_chain_open 2,
        TimestampMustBeZero timestamp_must_be_zero 3,
        ReservedField reserved_field 4,
        ReservedFlag reserved_flag 5,
        IdMustNotBeZero id_must_not_be_zero 6,
        IdMustNotBeIntMax id_must_not_be_int_max 7,
        FlagsAreMutuallyExclusive flags_are_mutually_exclusive 8,
        DebitsPendingMustBeZero debits_pending_must_be_zero 9,
        DebitsPostedMustBeZero debits_posted_must_be_zero 10,
        CreditsPendingMustBeZero credits_pending_must_be_zero 11,
        CreditsPostedMustBeZero credits_posted_must_be_zero 12,
        LedgerMustNotBeZero ledger_must_not_be_zero 13,
        CodeMustNotBeZero code_must_not_be_zero 14,
        ExistsWithDifferentFlags exists_with_different_flags 15,
        ExistsWithDifferentUserData128 exists_with_different_user_data_128 16,
        ExistsWithDifferentUserData64 exists_with_different_user_data_64 17,
        ExistsWithDifferentUserData32 exists_with_different_user_data_32 18,
        ExistsWithDifferentLedger exists_with_different_ledger 19,
        ExistsWithDifferentCode exists_with_different_code 20,
        Exists exists 21,
        ImportedEventExpected imported_event_expected 22,
        ImportedEventNotExpected imported_event_not_expected 23,
        ImportedEventTimestampOutOfRange imported_event_timestamp_out_of_range 24,
        ImportedEventTimestampMustNotAdvance imported_event_timestamp_must_not_advance 25,
        ImportedEventTimestampMustNotRegress imported_event_timestamp_must_not_regress 26,
        Created created 4_294_967_295,
    }
}

statuses! {
    /// The status of a `create_transfers` event: created, or the reason for failure.
    TransferStatus {
        LinkedEventFailed linked_event_failed 1,
        LinkedEventChainOpen linked_event_chain_open 2,
        TimestampMustBeZero timestamp_must_be_zero 3,
        ReservedFlag reserved_flag 4,
        IdMustNotBeZero id_must_not_be_zero 5,
        IdMustNotBeIntMax id_must_not_be_int_max 6,
        FlagsAreMutuallyExclusive flags_are_mutually_exclusive 7,
        DebitAccountIdMustNotBeZero debit_account_id_must_not_be_zero 8,
        DebitAccountIdMustNotBeIntMax debit_account_id_must_not_be_int_max 9,
        CreditAccountIdMustNotBeZero credit_account_id_must_not_be_zero 10,
        CreditAccountIdMustNotBeIntMax credit_account_id_must_not_be_int_max 11,
        AccountsMustBeDifferent accounts_must_be_different 12,
        PendingIdMustBeZero pending_id_must_be_zero 13,
        PendingIdMustNotBeZero pending_id_must_not_be_zero 14,
        PendingIdMustNotBeIntMax pending_id_must_not_be_int_max 15,
        PendingIdMustBeDifferent pending_id_must_be_different 16,
        TimeoutReservedForPendingTransfer timeout_reserved_for_pending_transfer 17,
        LedgerMustNotBeZero ledger_must_not_be_zero 19,
        CodeMustNotBeZero code_must_not_be_zero 20,
        DebitAccountNotFound debit_account_not_found 21,
        CreditAccountNotFound credit_account_not_found 22,
        AccountsMustHaveTheSameLedger accounts_must_have_the_same_ledger 23,
        TransferMustHaveTheSameLedgerAsAccounts transfer_must_have_the_same_ledger_as_accounts 24,
        PendingTransferNotFound pending_transfer_not_found 25,
        PendingTransferNotPending pending_transfer_not_pending 26,
        PendingTransferHasDifferentDebitAccountId pending_transfer_has_different_debit_account_id 27,
        PendingTransferHasDifferentCreditAccountId pending_transfer_has_different_credit_account_id 28,
        PendingTransferHasDifferentLedger pending_transfer_has_different_ledger 29,
        PendingTransferHasDifferentCode pending_transfer_has_different_code 30,
        ExceedsPendingTransferAmount exceeds_pending_transfer_amount 31,
        PendingTransferHasDifferentAmount pending_transfer_has_different_amount 32,
        PendingTransferAlreadyPosted pending_transfer_already_posted 33,
        PendingTransferAlreadyVoided pending_transfer_already_voided 34,
        PendingTransferExpired pending_transfer_expired 35,
        ExistsWithDifferentFlags exists_with_different_flags 36,
        ExistsWithDifferentDebitAccountId exists_with_different_debit_account_id 37,
        ExistsWithDifferentCreditAccountId exists_with_different_credit_account_id 38,
        ExistsWithDifferentAmount exists_with_different_amount 39,
        ExistsWithDifferentPendingId exists_with_different_pending_id 40,
        ExistsWithDifferentUserData128 exists_with_different_user_data_128 41,
        ExistsWithDifferentUserData64 exists_with_different_user_data_64 42,
        ExistsWithDifferentUserData32 exists_with_different_user_data_32 43,
        ExistsWithDifferentTimeout exists_with_different_timeout 44,
        ExistsWithDifferentCode exists_with_different_code 45,
        Exists exists 46,
        OverflowsDebitsPending overflows_debits_pending 47,
        OverflowsCreditsPending overflows_credits_pending 48,
        OverflowsDebitsPosted overflows_debits_posted 49,
        OverflowsCreditsPosted overflows_credits_posted 50,
        OverflowsDebits overflows_debits 51,
        OverflowsCredits overflows_credits 52,
        OverflowsTimeout overflows_timeout 53,
        ExceedsCredits exceeds_credits 54,
        ExceedsDebits exceeds_debits 55,
        ImportedEventExpected imported_event_expected 56,
        ImportedEventNotExpected imported_event_not_expected 57,
        ImportedEventTimestampOutOfRange imported_event_timestamp_out_of_range 58,
        ImportedEventTimestampMustNotAdvance imported_event_timestamp_must_not_advance 59,
        ImportedEventTimestampMustNotRegress imported_event_timestamp_must_not_regress 60,
        ImportedEventTimestampMustPostdateDebitAccount imported_event_timestamp_must_postdate_debit_account 61,
        ImportedEventTimestampMustPostdateCreditAccount imported_event_timestamp_must_postdate_credit_account 62,
        ImportedEventTimeoutMustBeZero imported_event_timeout_must_be_zero 63,
        ClosingTransferMustBePending closing_transfer_must_be_pending 64,
        DebitAccountAlreadyClosed debit_account_already_closed 65,
        CreditAccountAlreadyClosed credit_account_already_closed 66,
        ExistsWithDifferentLedger exists_with_different_ledger 67,
        IdAlreadyFailed id_already_failed 68,
        Created created 4_294_967_295,
    }
}
