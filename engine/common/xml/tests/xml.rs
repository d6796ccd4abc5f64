//! The crate through its public interface, and beside `roxmltree` on seeded random documents.

use holdfast_xml::{
    Document, Element, Error, ErrorKind, Options, Parser, Style, Writer, decode, decode_lenient,
};
use proptest::{
    collection::vec,
    prelude::*,
    sample::{Index, select},
    test_runner::RngSeed,
};

const SAMPLE: &str = "<?xml version='1.0'?><!-- c --><a xmlns='urn:a' xmlns:p='urn:p' k='1&#10;2\n&lt;'>\
    x&amp;<p:b p:k='' k=\"'\"><![CDATA[<&]]></p:b><?pi ?>y<é xmlns=''/>&#xe4;</a>\n";

fn parse(text: &str, options: Options) -> Result<Document<'_>, Error> {
    Parser::new(text, options)?.finish()
}

fn error(text: &str, options: Options) -> String {
    parse(text, options).err().expect(text).to_string()
}

fn strict_with(change: fn(&mut Options)) -> Options {
    let mut options = Options::STRICT;
    change(&mut options);
    options
}

#[test]
fn a_tree_has_names_attributes_and_text() {
    let document = parse(SAMPLE, Options::STRICT).unwrap();
    let root = document.root();
    let names: Vec<_> = root
        .descendants()
        .map(|element| (element.namespace(), element.name()))
        .collect();

    assert_eq!(names, [("urn:a", "a"), ("urn:p", "b"), ("", "é")]);
    assert_eq!(root.attributes().collect::<Vec<_>>(), [("k", "1\n2 <")]);
    assert_eq!(root.text(), "x&<&yä");
    assert_eq!(root.own_text().collect::<Vec<_>>(), ["x&", "y", "ä"]);
    assert_eq!(root.find("b").map(Element::line), Some(2));
}

#[test]
fn malformed_documents_are_rejected_with_position_and_cause() {
    for (text, expected) in [
        (
            "<a>\né&</a>",
            "line 2, column 2: the XML is not well-formed: \"&\" must be",
        ),
        ("<a>&b;</a>", "&b; is not a valid XML entity"),
        ("<a>\u{1}</a>", "U+0001 is not allowed"),
        ("<a b='&#xffff;'/>", "&#xffff; is not a valid XML entity"),
        ("<a>&#xd800;</a>", "&#xd800; is not a valid XML entity"),
        ("<a>]]></a>", "must be written as \"]]&gt;\""),
        ("<a>1 < 2</a>", "expected a name"),
        ("<a×/>", "expected \">\""),
        ("<a 1=''/>", "expected a name"),
        ("<a b=c/>", "must be in quotes"),
        ("<a b/>", "expected \"=\""),
        ("<a b='<'/>", "is missing its closing quote"),
        ("<a b=''c=''/>", "expected \">\""),
        (
            "<a p:b='' q:b='' xmlns:p='u' xmlns:q='u'/>",
            "q:b occurs twice",
        ),
        ("<a xmlns='u' xmlns='u'/>", "xmlns occurs twice"),
        ("<a p:b=''/>", "the prefix \"p\" is not declared"),
        ("<a><b xmlns:p='u'/><p:c/></a>", "is not declared"),
        ("<a xmlns:xml='u'/>", "are reserved"),
        ("<a><!-- -- --></a>", "a comment must not contain"),
        (
            "<a><?xml version='1.0'?></a>",
            "declaration must come first",
        ),
        (
            "<?xml encoding='UTF-8'?><a/>",
            "declaration must come first",
        ),
        ("<!-- -->", "there is no root element"),
        ("&#32;<a/>", "text outside the root"),
        ("<a/><a/>", "there is content after"),
        ("<a></b>", "expected </a>, found </b>"),
        ("<a><p:b xmlns:p='u'>", "the file ends before </p:b>"),
        ("<!DOCTYPE a><a/>", "declaration is not allowed"),
    ] {
        let message = error(text, Options::STRICT);
        assert!(message.contains(expected), "{text}: {message}");
    }
}

#[test]
fn a_parser_repeats_its_first_error() {
    let mut parser = Parser::new("<a><!b></a>", Options::STRICT).unwrap();
    let first = parser.next_element().err().unwrap();

    assert_eq!(parser.next_element().err(), Some(first));
}

#[test]
fn only_one_empty_doctype_can_be_allowed() {
    let options = strict_with(|options| options.allow_empty_doctype = true);
    let kind = |text| parse(text, options).err().map(|error| error.kind);

    assert_eq!(kind("<!DOCTYPE a SYSTEM 'a.dtd'><a/>"), None);
    assert_eq!(
        kind("<!DOCTYPE a [<!ENTITY b 'c'>]><a/>"),
        Some(ErrorKind::InternalSubset)
    );
    assert_eq!(
        kind("<!DOCTYPE a><!DOCTYPE a><a/>"),
        Some(ErrorKind::Doctype)
    );
    assert!(kind("<a><!DOCTYPE a></a>").is_some());
}

