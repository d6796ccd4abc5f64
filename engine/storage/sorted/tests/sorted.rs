//! Files against a map with the same entries, and files with corruption.

use holdfast_sorted::{Cache, KeyHash, Merged, SortedFile, Writer};
use rand_chacha::{
    ChaCha8Rng,
    rand_core::{Rng, SeedableRng},
};
use std::{collections::BTreeMap, io, sync::Arc};

type Model = BTreeMap<(Vec<u8>, u64), Vec<u8>>;

fn random_key(rng: &mut ChaCha8Rng) -> (Vec<u8>, u64) {
    let mut key = (rng.next_u32() % 5_000).to_string().into_bytes();
    key.resize([0, 2, 4, 4, 4, 700][rng.next_u32() as usize % 6], b'k');
    (key, rng.next_u64() >> (rng.next_u32() % 64))
}

fn model(rng: &mut ChaCha8Rng, entries: usize) -> Model {
    let entry = |number| {
        let length = [0, 9, 200, 9_000][rng.next_u32() as usize % 4];
        (random_key(rng), vec![number as u8; length])
    };
    (0..entries).map(entry).collect()
}

fn bytes_of(model: &Model) -> Vec<u8> {
    let mut writer = Writer::new(model.len() as u64);
    let mut file = Vec::new();
    let mut write = |at: u64, bytes: &[u8]| {
        assert_eq!(at, file.len() as u64);
        file.extend_from_slice(bytes);
    };
    for ((key, number), value) in model {
        writer.add(key, *number, &[value]);
        if writer.ready() > 10_000 {
            writer.take(&mut write);
        }
    }
    writer.finish(7, write);
    file
}

fn open(bytes: Vec<u8>, cache: &Cache) -> io::Result<SortedFile> {
    SortedFile::open("a file".into(), Arc::new(bytes), cache)
}

fn read_all(files: &[SortedFile]) -> io::Result<Model> {
    let cursors: io::Result<_> = files.iter().map(|file| file.seek(b"", 0)).collect();
    let mut merged = Merged::new(cursors?);
    let mut all = Model::new();
    while let Some(entry) = merged.entry() {
        let key = (entry.key.to_vec(), entry.number);
        assert!(all.last_key_value().is_none_or(|(last, _)| *last < key));
        all.insert(key, entry.value.to_vec());
        merged.advance()?;
    }
    Ok(all)
}

#[test]
fn seek_matches_an_ordered_map_model() {
    let cache = Cache::new(100_000);
    for (seed, entries) in (0..).zip([0, 1, 2, 3, 9, 50, 400, 6_000]) {
        let mut rng = ChaCha8Rng::seed_from_u64(seed);
        let model = model(&mut rng, entries);
        let file = open(bytes_of(&model), &cache).unwrap();
        assert_eq!((file.entries(), file.note()), (model.len() as u64, 7));
        let absent: Vec<_> = (0..300).map(|_| random_key(&mut rng)).collect();
        for target in model.keys().chain(&absent) {
            let mut cursor = file.seek(&target.0, target.1).unwrap();
            for expected in model.range(target..).map(Some).chain([None]).take(3) {
                let found = cursor
                    .entry()
                    .map(|e| (e.key, e.number, cursor.keep(e.value)));
                let expected = expected.map(|(at, value)| (&at.0[..], at.1, value.clone().into()));
                assert_eq!(found, expected, "seed {seed}");
                cursor.advance().unwrap();
            }
        }
    }
}

#[test]
fn merged_files_give_all_entries_in_order() {
    let all = model(&mut ChaCha8Rng::seed_from_u64(1), 900);
    let cache = Cache::new(0);
    let part = |first| all.clone().into_iter().skip(first).step_by(3).collect();
    let parts = [part(0), Model::new(), part(1), part(2)];
    let files = parts.map(|part| open(bytes_of(&part), &cache).unwrap());
    assert!(read_all(&files).unwrap() == all);
}

#[test]
fn filter_has_no_false_negatives_and_few_false_positives() {
    let key = |number: u32| format!("/registry/pods/{number:08}").into_bytes();
    let model = (0..20_000).map(|n| ((key(n), 0), Vec::new())).collect();
    let file = open(bytes_of(&model), &Cache::new(0)).unwrap();
    let passes = |number: &u32| file.may_have(KeyHash::of(&key(*number)));
    assert_eq!((0..20_000).filter(passes).count(), 20_000);
    assert!((20_000..40_000).filter(passes).count() < 300);
}

#[test]
fn bit_flips_and_truncation_are_detected() {
    let mut rng = ChaCha8Rng::seed_from_u64(2);
    let intact = bytes_of(&model(&mut rng, 40));
    for round in 0..2_000 {
        let mut bytes = intact.clone();
        // The end of the file has its most varied parts.
        let within = [bytes.len(), 300][round % 2];
        let at = bytes.len() - 1 - rng.next_u32() as usize % within;
        match round % 5 {
            0 => bytes.truncate(at),
            _ => bytes[at] ^= 1 << (rng.next_u32() % 8),
        }
        let read = open(bytes, &Cache::new(0)).and_then(|file| read_all(&[file]));
        let error = read.map(drop).expect_err("it is corrupt");
        assert!(error.to_string().starts_with("a file is corrupt: "));
    }
}
