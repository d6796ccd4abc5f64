//! The result of shaping text in a single font.

use krilla::text::{Font, KrillaGlyph};

/// Glyphs of one font, and their source text.
#[derive(Clone)]
pub(super) struct Segment {
    pub font: Font,
    pub text: String,
    pub glyphs: Vec<KrillaGlyph>,
}

impl Segment {
    /// Returns the width in ems.
    pub fn width(&self) -> f32 {
        self.glyphs.iter().map(|glyph| glyph.x_advance).sum()
    }
}
