use super::*;
use proptest::{prelude::*, test_runner::RngSeed};
use rcgen::{CertificateParams, DnType, Issuer, KeyPair, date_time_ymd};

fn strings(text: &str) -> Vec<String> {
    text.split_whitespace().map(str::to_owned).collect()
}

fn certificate(name: &str, serial: u64) -> CertificateDer<'static> {
    let mut params = CertificateParams::new([format!("{name}.test")]).unwrap();
    params.distinguished_name.push(DnType::CommonName, name);
    params.serial_number = Some(serial.into());
    let certificate = params.self_signed(&KeyPair::generate().unwrap()).unwrap();
    certificate.der().clone()
}

fn revocation_list(serials: &[u64]) -> Vec<u8> {
    let revoked = serials.iter().map(|&serial| rcgen::RevokedCertParams {
        serial_number: serial.into(),
        revocation_time: date_time_ymd(2020, 1, 1),
        reason_code: None,
        invalidity_date: None,
    });
    let params = rcgen::CertificateRevocationListParams {
        this_update: date_time_ymd(2020, 1, 1),
        next_update: date_time_ymd(2021, 1, 1),
        crl_number: 1.into(),
        issuing_distribution_point: None,
        revoked_certs: revoked.collect(),
        key_identifier_method: rcgen::KeyIdMethod::Sha256,
    };
    let issuer = Issuer::new(CertificateParams::default(), KeyPair::generate().unwrap());
    params.signed_by(&issuer).unwrap().der().to_vec()
}

#[test]
fn a_filter_checks_names_common_names_and_serial_numbers() {
    let certificates =
        [("a", 1), ("b", 200), ("c", 3)].map(|(name, serial)| certificate(name, serial));
    let accepted = |names, common_names, revoked: &[u64]| {
        let crl = crl_to_pem(&revocation_list(revoked)).unwrap();
        let filter =
            CertificateFilter::new(&strings(names), &strings(common_names), Some(&crl)).unwrap();
        certificates
            .each_ref()
            .map(|leaf| filter.check(leaf, &[]).is_ok())
    };
    assert_eq!(accepted("", "", &[]), [true; 3]);
    assert_eq!(accepted("a.test c.test", "", &[]), [true, false, true]);
    assert_eq!(accepted("", "a.test b c", &[]), [false, true, true]);
    assert_eq!(accepted("", "", &[200, 3]), [true, false, false]);

    assert_eq!(crl_to_pem(&certificates[0]), None);
    assert!(CertificateFilter::new(&[], &[], Some("")).is_err());
}

#[test]
fn only_the_chosen_versions_and_tls_1_2_suites_remain() {
    let protocols = Protocols {
        max_version: Some("TLS1.2".into()),
        cipher_suites: strings("TLS_ECDHE_RSA_WITH_CHACHA20_POLY1305 TLS_RSA_WITH_AES_128_CBC_SHA"),
        ..Protocols::default()
    };
    assert_eq!(protocols.versions().unwrap(), [&TLS12]);
    let provider = protocols.provider().unwrap();
    let names = Vec::from_iter(
        provider
            .cipher_suites
            .iter()
            .map(|suite| iana_name(suite.suite())),
    );
    let expected = "TLS_AES_256_GCM_SHA384 TLS_AES_128_GCM_SHA256 TLS_CHACHA20_POLY1305_SHA256 \
                    TLS_ECDHE_RSA_WITH_CHACHA20_POLY1305_SHA256";
    assert_eq!(names, strings(expected));
}

proptest! {
    #![proptest_config(ProptestConfig { cases: 64, rng_seed: RngSeed::Fixed(1), ..ProptestConfig::default() })]

    #[test]
    fn corrupt_input_never_panics(position: prop::sample::Index, byte: u8) {
        for mut bytes in [revocation_list(&[1, 2]), certificate("a", 1).to_vec()] {
            *position.get_mut(&mut bytes) = byte;
            let _ = (der::revoked_serials(&bytes), der::common_name(&bytes), der::serial(&bytes));
        }
    }
}
