//! Page layout. On A4, margins and the address follow DIN 5008, form B.

use super::{
    Image,
    block::{Block, Colour, Column, Ink, MM, Style},
    flow::Flow,
    font::{
        Fonts,
        Weight::{Bold, Regular},
    },
};
use crate::{
    sheet::{Emphasis, Fact, Row, Sheet, Sum},
    words::fill,
    wrap::wrap,
};
use holdfast_invoice::Paper;
use qrcodegen::QrCode;

const INK: Colour = [0x1a, 0x1f, 0x2b];
const MUTED: Colour = [0x5f, 0x68, 0x78];
const HAIRLINE: Colour = [0xdd, 0xe1, 0xe7];
const PANEL: Colour = [0xf4, 0xf5, 0xf7];
const ALERT: Colour = [0xb4, 0x23, 0x18];
const FAINT_ALERT: Colour = [0xfc, 0xeb, 0xe9];

const BODY: Style = Style::new(Regular, 9.0, 13.0, INK);
const STRONG: Style = Style::new(Bold, 9.0, 13.0, INK);
const LABEL: Style = Style::new(Regular, 9.0, 13.0, MUTED);
const DETAIL: Style = Style::new(Regular, 8.0, 11.0, MUTED);
const TABLE_HEAD: Style = Style::new(Bold, 8.0, 11.0, MUTED);
const FINE_PRINT: Style = Style::new(Regular, 7.0, 9.5, MUTED);
const ADDRESS: Style = Style::new(Regular, 10.0, 13.0, INK);
const TOTAL: Style = Style::new(Bold, 10.5, 15.0, INK);
const LEAD: Style = Style::new(Bold, 13.0, 18.0, INK);
const TITLE: Style = Style::new(Bold, 21.0, 26.0, INK);
const WATERMARK: Style = Style::new(Bold, 88.0, 88.0, FAINT_ALERT);

const LEFT: f32 = 25.0 * MM;
const RIGHT: f32 = 190.0 * MM;
const FULL: Column = Column::new(LEFT, RIGHT);
const LEFT_HALF: Column = Column::new(LEFT, 105.0 * MM);
const RIGHT_HALF: Column = Column::new(110.0 * MM, RIGHT);
/// The space between two columns.
const GUTTER: f32 = 5.0 * MM;

const TITLE_TOP: f32 = 21.0 * MM;
const LOGO_WIDTH: f32 = 55.0 * MM;
const LOGO_HEIGHT: f32 = 16.0 * MM;
const FACTS_TOP: f32 = 50.0 * MM;
const BODY_TOP: f32 = 99.0 * MM;
/// Countries whose envelopes have the window on the right.
const WINDOW_ON_THE_RIGHT: [&str; 2] = ["CH", "FR"];

/// The maximum combined width of the table's numeric columns. Wider ones are scaled down.
const WIDEST_FIGURES: f32 = 108.0 * MM;
const CODE_SIZE: f32 = 25.0 * MM;

const BOTTOM_MARGIN: f32 = 15.0 * MM;
/// A taller footer is printed once, at the end, and not on every page.
const TALLEST_FOOTER: f32 = 45.0 * MM;

/// The lengths that depend on the paper.
#[derive(Clone, Copy)]
pub(super) struct PageSize {
    pub width: f32,
    pub height: f32,
    /// The top of the address, which shows in the window of the usual envelope.
    address_top: f32,
}

impl PageSize {
    pub fn of(paper: Paper) -> PageSize {
        let [width, height, address_top] = match paper {
            Paper::Letter => [612.0, 792.0, 54.0 * MM],
            _ => [210.0 * MM, 297.0 * MM, 63.0 * MM],
        };
        PageSize {
            width,
            height,
            address_top,
        }
    }
}

/// The inputs to page layout.
pub(super) struct Layout<'a> {
    pub sheet: &'a Sheet,
    pub fonts: &'a Fonts,
    pub logo: Option<&'a Image>,
    pub code: Option<&'a QrCode>,
    /// The country in which the letter is posted.
    pub country: &'a str,
    pub page: PageSize,
}

/// The columns of the line item table.
struct Grid {
    position: Column,
    description: Column,
    figures: [Column; 4],
    /// The scale factor that makes the numeric columns fit.
    scale: f32,
}

