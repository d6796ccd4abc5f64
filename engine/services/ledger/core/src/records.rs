//! Fixed-size records: plain structs encoded as their fields in order, little-endian.

/// A value with a fixed-size encoding.
pub(crate) trait Field: Sized {
    const SIZE: usize;
    fn put(&self, bytes: &mut [u8]);
    fn take(bytes: &[u8]) -> Self;
}

macro_rules! numbers {
    ($($type:ty)*) => {$(
        impl Field for $type {
            const SIZE: usize = size_of::<$type>();

            #[inline(always)]
            fn put(&self, bytes: &mut [u8]) {
                // An assignment is one instruction; `copy_from_slice` adds checks in debug builds.
                let bytes: &mut [u8; size_of::<$type>()] = bytes.try_into().expect("a slice of its size");
                *bytes = self.to_le_bytes();
            }

            #[inline(always)]
            fn take(bytes: &[u8]) -> Self {
                <$type>::from_le_bytes(bytes.try_into().expect("a slice of its size"))
            }
        }
    )*};
}

numbers!(u8 u16 u32 u64 u128 i128);

impl<const N: usize> Field for [u8; N] {
    const SIZE: usize = N;

    #[inline(always)]
    fn put(&self, bytes: &mut [u8]) {
        bytes.copy_from_slice(self);
    }

    #[inline(always)]
    fn take(bytes: &[u8]) -> Self {
        bytes.try_into().expect("a slice of its size")
    }
}

