use holdfast_banking::{account_number, bic, country, iban, is_in_sepa, needs_address, routing};

/// Gives an account the two check digits of an IBAN.
fn with_check_digits(country: &str, account: &str) -> String {
    let mut all = (2..=98).map(|digits| format!("{country}{digits:02}{account}"));
    all.find(|text| holdfast_money::iban(text).is_ok())
        .expect(account)
}

#[test]
fn national_check_digits_detect_typos_despite_a_valid_iban_checksum() {
    for (country, account) in [
        ("BE", "539007547034"),
        ("FR", "20041010050500013M02606"),
        ("ES", "21000418450200051332"),
        ("IT", "X0542811101000000123456"),
        ("PT", "000201231234567890154"),
        ("FI", "12345600000785"),
        ("NO", "86011117947"),
    ] {
        assert!(
            iban(&with_check_digits(country, account)).is_ok(),
            "{country}"
        );
        let mistyped = with_check_digits(
            country,
            &account.replacen('1', "7", 1).replacen("539", "530", 1),
        );
        assert!(
            iban(&mistyped)
                .expect_err(country)
                .contains("do not match the account number")
        );
    }
    let with_letter = iban(&with_check_digits("DE", "37O400440532013000"));
    assert!(
        with_letter
            .expect_err("a letter")
            .contains("character 7 of an IBAN from DE must be a digit")
    );
}

#[test]
fn bank_identifiers_and_countries_are_normalised() {
    assert_eq!(bic(" coba de ff xxx").as_deref(), Ok("COBADEFFXXX"));
    assert_eq!(routing("0210-0002-1").as_deref(), Ok("021000021"));
    assert_eq!(account_number("00 12-e45").as_deref(), Ok("0012E45"));
    let countries = ["ae", "U.K.", "Österreich"].map(|text| country(text).expect(text));
    assert_eq!(countries, ["AE", "GB", "AT"]);
}

#[test]
fn an_error_names_its_cause() {
    for (result, cause) in [
        (bic("COBADEF"), "8 or 11"),
        (bic("COBAQQFF"), "country code, not QQ"),
        (routing("21000021"), "9 digits, not 8"),
        (routing("021000022"), "check digit"),
        (routing("000000000"), "all zeros"),
        (routing("500000005"), "begins with 50"),
        (account_number("****1234"), "masked"),
        (account_number("xxxx1234"), "masked"),
        (account_number("1,23457E+11"), "scientific"),
        (account_number("0000"), "other than 0"),
        (account_number("123456789012345678"), "17"),
    ] {
        assert!(
            result.as_ref().expect_err(cause).contains(cause),
            "{result:?}"
        );
    }
}

#[test]
fn sepa_includes_non_eea_countries_which_require_an_address() {
    let regions = ["NO93", "CH93", "TR33", "é"].map(|iban| (is_in_sepa(iban), needs_address(iban)));
    assert_eq!(
        regions,
        [(true, false), (true, true), (false, false), (false, false)]
    );
}
