//! The sign convention of balances and limits, which depends on the account type.

use super::Signed;
use holdfast_ledger::BalanceLimits;
use holdfast_ledger_state::Class;

/// Formats a balance with the account type's sign convention: debits minus credits for assets and expenses, otherwise
/// credits minus debits.
pub(super) fn balance(class: Option<Class>, debits: u128, credits: u128) -> String {
    let (more, less) = if Class::counts_debits(class) {
        (debits, credits)
    } else {
        (credits, debits)
    };
    match more.checked_sub(less) {
        Some(rest) => rest.to_string(),
        None => format!("-{}", less - more),
    }
}

/// Swaps and negates the floor and ceiling if the type's balance is debits minus credits. It is its own inverse.
pub(super) fn flip_limits(
    class: Option<Class>,
    floor: Option<i128>,
    ceiling: Option<i128>,
) -> [Option<i128>; 2] {
    if Class::counts_debits(class) {
        [ceiling, floor].map(|limit| limit.map(|limit| -limit))
    } else {
        [floor, ceiling]
    }
}

/// Returns an account's floor and ceiling in the sign convention of its type.
pub(super) fn signed_limits(
    class: Option<Class>,
    limits: &BalanceLimits,
) -> (Option<Signed>, Option<Signed>) {
    let floor = Some(limits.floor).filter(|floor| *floor != i128::MIN);
    let ceiling = Some(limits.ceiling).filter(|ceiling| *ceiling != i128::MAX);
    let [floor, ceiling] = flip_limits(class, floor, ceiling);
    (floor.map(Signed), ceiling.map(Signed))
}
