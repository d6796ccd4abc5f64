//! Multi-batch bodies: all elements, followed by a trailer with the element count of each batch.
//!
//! The trailer is read backwards: the batch count, then the element count of each batch, 2 bytes each. It is padded at
//! the front with `FF` to a multiple of the element size.

use std::ops::Range;

/// Returns the size of the trailer in bytes, for elements of `element` bytes.
pub fn trailer_bytes(batches: usize, element: usize) -> usize {
    (2 * batches + 2).next_multiple_of(element)
}

/// Returns the byte range of each batch in a body, or `None` if it is malformed.
pub fn split(body: &[u8], element: usize) -> Option<Vec<Range<usize>>> {
    let count = |back: usize| {
        let at = body.len().checked_sub(2 * back)?;
        let bytes = body.get(at..at + 2)?;
        Some(usize::from(u16::from_le_bytes([bytes[0], bytes[1]])))
    };
    let batches = count(1).filter(|batches| (1..usize::from(u16::MAX)).contains(batches))?;
    let end = body.len().checked_sub(trailer_bytes(batches, element))?;
    let filler = &body[end..body.len() - 2 * batches - 2];
    let mut ranges = Vec::with_capacity(batches);
    let mut start = 0;
    for batch in 0..batches {
        let next = start + count(batch + 2)? * element;
        ranges.push(start..next);
        start = next;
    }
    (start == end && filler.iter().all(|byte| *byte == 0xff)).then_some(ranges)
}

/// Appends the trailer to a body. `counts` holds the element count of each batch.
pub fn seal(body: &mut Vec<u8>, element: usize, counts: &[usize]) {
    let filler = trailer_bytes(counts.len(), element) - 2 * counts.len() - 2;
    body.resize(body.len() + filler, 0xff);
    let numbers = counts.iter().rev().copied().chain([counts.len()]);
    for number in numbers {
        let number = u16::try_from(number).expect("a body has fewer elements");
        body.extend(number.to_le_bytes());
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn sealed_body_splits_into_the_original_batches() {
        let counts = [8, 4, 0];
        let mut body = vec![1; 12 * 128];
        seal(&mut body, 128, &counts);
        assert_eq!(body.len(), 13 * 128);
        assert_eq!(body[13 * 128 - 8..], [0, 0, 4, 0, 8, 0, 3, 0]);
        let expected = vec![0..1024, 1024..1536, 1536..1536];
        assert_eq!(split(&body, 128), Some(expected));
    }

    #[test]
    fn a_malformed_trailer_is_rejected() {
        let mut body = vec![1; 128];
        seal(&mut body, 128, &[1]);
        assert!(split(&body, 128).is_some());
        for (at, value) in [(254, 0), (254, 2), (252, 2), (200, 0)] {
            let mut bad = body.clone();
            bad[at] = value;
            assert_eq!(split(&bad, 128), None, "byte {at}");
        }
        assert_eq!(split(&body[1..], 128), None);
        assert_eq!(split(&[], 128), None);
        assert_eq!(split(&[0xff; 130], 128), None);
    }
}
