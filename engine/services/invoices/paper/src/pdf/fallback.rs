//! Shapes lines that need more than the built-in font.

use super::segment::Segment;
use harfrust::{BufferFlags, Direction, ShapeOptions, ShaperData, UnicodeBuffer};
use krilla::text::{Font, GlyphId, KrillaGlyph};
use skrifa::{FontRef, MetadataProvider};
use std::sync::Arc;
use unicode_bidi::ParagraphBidiInfo;
use unicode_normalization::char::is_combining_mark;

/// A font with the tables for shaping any script.
pub(crate) struct Shaper {
    data: Arc<dyn AsRef<[u8]> + Send + Sync>,
    font: Font,
    tables: ShaperData,
}

impl Shaper {
    /// Loads a font file, or the first font of a collection.
    pub fn load(data: Vec<u8>) -> Option<Shaper> {
        let data = Arc::new(data);
        let font = Font::new(data.clone().into(), 0)?;
        Shaper::new(data, font)
    }

    pub(super) fn new(data: Arc<dyn AsRef<[u8]> + Send + Sync>, font: Font) -> Option<Shaper> {
        let tables = ShaperData::new(&FontRef::from_index((*data).as_ref(), 0).ok()?);
        Some(Shaper { data, font, tables })
    }

    fn file(&self) -> FontRef<'_> {
        FontRef::from_index((*self.data).as_ref(), 0).expect("the font was parsed before")
    }

    pub(super) fn has(&self, letter: char) -> bool {
        self.file().charmap().map(letter).is_some()
    }

    /// Returns the glyphs of a text from left to right.
    fn shape(&self, text: String, direction: Direction) -> Segment {
        let mut buffer = UnicodeBuffer::new();
        buffer.push_str(&text);
        buffer.set_direction(direction);
        buffer.set_flags(BufferFlags::REMOVE_DEFAULT_IGNORABLES);
        buffer.guess_segment_properties();
        let file = self.file();
        let shaper = self.tables.shaper(&file).build();
        let shaped = shaper.shape(buffer, ShapeOptions::new());

        let infos = shaped.glyph_infos();
        let mut starts = Vec::from_iter(infos.iter().map(|info| info.cluster as usize));
        starts.sort_unstable();
        let ems = |units: i32| units as f32 / self.font.units_per_em();
        let glyphs = infos.iter().zip(shaped.glyph_positions());
        // PDF/A forbids the glyph 0, which only a joiner can have here.
        let glyphs = glyphs.filter(|(info, _)| info.glyph_id != 0);
        let glyphs = glyphs.map(|(info, position)| {
            let start = info.cluster as usize;
            let next = starts.get(starts.partition_point(|other| *other <= start));
            KrillaGlyph::new(
                GlyphId::new(info.glyph_id),
                ems(position.x_advance),
                ems(position.x_offset),
                ems(position.y_offset),
                0.0,
                start..next.copied().unwrap_or(text.len()),
                None,
            )
        });
        let glyphs = glyphs.collect();
        Segment {
            font: self.font.clone(),
            text,
            glyphs,
        }
    }
}

/// Returns whether a character controls how its neighbours are joined.
pub(super) fn is_joiner(letter: char) -> bool {
    matches!(letter, '\u{200c}' | '\u{200d}')
}

/// Returns the segments of a line from left to right. Each character is set in the first font that has it.
pub(super) fn shape(line: &str, fonts: &[&Shaper]) -> Vec<Segment> {
    let (levels, runs) = ParagraphBidiInfo::new(line, None).visual_runs(0..line.len());
    let mut segments = Vec::new();
    for run in runs {
        let mut parts = split_by_font(&line[run.clone()], fonts);
        let direction = if levels[run.start].is_rtl() {
            parts.reverse();
            Direction::RightToLeft
        } else {
            Direction::LeftToRight
        };
        let parts = parts.into_iter();
        segments.extend(parts.map(|(index, text)| fonts[index].shape(text, direction)));
    }
    segments
}

/// Splits a text into pieces of one font. Marks and joiners stay with the letter before them.
fn split_by_font(text: &str, fonts: &[&Shaper]) -> Vec<(usize, String)> {
    let mut parts: Vec<(usize, String)> = Vec::new();
    for letter in text.chars() {
        let previous = parts.last().map(|(index, _)| *index);
        let is_attached = |index: &usize| {
            is_joiner(letter) || is_combining_mark(letter) && fonts[*index].has(letter)
        };
        let first = || fonts.iter().position(|font| font.has(letter));
        let index = previous.filter(is_attached).or_else(first).unwrap_or(0);
        match parts.last_mut() {
            Some((_, part)) if previous == Some(index) => part.push(letter),
            _ => parts.push((index, letter.to_string())),
        }
    }
    parts
}
