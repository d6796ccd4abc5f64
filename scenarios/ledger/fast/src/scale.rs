//! An in-memory ledger that is large enough for its indexes to be built in batches, and its hash tables to collide.

use crate::{
    expected::{Checked, violation},
    generate::{Generator, plain_account},
    model::{MAX_BATCH, Model},
    request::{Batch, encode, execute},
};
use holdfast_ledger::{Account, Ledger, Memory};
use holdfast_sim::draw::SeededRng;

/// The number of transfers that the in-memory history indexes by account at once.
const INDEX_BATCH: usize = 8_192;

/// Compares a large ledger with the model.
pub(crate) fn check(rng: &mut SeededRng) -> Checked {
    let mut generator = Generator::new(rng, 0);
    let mut ledger = Ledger::new(Memory::default());
    let mut model = Model::default();
    let mut run = |model: &mut Model, batch: Batch| {
        let time = model.request_time(0, batch.timestamps());
        let (property, actual) = match &batch {
            Batch::CreateAccounts(all) => ("register", encode!(ledger.create_accounts(time, all))),
            Batch::CreateTransfers(all) => {
                ("register", encode!(ledger.create_transfers(time, all)))
            }
            read => ("recall", execute(&ledger, read)),
        };
        let expected = batch.execute(model, time);
        if actual == expected {
            return Ok(());
        }
        violation(property, batch.difference(&expected, &actual))
    };

    let count = rng.magnitude(20, 200).into();
    run(
        &mut model,
        Batch::CreateAccounts((1..=count).map(plain_account).collect()),
    )?;
    let target = INDEX_BATCH + rng.magnitude(1, 2_000) as usize;
    for step in 0..10 {
        generator.begin_step(step, 0);
        let missing = target - model.transfers().len();
        let transfers = generator.bulk_of(rng, &model, missing.min(MAX_BATCH) as u64);
        run(&mut model, Batch::CreateTransfers(transfers))?;
    }

    // A chain that is left open is rolled back.
    let ids = Vec::from_iter((0..3_000).map(|_| u128::from(rng.bits()) | 1 << 64));
    let chain = ids.iter().map(|id| Account {
        flags: Account::LINKED,
        ..plain_account(*id)
    });
    run(&mut model, Batch::CreateAccounts(chain.collect()))?;
    run(
        &mut model,
        Batch::LookupAccounts((1..=count).chain(ids).collect()),
    )?;

    for _ in 0..40 {
        for batch in generator.read(rng, &model, 1).0 {
            run(&mut model, batch)?;
        }
    }
    Ok(())
}
