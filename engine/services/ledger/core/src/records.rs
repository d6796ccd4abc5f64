//! Records of fixed size: plain structs whose bytes are their fields in order, little endian.

/// A value with a fixed number of bytes.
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
                // An assignment is one instruction; a call of `copy_from_slice` also checks itself in debug builds.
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

/// Declares a record: its name, the number of its bytes, and its fields in the order of their bytes.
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
            /// The number of its bytes.
            pub const SIZE: usize = $size;

            /// Writes its fields one after another, little endian.
            #[inline]
            pub fn to_bytes(self) -> [u8; $size] {
                let mut bytes = [0; $size];
                $crate::records::Field::put(&self, &mut bytes);
                bytes
            }

            /// Reads what [`to_bytes`](Self::to_bytes) writes.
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
    /// An account: four sums, and what its owner says about it.
    Account 128 {
        /// Its name: any number but 0 and the largest one.
        id: u128,
        /// Debits that are reserved.
        debits_pending: u128,
        /// Debits that are final.
        debits_posted: u128,
        /// Credits that are reserved.
        credits_pending: u128,
        /// Credits that are final.
        credits_posted: u128,
        /// Anything; queries can ask for it.
        user_data_128: u128,
        /// Anything; queries can ask for it.
        user_data_64: u64,
        /// Anything; queries can ask for it.
        user_data_32: u32,
        /// 0.
        reserved: u32,
        /// The set of accounts that may have transfers between them, mostly one for each currency.
        ledger: u32,
        /// The kind of account, as its owner counts them.
        code: u16,
        /// A sum of the flags below.
        flags: u16,
        /// The time of its creation, in nanoseconds since 1970. No other event has the same.
        timestamp: u64,
    }
}

impl Account {
    /// Succeeds or fails together with the next event of the batch.
    pub const LINKED: u16 = 1;
    /// Refuses transfers that would make its debits, reserved ones included, higher than its posted credits.
    pub const DEBITS_MUST_NOT_EXCEED_CREDITS: u16 = 2;
    /// Refuses transfers that would make its credits, reserved ones included, higher than its posted debits.
    pub const CREDITS_MUST_NOT_EXCEED_DEBITS: u16 = 4;
    /// Lets [`Ledger::get_account_balances`](crate::Ledger::get_account_balances) tell its balances.
    pub const HISTORY: u16 = 8;
    /// Brings its own timestamp.
    pub const IMPORTED: u16 = 16;
    /// Takes part in no transfer, except that reservations may be voided.
    pub const CLOSED: u16 = 32;

    pub(crate) const ALL_FLAGS: u16 = 63;

    /// Tells whether it has any of `flags`.
    #[inline]
    pub fn has(&self, flags: u16) -> bool {
        self.flags & flags != 0
    }
}

record! {
    /// A transfer of an amount from the debit account to the credit account.
    Transfer 128 {
        /// Its name: any number but 0 and the largest one.
        id: u128,
        /// The account whose debits grow.
        debit_account_id: u128,
        /// The account whose credits grow.
        credit_account_id: u128,
        /// The amount in the smallest unit of the currency.
        amount: u128,
        /// The reservation that it posts or voids, else 0.
        pending_id: u128,
        /// Anything; queries can ask for it.
        user_data_128: u128,
        /// Anything; queries can ask for it.
        user_data_64: u64,
        /// Anything; queries can ask for it.
        user_data_32: u32,
        /// The seconds after which a reservation runs out, or 0 for never.
        timeout: u32,
        /// The ledger of both accounts.
        ledger: u32,
        /// The reason of the transfer, as its owner counts them.
        code: u16,
        /// A sum of the flags below.
        flags: u16,
        /// The time of its creation, in nanoseconds since 1970. No other event has the same.
        timestamp: u64,
    }
}

impl Transfer {
    /// Succeeds or fails together with the next event of the batch.
    pub const LINKED: u16 = 1;
    /// Reserves the amount.
    pub const PENDING: u16 = 2;
    /// Makes a reservation final, as a whole or in part.
    pub const POST_PENDING_TRANSFER: u16 = 4;
    /// Gives a reservation up.
    pub const VOID_PENDING_TRANSFER: u16 = 8;
    /// Moves no more than the debit account has left.
    pub const BALANCING_DEBIT: u16 = 16;
    /// Moves no more than the credit account has left.
    pub const BALANCING_CREDIT: u16 = 32;
    /// Closes the debit account until the reservation ends.
    pub const CLOSING_DEBIT: u16 = 64;
    /// Closes the credit account until the reservation ends.
    pub const CLOSING_CREDIT: u16 = 128;
    /// Brings its own timestamp.
    pub const IMPORTED: u16 = 256;

    pub(crate) const ALL_FLAGS: u16 = 511;

    /// Tells whether it has any of `flags`.
    #[inline]
    pub fn has(&self, flags: u16) -> bool {
        self.flags & flags != 0
    }

    /// The moment from which a reservation cannot be posted or voided, if there is one.
    pub fn expires_at(&self) -> Option<u64> {
        (self.timeout > 0).then(|| self.timestamp.saturating_add(self.duration()))
    }

    /// The timeout in nanoseconds.
    #[inline]
    pub(crate) fn duration(&self) -> u64 {
        u64::from(self.timeout) * 1_000_000_000
    }
}

record! {
    /// An account's balances right after a transfer.
    AccountBalance 128 {
        /// Debits that are reserved.
        debits_pending: u128,
        /// Debits that are final.
        debits_posted: u128,
        /// Credits that are reserved.
        credits_pending: u128,
        /// Credits that are final.
        credits_posted: u128,
        /// The transfer's time.
        timestamp: u64,
        /// 0.
        reserved: [u8; 56],
    }
}

record! {
    /// An account as it was right after an event.
    ChangedAccount 112 {
        /// Its name.
        id: u128,
        /// Debits that are reserved.
        debits_pending: u128,
        /// Debits that are final.
        debits_posted: u128,
        /// Credits that are reserved.
        credits_pending: u128,
        /// Credits that are final.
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
    /// A transfer, or the end of a reservation that ran out, with both accounts as they were right after it.
    ChangeEvent 384 {
        /// The transfer. If a reservation ran out, this and the next fields are those of its pending transfer.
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
        /// 0 for a single transfer, 1 for a reservation, 2 for one that was posted, 3 voided, 4 expired.
        kind: u8,
        /// 0.
        reserved: [u8; 39],
        /// The debit account.
        debit_account: ChangedAccount,
        /// The credit account.
        credit_account: ChangedAccount,
        /// The time of the event.
        timestamp: u64,
        /// The time of the transfer: an earlier one if a reservation ran out.
        transfer_timestamp: u64,
        /// The time at which the debit account was created.
        debit_account_timestamp: u64,
        /// The time at which the credit account was created.
        credit_account_timestamp: u64,
    }
}