impl<'a> Layout<'a> {
    pub fn pages(&self) -> Vec<Block<'a>> {
        let (footer, imprint) = match self.footer() {
            footer if footer.height <= TALLEST_FOOTER => (footer, Block::default()),
            imprint => (Block::default(), imprint),
        };
        let footer_bottom = self.page.height - BOTTOM_MARGIN;
        let footer_top = footer_bottom - footer.height;
        let mut flow = Flow::new(footer_top - 4.0 * MM);
        flow.push(self.letterhead());
        flow.push(self.lead());
        self.table(&mut flow);
        let notes = self
            .sheet
            .notes
            .iter()
            .map(|note| self.text(note, BODY, FULL));
        let footnotes = self.paragraphs(&self.sheet.footnotes, DETAIL, FULL);
        let endings = std::iter::once(footnotes)
            .chain(notes)
            .chain([self.account(), imprint]);
        for block in endings.filter(|block| !block.marks.is_empty()) {
            flow.skip(3.0 * MM);
            flow.push(block);
        }
        let bodies = flow.finish();
        let count = bodies.len();
        let finish = |(body, number)| {
            let mut page = Block::row([self.watermark(), body]);
            page.add_at(footer_top, footer.clone());
            page.add_at(footer_bottom + 1.5 * MM, self.folio(number, count));
            page
        };
        bodies.into_iter().zip(1..).map(finish).collect()
    }

    fn text(&self, text: &str, style: Style, column: Column) -> Block<'a> {
        Block::text(text, style, column, self.fonts)
    }

    fn line(&self, text: &str, style: Style, column: Column) -> Block<'a> {
        Block::line(text, style, column, self.fonts)
    }

    fn paragraphs(&self, texts: &[String], style: Style, column: Column) -> Block<'a> {
        Block::stack(texts.iter().map(|text| self.text(text, style, column)))
    }

    /// Lays out text truncated to `max_lines` lines. Use only for text that is printed in full elsewhere.
    fn excerpt(&self, text: &str, max_lines: usize, column: Column) -> Block<'a> {
        const ELLIPSIS: &str = " …";
        let measure = |text: &str| FINE_PRINT.width(text, self.fonts);
        let mut lines = wrap(text, column.width() - measure(ELLIPSIS), measure);
        if lines.len() > max_lines {
            lines.truncate(max_lines);
            lines[max_lines - 1] += ELLIPSIS;
        }
        Block::stack(lines.iter().map(|line| self.line(line, FINE_PRINT, column)))
    }

    fn widest<'t>(&self, texts: impl IntoIterator<Item = &'t str>, style: Style) -> f32 {
        texts
            .into_iter()
            .map(|text| style.width(text, self.fonts))
            .fold(0.0, f32::max)
    }

    /// Lays out labels and their values in two columns.
    fn facts(&self, facts: &[Fact], column: Column) -> Block<'a> {
        let labels = self.widest(facts.iter().map(|fact| fact.label), LABEL);
        let values = Column::new(column.left + labels + GUTTER, column.right);
        Block::stack(facts.iter().map(|fact| {
            Block::row([
                self.line(fact.label, LABEL, column),
                self.text(&fact.value, BODY, values),
            ])
        }))
    }

    /// Lays out the top of the first page: the logo, the title, the buyer's address and the invoice details.
    fn letterhead(&self) -> Block<'a> {
        let mut title = self.line(self.sheet.title, TITLE, RIGHT_HALF);
        if let Some(stamp) = self.sheet.stamp {
            let style = Style {
                colour: ALERT,
                ..LEAD
            };
            title.add_at(
                title.height,
                self.line(&stamp.to_uppercase(), style, RIGHT_HALF),
            );
        }
        let mut head = Block::row([self.brand(), title.padded(TITLE_TOP, 0.0)]);
        let (window, facts) = if WINDOW_ON_THE_RIGHT.contains(&self.country) {
            (RIGHT_HALF, LEFT_HALF)
        } else {
            (LEFT_HALF, RIGHT_HALF)
        };
        let overflow = (head.height + GUTTER - FACTS_TOP).max(0.0);
        let sender = self.excerpt(&self.sheet.seller.join("\u{a0}· "), 3, window);
        let sender = sender.padded(0.0, 1.5 * MM);
        head.add_at(overflow + self.page.address_top - sender.height, sender);
        head.add_at(
            overflow + self.page.address_top,
            self.paragraphs(&self.sheet.buyer, ADDRESS, window),
        );
        head.add_at(overflow + FACTS_TOP, self.facts(&self.sheet.facts, facts));
        head.height = BODY_TOP.max(head.height + GUTTER);
        head
    }

    /// Lays out the logo level with the title, or the seller's name if there is no logo.
    fn brand(&self) -> Block<'a> {
        let Some(logo) = self.logo else {
            let name = self.text(&self.sheet.seller[0], LEAD, LEFT_HALF);
            return name.padded(TITLE_TOP + TITLE.baseline() - LEAD.baseline(), 0.0);
        };
        let width = logo.size().0 as f32;
        let height = logo.size().1 as f32;
        let scale = (LOGO_WIDTH / width).min(LOGO_HEIGHT / height);
        let column = Column::new(LEFT, LEFT + width * scale);
        let top = TITLE_TOP + (TITLE.leading - height * scale) / 2.0;
        Block::of(Ink::Image(logo), column, height * scale).padded(top, 0.0)
    }

    /// Lays out the sentences above the table.
    fn lead(&self) -> Block<'a> {
        let colour = self.sheet.stamp.map_or(INK, |_| ALERT);
        let summary = self
            .sheet
            .summary
            .iter()
            .map(|text| (text, Style { colour, ..LEAD }));
        let correction = self.sheet.correction.iter().map(|text| (text, LEAD));
        let sentence =
            |(text, style): (&String, _)| self.text(text, style, FULL).padded(0.0, 3.0 * MM);
        Block::stack(summary.chain(correction).map(sentence))
    }

    /// Adds the lines and the totals. Keeps the header with the first line, and the last line with the totals.
    fn table(&self, flow: &mut Flow<'a>) {
        let grid = self.grid();
        let head = self.table_head(&grid);
        let sums = Block::stack(
            self.sheet
                .sums
                .iter()
                .enumerate()
                .map(|(at, sum)| self.sum(at, sum)),
        );
        let sums = sums.padded(2.0 * MM, 1.0 * MM);
        let rows = &self.sheet.rows;
        for (row, position) in rows.iter().zip(1..) {
            let mut row = self.row(position, row, &grid);
            if position == 1 {
                row = Block::stack([head.clone(), row]);
                flow.keep_together(row.height);
                flow.head = head.clone();
            } else if position == rows.len() {
                flow.keep_together(row.height + sums.height);
            }
            flow.push(row);
        }
        flow.head = Block::default();
        flow.push(sums);
    }

    /// Sizes the numeric columns to their content, and gives the remaining width to the descriptions.
    fn grid(&self) -> Grid {
        let rows = &self.sheet.rows;
        let heads = self.sheet.figure_heads();
        let widths: [f32; 4] = std::array::from_fn(|at| {
            let figures = self.widest(rows.iter().map(|row| row.figures[at].as_str()), BODY);
            GUTTER + figures.max(TABLE_HEAD.width(heads[at], self.fonts))
        });
        let needed: f32 = widths.iter().sum();
        let scale = (WIDEST_FIGURES / needed).min(1.0);
        let description_right = RIGHT - needed * scale;
        let mut edge = description_right;
        let figures = widths.map(|width| {
            edge += width * scale;
            Column::new(edge - width * scale, edge).flush_right()
        });
        let description_left = LEFT + LABEL.width(&rows.len().to_string(), self.fonts) + 3.0 * MM;
        Grid {
            position: Column::new(LEFT, description_left),
            description: Column::new(description_left, description_right),
            figures,
            scale,
        }
    }

    fn figures(&self, texts: [&str; 4], style: Style, grid: &Grid) -> Block<'a> {
        let style = Style {
            size: style.size * grid.scale,
            ..style
        };
        let cells = texts.into_iter().zip(grid.figures);
        Block::row(cells.map(|(text, column)| self.line(text, style, column)))
    }

    fn table_head(&self, grid: &Grid) -> Block<'a> {
        let heads = Block::row([
            self.line("#", TABLE_HEAD, grid.position),
            self.line(self.sheet.words.description, TABLE_HEAD, grid.description),
            self.figures(self.sheet.figure_heads(), TABLE_HEAD, grid),
        ]);
        Block::stack([heads.padded(0.0, 1.2 * MM), rule(FULL, INK)])
    }

    fn row(&self, position: usize, row: &Row, grid: &Grid) -> Block<'a> {
        let name = self.text(&row.name, BODY, grid.description);
        let cells = Block::row([
            self.line(&position.to_string(), LABEL, grid.position),
            Block::stack([
                name,
                self.paragraphs(&row.details, DETAIL, grid.description),
            ]),
            self.figures(row.figures.each_ref().map(String::as_str), BODY, grid),
        ]);
        Block::stack([cells.padded(1.3 * MM, 1.3 * MM), rule(FULL, HAIRLINE)])
    }

    fn sum(&self, at: usize, sum: &Sum) -> Block<'a> {
        let (style, padding) = match sum.emphasis {
            Emphasis::Step => (BODY, 0.3 * MM),
            Emphasis::Total => (TOTAL, 1.0 * MM),
            Emphasis::Part => (DETAIL, 0.2 * MM),
        };
        let label_right = RIGHT_HALF.right - style.width(&sum.amount, self.fonts) - GUTTER;
        let cells = Block::row([
            self.text(&sum.label, style, Column::new(RIGHT_HALF.left, label_right)),
            self.line(&sum.amount, style, RIGHT_HALF.flush_right()),
        ]);
        let cells = cells.padded(padding, padding);
        match sum.emphasis {
            Emphasis::Total if at > 0 => {
                Block::stack([rule(RIGHT_HALF, INK).padded(1.0 * MM, 0.0), cells])
            }
            _ => cells,
        }
    }

    /// Lays out the bank details on a panel, whose padding is also the quiet zone of the QR code.
    fn account(&self) -> Block<'a> {
        const PADDING: f32 = 4.0 * MM;
        if self.sheet.account.is_empty() {
            return Block::default();
        }
        let words = self.sheet.words;
        let square = Column::new(RIGHT - PADDING - CODE_SIZE, RIGHT - PADDING);
        let column = Column::new(LEFT + PADDING, square.left - GUTTER);
        let heading = self
            .line(words.transfer, STRONG, column)
            .padded(0.0, 1.0 * MM);
        let mut content = Block::stack([heading, self.facts(&self.sheet.account, column)]);
        if let Some(code) = self.code {
            let hint = self.line(words.scan, FINE_PRINT, column.flush_right());
            content.add_at(STRONG.baseline() - FINE_PRINT.baseline(), hint);
            content.add_at(0.0, Block::of(Ink::Code(code), square, CODE_SIZE));
        }
        let content = content.padded(PADDING, PADDING);
        Block::row([Block::of(Ink::Fill(PANEL), FULL, content.height), content])
    }

    /// Lays out the seller's address, contact details and legal information.
    fn footer(&self) -> Block<'a> {
        let sheet = self.sheet;
        let step = (FULL.width() + GUTTER) / 3.0;
        let groups = [&sheet.seller, &sheet.contact, &sheet.identifiers];
        let groups = groups.into_iter().filter(|group| !group.is_empty());
        let columns = Block::row(groups.enumerate().map(|(at, group)| {
            let left = LEFT + at as f32 * step;
            self.paragraphs(group, FINE_PRINT, Column::new(left, left + step - GUTTER))
        }));
        let legal = sheet
            .legal
            .iter()
            .map(|text| self.text(text, FINE_PRINT, FULL).padded(1.0 * MM, 0.0));
        Block::stack(
            [rule(FULL, HAIRLINE).padded(0.0, 2.0 * MM), columns]
                .into_iter()
                .chain(legal),
        )
    }

    /// Lays out the last line of a page, with the document title and page number.
    fn folio(&self, page: usize, pages: usize) -> Block<'a> {
        let page = page.to_string();
        let pages = pages.to_string();
        let count = fill(self.sheet.words.page, &[("page", &page), ("pages", &pages)]);
        Block::row([
            self.excerpt(
                &self.sheet.heading(),
                1,
                Column::new(LEFT, RIGHT - 35.0 * MM),
            ),
            self.line(&count, FINE_PRINT, FULL.flush_right()),
        ])
    }

    fn watermark(&self) -> Block<'a> {
        let Some(stamp) = self.sheet.stamp else {
            return Block::default();
        };
        let run = self.fonts.shape(WATERMARK.weight, &stamp.to_uppercase());
        let width = run.width() * WATERMARK.size;
        let column = Column::new(
            (self.page.width - width) / 2.0,
            (self.page.width + width) / 2.0,
        );
        let word = Block::of(Ink::Watermark(run, WATERMARK), column, WATERMARK.leading);
        word.padded((self.page.height - WATERMARK.leading) / 2.0, 0.0)
    }
}

fn rule<'a>(column: Column, colour: Colour) -> Block<'a> {
    Block::of(Ink::Fill(colour), column, 0.5)
}
