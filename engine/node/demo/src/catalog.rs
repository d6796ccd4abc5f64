//! The shop's products. All are fictional.

/// The words that visitors search for. Each occurs in the names of four products.
pub(crate) const WORDS: [&str; 3] = ["lamp", "stool", "mug"];
/// The path of a removed product that the home page still links to.
pub(crate) const GONE: &str = "/products/lava-lamp";
/// The VAT on all products, in percent.
pub(crate) const VAT: i64 = 19;

/// A product that the shop sells.
#[derive(Debug, PartialEq)]
pub(crate) struct Product {
    pub name: &'static str,
    /// The price in whole currency units, excluding VAT.
    pub price: i64,
    /// The mean review score, from 1 to 5.
    pub rating: f32,
}

const fn product(name: &'static str, price: i64, rating: f32) -> Product {
    Product {
        name,
        price,
        rating,
    }
}

pub(crate) static PRODUCTS: [Product; 12] = [
    product("Arc lamp", 140, 3.9),
    product("Brass desk lamp", 89, 4.4),
    product("Clip-on reading lamp", 24, 4.6),
    product("Paper floor lamp", 59, 3.6),
    product("Bar stool", 120, 3.8),
    product("Folding step stool", 35, 4.7),
    product("Oak milking stool", 75, 4.5),
    product("Piano practice stool", 160, 4.1),
    product("Enamel mug", 12, 3.4),
    product("Glazed stoneware mug", 18, 4.8),
    product("Insulated travel mug", 27, 4.2),
    product("Tall glass mug", 9, 3.1),
];

impl Product {
    /// Returns the path of the product's page.
    pub fn path(&self) -> String {
        format!("/products/{}", self.name.to_lowercase().replace(' ', "-"))
    }

    /// Returns the product's appeal to visitors. `ranker.onnx` computes the same score.
    pub fn appeal(&self) -> f32 {
        1.5 * self.rating - 0.02 * self.price as f32
    }
}

/// Formats an amount of cents in major currency units.
pub(crate) fn major(cents: i64) -> String {
    format!("{}.{:02}", cents / 100, cents % 100)
}

/// Returns the products and their prices as CSV.
pub fn price_list() -> String {
    let rows = PRODUCTS
        .iter()
        .map(|product| format!("{},{}\n", product.name, product.price));
    format!("product,price\n{}", String::from_iter(rows))
}
