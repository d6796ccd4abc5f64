//! Tests of semantic versions.

use holdfast_flags::version::read;
use semver::Version;

#[test]
fn version_parsing_accepts_a_v_prefix_and_missing_components() {
    for (text, version) in [
        ("1.2.3", Some("1.2.3")),
        ("v1.2.3-rc.1+7", Some("1.2.3-rc.1+7")),
        ("V2", Some("2.0.0")),
        ("1.10", Some("1.10.0")),
        ("2.0.0.0", None),
        ("myVersion_1", None),
        ("", None),
        ("1.", None),
        ("-1", None),
    ] {
        let expected = version.map(|text| Version::parse(text).expect("a version"));
        assert_eq!(read(text), expected, "{text}");
    }
}
