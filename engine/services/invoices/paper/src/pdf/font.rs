//! Fonts and text shaping.
//!
//! Latin, Greek and Cyrillic need no shaping engine: composed characters and the font's kerning pairs are enough.

use super::{
    fallback::{self, Shaper, is_joiner},
    segment::Segment,
};
use krilla::text::{Font, GlyphId, KrillaGlyph};
use skrifa::{
    FontRef, MetadataProvider,
    charmap::Charmap,
    instance::{LocationRef, Size},
    metrics::GlyphMetrics,
    raw::{
        TableProvider,
        tables::gpos::{PairPos, PositionSubtables},
    },
};
use std::{
    cell::{OnceCell, RefCell},
    cmp::Ordering,
    collections::BTreeSet,
    sync::Arc,
};
use unicode_normalization::UnicodeNormalization;

/// The weight of a font.
#[derive(Clone, Copy)]
pub(super) enum Weight {
    Regular,
    Bold,
}

/// Noto Sans in both weights, and the fallback fonts. Construction reads only the fonts' table directories.
pub(super) struct Fonts {
    regular: Face,
    bold: Face,
    fallbacks: Vec<Arc<Shaper>>,
    /// The characters so far that no font has.
    pub missing: RefCell<BTreeSet<char>>,
}

impl Fonts {
    pub fn new(fallbacks: &[Arc<Shaper>]) -> Fonts {
        let face = |data| Face::new(data).expect("the built-in font is valid");
        Fonts {
            regular: face(notosans::REGULAR_TTF),
            bold: face(notosans::BOLD_TTF),
            fallbacks: fallbacks.to_vec(),
            missing: RefCell::default(),
        }
    }

    /// Converts a line to glyphs. A character that no font has becomes U+FFFD, since PDF/A forbids the
    /// missing-character glyph.
    pub fn shape(&self, weight: Weight, line: &str) -> Run {
        let face = match weight {
            Weight::Regular => &self.regular,
            Weight::Bold => &self.bold,
        };
        let mut needs_fallback = false;
        let available = |letter: char| {
            if is_joiner(letter) || face.characters.map(letter).is_some() {
                letter
            } else if self.fallbacks.iter().any(|font| font.has(letter)) {
                needs_fallback = true;
                letter
            } else {
                self.missing.borrow_mut().insert(letter);
                char::REPLACEMENT_CHARACTER
            }
        };
        let line: String = line.nfc().filter_map(printed).map(available).collect();
        if !needs_fallback {
            return Run(vec![face.shape(&line)]);
        }

        let fallbacks = self.fallbacks.iter().map(|font| &**font);
        let fonts = Vec::from_iter([face.shaper()].into_iter().chain(fallbacks));
        Run(fallback::shape(&line, &fonts))
    }
}

/// A built-in font with its tables. All lengths are in ems.
struct Face {
    data: &'static [u8],
    font: Font,
    characters: Charmap<'static>,
    metrics: GlyphMetrics<'static>,
    kerning: Vec<PairPos<'static>>,
    shaper: OnceCell<Shaper>,
}

/// The glyphs of a line, from left to right.
#[derive(Clone)]
pub(super) struct Run(pub Vec<Segment>);

impl Run {
    /// Returns the width in ems.
    pub fn width(&self) -> f32 {
        self.0.iter().map(Segment::width).sum()
    }
}

impl Face {
    fn new(data: &'static [u8]) -> Option<Face> {
        let tables = FontRef::new(data).ok()?;
        let mut kerning = Vec::new();
        for lookup in tables.gpos().ok()?.lookup_list().ok()?.lookups().iter() {
            if let PositionSubtables::Pair(pairs) = lookup.ok()?.subtables().ok()? {
                kerning.extend(pairs.iter().flatten());
            }
        }
        Some(Face {
            data,
            shaper: OnceCell::new(),
            font: Font::new(data.into(), 0)?,
            characters: tables.charmap(),
            metrics: tables.glyph_metrics(Size::unscaled(), LocationRef::default()),
            kerning,
        })
    }

    fn shaper(&self) -> &Shaper {
        let new = || Shaper::new(Arc::new(self.data), self.font.clone());
        self.shaper
            .get_or_init(|| new().expect("the built-in font is valid"))
    }

    fn shape(&self, line: &str) -> Segment {
        let em = self.font.units_per_em();
        let mut text = String::with_capacity(line.len());
        let mut glyphs: Vec<KrillaGlyph> = Vec::with_capacity(line.len());
        let mut previous = None;
        for c in line.chars().filter(|c| !is_joiner(*c)) {
            let Some(glyph) = self.characters.map(c) else {
                continue;
            };
            // Spaces are not kerned, so a line's width is the sum of the widths of its words and spaces.
            let current = (c != ' ').then_some(glyph);
            if let (Some(left), Some(right), Some(last)) = (previous, current, glyphs.last_mut()) {
                let mut amounts = self
                    .kerning
                    .iter()
                    .filter_map(|pairs| kern(pairs, left, right));
                last.x_advance += f32::from(amounts.next().unwrap_or(0)) / em;
            }
            previous = current;
            let start = text.len();
            text.push(c);
            let advance = self.metrics.advance_width(glyph).unwrap_or(0.0) / em;
            let id = GlyphId::new(glyph.to_u32());
            glyphs.push(KrillaGlyph::new(
                id,
                advance,
                0.0,
                0.0,
                0.0,
                start..text.len(),
                None,
            ));
        }
        Segment {
            font: self.font.clone(),
            text,
            glyphs,
        }
    }
}

/// Returns the character to print in place of this one, or `None` if it is invisible.
fn printed(c: char) -> Option<char> {
    match c {
        '\u{a0}' => Some(' '),
        '\u{2010}' | '\u{2011}' => Some('-'),
        '\u{ad}'
        | '\u{200b}'
        | '\u{200e}'
        | '\u{200f}'
        | '\u{2060}'..='\u{206f}'
        | '\u{fe00}'..='\u{fe0f}' => None,
        _ => Some(c),
    }
}

/// Returns the kerning of two glyphs in font units, or `None` if the table has no entry for them.
fn kern(pairs: &PairPos<'_>, left: skrifa::GlyphId, right: skrifa::GlyphId) -> Option<i16> {
    match pairs {
        PairPos::Format1(by_glyph) => {
            let set = by_glyph.coverage().ok()?.get(left)?;
            let records = by_glyph
                .pair_sets()
                .get(set.into())
                .ok()?
                .pair_value_records();
            let mut low = 0;
            let mut high = records.len();
            while low < high {
                let middle = low.midpoint(high);
                let record = records.get(middle).ok()?;
                match record.second_glyph().to_u32().cmp(&right.to_u32()) {
                    Ordering::Less => low = middle + 1,
                    Ordering::Equal => return record.value_record1().x_advance(),
                    Ordering::Greater => high = middle,
                }
            }
            None
        }
        PairPos::Format2(by_class) => {
            by_class.coverage().ok()?.get(left)?;
            let row = by_class.class_def1().ok()?.get(left);
            let column = by_class.class_def2().ok()?.get(right);
            let row = by_class.class1_records().get(row.into()).ok()?;
            row.class2_records()
                .get(column.into())
                .ok()?
                .value_record1()
                .x_advance()
        }
    }
}