#[test]
fn each_limit_is_exact() {
    type Field = fn(&mut Options) -> &mut usize;

    let text = "<a><bc>1234</bc><bc/></a>";
    let limits: [(Field, usize); _] = [
        (|options| &mut options.max_depth, 2),
        (|options| &mut options.max_elements, 3),
        (|options| &mut options.max_children, 2),
        (|options| &mut options.max_name, 2),
        (|options| &mut options.max_text, 4),
    ];
    for (field, needed) in limits {
        let mut options = Options::STRICT;
        *field(&mut options) = needed;
        assert!(parse(text, options).is_ok());
        *field(&mut options) = needed - 1;
        assert!(error(text, options).contains(&format!("more than {}", needed - 1)));
    }

    let tag =
        |count| (0..count).fold("<a".to_owned(), |tag, n| format!("{tag} xmlns:p{n}='u'")) + ">";
    assert!(error(&tag(101), Options::STRICT).contains("100 attributes"));
    assert!(error(&tag(100).repeat(2), Options::STRICT).contains("200 namespace"));
}

#[test]
fn lenient_parser_streams_malformed_xml() {
    let options = strict_with(|item| (item.lenient, item.max_elements) = (true, 2));
    let text = "<h/><?xml?><p:a>\n<b c='1' d>\u{1}</b>\n<b c='2'>y</b></p:a>";
    let mut parser = Parser::new(text, options).unwrap();
    let mut seen = Vec::new();
    while let Some(item) = parser.next_element().unwrap() {
        seen.push(format!(
            "{}{} {:?} {}",
            item.name(),
            item.position(),
            item.attribute("c"),
            item.text()
        ));
        parser.discard();
    }

    assert_eq!(
        seen,
        [
            "h1 None ",
            "b1 Some(\"1\") \u{1}",
            "b2 Some(\"2\") y",
            "a1 None "
        ]
    );
}

#[test]
fn a_lenient_parser_reads_a_form_feed_as_white_space() {
    let options = strict_with(|options| options.lenient = true);
    let document = parse("<a\u{c}b\u{c}=\u{c}'1' c='2'/>", options).unwrap();
    let attributes: Vec<_> = document.root().attributes().collect();

    assert_eq!(attributes, [("b", "1"), ("c", "2")]);
}

#[test]
fn only_lenient_decoding_overrides_the_declaration() {
    let declared = "<?xml version='1.0' encoding='ISO-8859-1'?><a>ä</a>";
    assert!(decode(declared.as_bytes()).unwrap().contains("Ã¤"));
    assert_eq!(decode_lenient(declared.as_bytes()), declared);

    let undeclared = b"<a>\r\n\x80</a>";
    assert_eq!(
        decode(undeclared).unwrap_err().kind,
        ErrorKind::WrongEncoding("UTF-8")
    );
    assert_eq!(decode_lenient(undeclared), "<a>\n€</a>");
}

fn fragment() -> impl Strategy<Value = &'static str> {
    select(vec![
        "", " ", "<", ">", "</", "/>", "&", "&#9;", ";", "'", "\"", "=", "p:", "<!--", "-->",
        "]]>", "<c/>", " k='2'", "é", "×", "1", "\u{1}",
    ])
}

proptest! {
    #![proptest_config(ProptestConfig { cases: 3000, rng_seed: RngSeed::Fixed(1), failure_persistence: None, ..ProptestConfig::default() })]

    #[test]
    fn parser_agrees_with_roxmltree_on_mutated_documents(edits in vec((any::<Index>(), 0..3usize, fragment()), 1..3)) {
        let mut text = SAMPLE.to_owned();
        // Both parsers tolerate some errors in the declaration, and not the same ones.
        let start = SAMPLE.find("<!--").unwrap();
        for (index, removed, inserted) in edits {
            let at = text.floor_char_boundary(start + index.index(text.len() - start));
            text.replace_range(at..text.floor_char_boundary(at + removed), inserted);
        }

        let _ = parse(&text, strict_with(|item| item.lenient = true));
        match (parse(&text, Options::STRICT), roxmltree::Document::parse(&text)) {
            (Ok(ours), Ok(theirs)) => {
                let elements = theirs.descendants().filter(|item| item.is_element());
                let expected = elements.map(|item| (item.tag_name().name(), item.attributes().map(|item| item.value()).collect::<Vec<_>>()));
                let found = ours.root().descendants().map(|item| (item.name(), item.attributes().map(|item| item.1).collect::<Vec<_>>()));
                prop_assert_eq!(found.collect::<Vec<_>>(), expected.collect::<Vec<_>>());
                let texts = theirs.descendants().filter(|item| item.is_text()).filter_map(|item| item.text());
                prop_assert_eq!(ours.root().text(), texts.collect::<String>());
            }
            (Ok(_), Err(error)) => prop_assert!(false, "{text}: {error}"),
            // roxmltree accepts a name that starts with a colon.
            (Err(error), Ok(_)) => prop_assert!(error.to_string().contains("expected a name"), "{text}: {error}"),
            (Err(_), Err(_)) => {}
        }
    }

    #[test]
    fn written_text_and_attributes_round_trip(parts in vec(fragment(), 1..6)) {
        let text = parts.concat();
        let mut xml = Writer::with_declaration(Style::COMPACT);
        xml.element("a", &[("b", &text)], |xml| xml.group("c/d", |xml| xml.characters(&text)));

        let document = parse(xml.as_str(), Options::STRICT).unwrap();
        let expected = text.replace('\u{1}', " ");
        prop_assert_eq!(document.root().attribute("b"), Some(&*expected));
        prop_assert_eq!(document.root().find("c/d").map(Element::text), (!text.is_empty()).then_some(&*expected));
    }
}
