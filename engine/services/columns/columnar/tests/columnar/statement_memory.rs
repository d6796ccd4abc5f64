//! The memory estimate of a statement.

use holdfast_columnar::statement_memory::{self, statement_bytes};

#[test]
fn a_literal_or_comment_is_one_token() {
    let tokens = |text: &str| {
        (statement_bytes(text) - text.len() as u64 * statement_memory::COPIES)
            / statement_memory::TOKEN_BYTES
    };
    assert_eq!(tokens("(1.5,abc,'x, y, z')"), 7);
    assert_eq!(tokens("-- don't\n(1,2)/* it's */(3,4)"), 12);
    assert_eq!(tokens(r"('it\'s','c:\',1)"), 7);
    assert_eq!(tokens("'open"), 1);
}