/// Declares a record: its name, its size in bytes, and its fields in encoding order.
macro_rules! record {
    ($(#[$about:meta])* $name:ident $size:literal {
        $($(#[$about_field:meta])* $field:ident: $type:ty,)*
    }) => {
        $(#[$about])*
        #[derive(Clone, Copy, Debug, PartialEq, Eq)]
        pub struct $name {
            $($(#[$about_field])* pub $field: $type,)*
        }

        impl $name {
            /// The encoded size in bytes.
            pub const SIZE: usize = $size;

            /// Encodes the fields in order, little-endian.
            #[inline]
            pub fn to_bytes(self) -> [u8; $size] {
                let mut bytes = [0; $size];
                $crate::records::Field::put(&self, &mut bytes);
                bytes
            }

            /// Decodes the output of [`to_bytes`](Self::to_bytes).
            #[inline]
            pub fn from_bytes(bytes: &[u8; $size]) -> Self {
                $crate::records::Field::take(bytes)
            }
        }

        impl Default for $name {
            fn default() -> Self {
                Self::from_bytes(&[0; $size])
            }
        }

        impl $crate::records::Field for $name {
            const SIZE: usize = {
                let size = 0 $(+ <$type as $crate::records::Field>::SIZE)*;
                assert!(size == $size, "the field sizes must add up to the record size");
                size
            };

            #[inline(always)]
            fn put(&self, bytes: &mut [u8]) {
                $(
                    let (field, bytes) = bytes.split_at_mut(<$type as $crate::records::Field>::SIZE);
                    $crate::records::Field::put(&self.$field, field);
                )*
                debug_assert!(bytes.is_empty());
            }

            #[inline(always)]
            fn take(bytes: &[u8]) -> Self {
                $(
                    let ($field, bytes) = bytes.split_at(<$type as $crate::records::Field>::SIZE);
                    let $field = $crate::records::Field::take($field);
                )*
                debug_assert!(bytes.is_empty());
                $name { $($field,)* }
            }
        }
    };
}
pub(crate) use record;

record! {
    /// An account: four balance totals and user-defined attributes.
    Account 128 {
        /// The unique id. Must not be 0 or `u128::MAX`.
        id: u128,
        /// Pending (reserved) debits.
        debits_pending: u128,
        /// Posted debits.
        debits_posted: u128,
        /// Pending (reserved) credits.
        credits_pending: u128,
        /// Posted credits.
        credits_posted: u128,
        /// Queryable user-defined data.
        user_data_128: u128,
        /// Queryable user-defined data.
        user_data_64: u64,
        /// Queryable user-defined data.
        user_data_32: u32,
        /// Must be zero.
        reserved: u32,
        /// The group of accounts that can transfer to each other, usually one per currency.
        ledger: u32,
        /// The user-defined account type.
        code: u16,
        /// A bitmask of the flags below.
        flags: u16,
        /// The creation time, in nanoseconds since the epoch. Unique across all events.
        timestamp: u64,
    }
}

impl Account {
    /// Succeeds or fails together with the next event of the batch.
    pub const LINKED: u16 = 1;
    /// Rejects transfers that would make pending plus posted debits exceed posted credits.
    pub const DEBITS_MUST_NOT_EXCEED_CREDITS: u16 = 2;
    /// Rejects transfers that would make pending plus posted credits exceed posted debits.
    pub const CREDITS_MUST_NOT_EXCEED_DEBITS: u16 = 4;
    /// Enables [`Ledger::get_account_balances`](crate::Ledger::get_account_balances) for this account.
    pub const HISTORY: u16 = 8;
    /// The client supplies the timestamp.
    pub const IMPORTED: u16 = 16;
    /// Rejects all transfers, except those that void a reservation.
    pub const CLOSED: u16 = 32;

    pub(crate) const ALL_FLAGS: u16 = 63;

    /// Returns whether any of `flags` is set.
    #[inline]
    pub fn has(&self, flags: u16) -> bool {
        self.flags & flags != 0
    }
}

record! {
    /// A transfer of an amount from the debit account to the credit account.
    Transfer 128 {
        /// The unique id. Must not be 0 or `u128::MAX`.
        id: u128,
        /// The account to debit.
        debit_account_id: u128,
        /// The account to credit.
        credit_account_id: u128,
        /// The amount in the smallest unit of the currency.
        amount: u128,
        /// The id of the reservation to post or void, or 0.
        pending_id: u128,
        /// Queryable user-defined data.
        user_data_128: u128,
        /// Queryable user-defined data.
        user_data_64: u64,
        /// Queryable user-defined data.
        user_data_32: u32,
        /// Seconds until a reservation expires, or 0 for never.
        timeout: u32,
        /// The ledger of both accounts.
        ledger: u32,
        /// The user-defined reason for the transfer.
        code: u16,
        /// A bitmask of the flags below.
        flags: u16,
        /// The creation time, in nanoseconds since the epoch. Unique across all events.
        timestamp: u64,
    }
}

impl Transfer {
    /// Succeeds or fails together with the next event of the batch.
    pub const LINKED: u16 = 1;
    /// Reserves the amount.
    pub const PENDING: u16 = 2;
    /// Posts a reservation, in full or in part.
    pub const POST_PENDING_TRANSFER: u16 = 4;
    /// Voids a reservation.
    pub const VOID_PENDING_TRANSFER: u16 = 8;
    /// Caps the amount at the debit account's available balance.
    pub const BALANCING_DEBIT: u16 = 16;
    /// Caps the amount at the credit account's available balance.
    pub const BALANCING_CREDIT: u16 = 32;
    /// Closes the debit account until the reservation ends.
    pub const CLOSING_DEBIT: u16 = 64;
    /// Closes the credit account until the reservation ends.
    pub const CLOSING_CREDIT: u16 = 128;
    /// The client supplies the timestamp.
    pub const IMPORTED: u16 = 256;

    pub(crate) const ALL_FLAGS: u16 = 511;

    /// Returns whether any of `flags` is set.
    #[inline]
    pub fn has(&self, flags: u16) -> bool {
        self.flags & flags != 0
    }

    /// Returns the time from which a reservation can no longer be posted or voided, if it has a timeout.
    pub fn expires_at(&self) -> Option<u64> {
        (self.timeout > 0).then(|| self.timestamp.saturating_add(self.duration()))
    }

    /// Returns the timeout in nanoseconds.
    #[inline]
    pub(crate) fn duration(&self) -> u64 {
        u64::from(self.timeout) * 1_000_000_000
    }
}

record! {
    /// An account's balances right after a transfer.
    AccountBalance 128 {
        /// Pending (reserved) debits.
        debits_pending: u128,
        /// Posted debits.
        debits_posted: u128,
        /// Pending (reserved) credits.
        credits_pending: u128,
        /// Posted credits.
        credits_posted: u128,
        /// The transfer's timestamp.
        timestamp: u64,
        /// Always zero.
        reserved: [u8; 56],
    }
}

record! {
    /// An account as it was right after an event.
    ChangedAccount 112 {
        /// The account id.
        id: u128,
        /// Pending (reserved) debits.
        debits_pending: u128,
        /// Posted debits.
        debits_posted: u128,
        /// Pending (reserved) credits.
        credits_pending: u128,
        /// Posted credits.
        credits_posted: u128,
        /// As in the account.
        user_data_128: u128,
        /// As in the account.
        user_data_64: u64,
        /// As in the account.
        user_data_32: u32,
        /// As in the account.
        code: u16,
        /// The account's flags right after the event.
        flags: u16,
    }
}

record! {
    /// A transfer or the expiry of a reservation, with the state of both accounts right after it.
    ChangeEvent 384 {
        /// The transfer id. For an expiry, this and the following fields describe the pending transfer.
        transfer_id: u128,
        /// As in the transfer.
        transfer_amount: u128,
        /// As in the transfer.
        transfer_pending_id: u128,
        /// As in the transfer.
        transfer_user_data_128: u128,
        /// As in the transfer.
        transfer_user_data_64: u64,
        /// As in the transfer.
        transfer_user_data_32: u32,
        /// As in the transfer.
        transfer_timeout: u32,
        /// As in the transfer.
        transfer_code: u16,
        /// As in the transfer.
        transfer_flags: u16,
        /// As in the transfer.
        ledger: u32,
        /// The event type: 0 single-phase transfer, 1 pending, 2 posted, 3 voided, 4 expired.
        kind: u8,
        /// Always zero.
        reserved: [u8; 39],
        /// The debit account.
        debit_account: ChangedAccount,
        /// The credit account.
        credit_account: ChangedAccount,
        /// The time of the event.
        timestamp: u64,
        /// The transfer's timestamp. For an expiry, it is earlier than the event's.
        transfer_timestamp: u64,
        /// The time at which the debit account was created.
        debit_account_timestamp: u64,
        /// The time at which the credit account was created.
        credit_account_timestamp: u64,
    }
}
