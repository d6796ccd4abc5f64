//! Geographic points.

use holdfast_fulltext::geo::{Point, distance};
use proptest::prelude::*;

#[test]
fn all_forms_give_the_same_point() {
    let forms = [
        r#"{"lat":41.12,"lon":-71.34}"#,
        "[-71.34,41.12]",
        "41.12, -71.34",
        "POINT (-71.34 41.12)",
        "drm3btev3e86",
    ];
    for form in forms {
        let point = Point::parse(form).unwrap().rounded();
        assert!(
            point.distance(Point {
                lat: 41.12,
                lon: -71.34
            }) < 0.05,
            "{form}"
        );
    }
    assert_eq!(distance("2mi"), Ok(3218.688));
}

proptest! {
    #![proptest_config(crate::seeded())]

    #[test]
    fn a_parsed_point_survives_storage(text in r#"(POINT ?\()?-?[0-9]{1,3}(\.[0-9])?[, ]-?[0-9]{1,3}\)?|[0-9a-zé\[{]{0,14}"#) {
        if let Ok(point) = Point::parse(&text) {
            prop_assert!(point.distance(point.rounded()) < 0.02);
        }
    }
}
