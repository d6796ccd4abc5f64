//! Draws finished pages with krilla.

use super::{
    block::{Block, Colour, Ink, Mark, Style},
    font::Run,
    layout::PageSize,
};
use krilla::{
    color::rgb,
    geom::{PathBuilder, Point, Rect, Size, Transform},
    page::PageSettings,
    paint::Fill,
    surface::Surface,
};
use qrcodegen::QrCode;

const BLACK: Colour = [0, 0, 0];
const WATERMARK_DEGREES: f32 = -35.0;

/// Adds a page with this content to the document.
pub(super) fn page(pdf: &mut krilla::Document, content: &Block<'_>, size: PageSize) {
    let settings = PageSettings::from_wh(size.width, size.height).expect("the size is positive");
    let mut page = pdf.start_page_with(settings);
    let mut surface = page.surface();
    for mark in &content.marks {
        let Mark {
            x,
            y,
            width,
            height,
            ..
        } = *mark;
        match &mark.ink {
            Ink::Text(run, style) => text(&mut surface, mark, run, *style),
            Ink::Watermark(run, style) => {
                let turn =
                    Transform::from_rotate_at(WATERMARK_DEGREES, x + width / 2.0, y + height / 2.0);
                surface.push_transform(&turn);
                text(&mut surface, mark, run, *style);
                surface.pop();
            }
            Ink::Fill(colour) => fill(&mut surface, *colour, Rect::from_xywh(x, y, width, height)),
            Ink::Image(image) => {
                surface.push_transform(&Transform::from_translate(x, y));
                if let Some(size) = Size::from_wh(width, height) {
                    surface.draw_image((*image).clone(), size);
                }
                surface.pop();
            }
            Ink::Code(code) => {
                let module = width / code.size() as f32;
                surface.push_transform(&Transform::from_row(module, 0.0, 0.0, module, x, y));
                fill(&mut surface, BLACK, dark_runs(code));
                surface.pop();
            }
        }
    }
}

fn set_colour(surface: &mut Surface<'_>, [red, green, blue]: Colour) {
    surface.set_fill(Some(Fill {
        paint: rgb::Color::new(red, green, blue).into(),
        ..Fill::default()
    }));
}

fn text(surface: &mut Surface<'_>, mark: &Mark<'_>, run: &Run, style: Style) {
    // Drawing a watermark as outlines keeps it out of the selectable text.
    let is_outlined = matches!(mark.ink, Ink::Watermark(..));
    let mut x = mark.x;
    for segment in run.0.iter().filter(|segment| !segment.glyphs.is_empty()) {
        set_colour(surface, style.colour);
        let start = Point::from_xy(x, mark.y + style.baseline());
        let font = segment.font.clone();
        surface.draw_glyphs(
            start,
            &segment.glyphs,
            font,
            &segment.text,
            style.size,
            is_outlined,
        );
        x += segment.width() * style.size;
    }
}

/// Fills rectangles as one path, so that no seams show between them.
fn fill(surface: &mut Surface<'_>, colour: Colour, rectangles: impl IntoIterator<Item = Rect>) {
    let mut path = PathBuilder::new();
    for rectangle in rectangles {
        path.push_rect(rectangle);
    }
    if let Some(path) = path.finish() {
        set_colour(surface, colour);
        surface.draw_path(&path);
    }
}

/// Returns a rectangle for each horizontal run of dark modules, in units of a module.
fn dark_runs(code: &QrCode) -> Vec<Rect> {
    let mut runs = Vec::new();
    for y in 0..code.size() {
        let mut start = 0;
        // Modules beyond the edge are light, which ends the last run.
        for x in (0..=code.size()).filter(|x| !code.get_module(*x, y)) {
            if x > start {
                runs.extend(Rect::from_xywh(
                    start as f32,
                    y as f32,
                    (x - start) as f32,
                    1.0,
                ));
            }
            start = x + 1;
        }
    }
    runs
}
