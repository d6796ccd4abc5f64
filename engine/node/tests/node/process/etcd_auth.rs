//! etcd users that authenticate with a client certificate or a JSON Web Token.

use super::{
    etcd_api::post,
    etcd_flags::{Member, READY, call, etcd, url},
};
use base64::{Engine, engine::general_purpose::URL_SAFE_NO_PAD as BASE64};
use holdfast_api::{
    TlsConnector,
    auth::{KeyError, TokenSigner, UserClaims},
};
use holdfast_fixtures::free_ports;
use holdfast_host::{Host, tokio_host};
use holdfast_http::grpc::Channel;
use rcgen::{CertificateParams, DnType, KeyPair};
use serde_json::{Value, json};
use std::{fs, path::Path, time::Duration};
use tempfile::TempDir;
use tokio::{
    io::{AsyncReadExt, AsyncWriteExt},
    runtime::Runtime,
};

const PRIVATE_KEY: &str = include_str!("etcd_auth/test_key.pem");
const PUBLIC_KEY: &str = include_str!("etcd_auth/test_public_key.pem");
/// Issued by etcd 3.4.16 with that key.
const ETCD_TOKEN: &str = include_str!("etcd_auth/etcd_token.txt");
/// The same header and claims, signed with another key.
const FOREIGN_TOKEN: &str = include_str!("etcd_auth/foreign_token.txt");

struct Fixture {
    directory: TempDir,
    runtime: Runtime,
    host: Host,
    ports: Vec<u16>,
}

impl Fixture {
    fn new() -> Fixture {
        let directory = TempDir::new().unwrap();
        let runtime = Runtime::new().unwrap();
        let host = tokio_host::host(directory.path().into(), runtime.handle().clone());
        let fixture = Fixture {
            directory,
            runtime,
            host,
            ports: free_ports(2),
        };
        fixture.write("jwt.key", PRIVATE_KEY);
        fixture.write("jwt.pub", PUBLIC_KEY);
        fixture
    }

    fn write(&self, name: &str, text: &str) {
        fs::write(self.directory.path().join(name), text).unwrap();
    }

    fn start(&self, scheme: &str, flags: &str) -> Member {
        let client = self.ports[0];
        let peer = url(self.ports[1]);
        let flags = format!(
            "--listen-client-urls {scheme}://127.0.0.1:{client} --listen-peer-urls {peer} --initial-cluster default={peer} \
             --bcrypt-cost 4 {flags}"
        );
        let mut member = Member::start(&self.directory, &mut etcd(&flags));
        member.await_line(READY);
        member
    }

    /// Creates root, and alice who may use the key `a`. The auth revision is then 7.
    fn enable_users(&self) {
        #[rustfmt::skip]
        let requests = [
            ("auth/user/add", json!({"name": "root", "password": "secret"})),
            ("auth/user/grant", json!({"user": "root", "role": "root"})),
            ("auth/user/add", json!({"name": "alice", "password": "secret"})),
            ("auth/role/add", json!({"name": "writer"})),
            ("auth/role/grant", json!({"name": "writer", "perm": {"permType": "READWRITE", "key": "YQ=="}})),
            ("auth/user/grant", json!({"user": "alice", "role": "writer"})),
            ("auth/enable", json!({})),
        ];
        for (path, request) in requests {
            call(self.ports[0], path, &request);
        }
    }

    fn log_in(&self, name: &str) -> String {
        let credentials = json!({"name": name, "password": "secret"});
        let response = call(self.ports[0], "auth/authenticate", &credentials);
        response["token"].as_str().unwrap().to_owned()
    }

    /// Calls the gateway, and returns the error message or `ok`.
    fn outcome(&self, token: &str, path: &str, request: &Value) -> String {
        let body = post(self.ports[0], path, token, request).last().unwrap();
        let body: Value = serde_json::from_str(&body).unwrap();
        body["message"].as_str().unwrap_or("ok").to_owned()
    }

    fn signer(&self, method: &str, public_file: &str) -> Result<TokenSigner, KeyError> {
        let private_file = Path::new("jwt.key");
        let public_file = Some(Path::new(public_file));
        let open = TokenSigner::open(
            &self.host,
            method.parse()?,
            private_file,
            public_file,
            Duration::ZERO,
        );
        self.runtime.block_on(open)
    }

    /// Puts a key through gRPC, and returns the error message or `ok`.
    fn put(&self, tls: &TlsConnector, token: &str, key: u8) -> String {
        self.runtime.block_on(async {
            let address = ([127, 0, 0, 1], self.ports[0]).into();
            let stream = self.host.network.connect(address).await.unwrap();
            let stream = tls.connect("127.0.0.1", stream).await.unwrap();
            let channel = Channel::over(&self.host, stream).await.unwrap();
            let channel = channel.with("token", token);
            match channel.call("/etcdserverpb.KV/Put", &[0x0a, 1, key]).await {
                Ok(_) => "ok".to_owned(),
                Err(status) => status.message.to_string(),
            }
        })
    }
}

/// Returns a self-signed certificate and its key.
fn certificate(common_name: &str) -> [String; 2] {
    let key = KeyPair::generate().unwrap();
    let mut params = CertificateParams::new(["127.0.0.1".to_owned()]).unwrap();
    params
        .distinguished_name
        .push(DnType::CommonName, common_name);
    [params.self_signed(&key).unwrap().pem(), key.serialize_pem()]
}

fn alice(exp: u64, revision: u64) -> UserClaims {
    UserClaims {
        exp,
        revision,
        username: "alice".to_owned(),
    }
}

#[test]
fn certificate_common_name_authenticates_calls_without_a_token() {
    const DENIED: &str = "etcdserver: permission denied";
    let fixture = Fixture::new();
    let member = fixture.start("http", "");
    fixture.enable_users();
    let token = fixture.log_in("alice");
    drop(member);

    let [cert, key] = certificate("server");
    let clients = ["root", "alice", "unknown"].map(certificate);
    fixture.write("cert.pem", &cert);
    fixture.write("key.pem", &key);
    fixture.write(
        "ca.pem",
        &String::from_iter(clients.iter().map(|[cert, _]| cert.as_str())),
    );
    let tls = TlsConnector::from_pem(&fixture.host, cert.as_bytes()).unwrap();
    let [root, alice, unknown] = clients.map(|[cert, key]| {
        tls.with_certificate(cert.as_bytes(), key.as_bytes())
            .unwrap()
    });
    let flags = "--cert-file cert.pem --key-file key.pem --trusted-ca-file ca.pem";

    let member = fixture.start("https", flags);
    assert_eq!(
        fixture.put(&root, "", b'a'),
        "etcdserver: user name is empty"
    );
    drop(member);

    let _member = fixture.start("https", &format!("{flags} --client-cert-auth"));
    assert_eq!(fixture.put(&root, "", b'b'), "ok");
    assert_eq!(fixture.put(&alice, "", b'a'), "ok");
    assert_eq!(fixture.put(&alice, "", b'b'), DENIED);
    assert_eq!(fixture.put(&unknown, "", b'a'), DENIED);
    assert_eq!(fixture.put(&unknown, &token, b'a'), "ok");
    assert_eq!(fixture.put(&root, &token, b'b'), DENIED);
    assert_eq!(
        fixture.put(&root, "wrong", b'a'),
        "etcdserver: invalid auth token"
    );

    let response = fixture.runtime.block_on(async {
        let address = ([127, 0, 0, 1], fixture.ports[0]).into();
        let stream = fixture.host.network.connect(address).await.unwrap();
        let mut stream = root.connect("127.0.0.1", stream).await.unwrap();
        let request = "POST /v3/kv/put HTTP/1.0\r\nContent-Length: 14\r\n\r\n{\"key\":\"YQ==\"}";
        stream.write_all(request.as_bytes()).await.unwrap();
        let mut response = String::new();
        stream.read_to_string(&mut response).await.unwrap();
        response
    });
    assert!(response.contains("user name is empty"), "{response}");
}

#[test]
fn tokens_equal_those_of_etcd_and_need_the_configured_key_and_method() {
    let fixture = Fixture::new();
    let signer = fixture.signer("RS256", "jwt.pub").unwrap();
    let claims = alice(1_799_119_080, 7);
    assert_eq!(signer.sign(&claims), ETCD_TOKEN.trim());
    assert_eq!(signer.verify(ETCD_TOKEN.trim()).as_ref(), Some(&claims));

    let other_method = fixture.signer("RS512", "jwt.pub").unwrap();
    assert!(other_method.verify(&other_method.sign(&claims)).is_some());
    let payload = ETCD_TOKEN.split('.').nth(1).unwrap();
    let unsigned = format!("{}.{payload}.", BASE64.encode(r#"{"alg":"none"}"#));
    for token in [&other_method.sign(&claims), &unsigned, FOREIGN_TOKEN.trim()] {
        assert_eq!(signer.verify(token), None, "{token}");
    }

    fixture.write("other.pem", &certificate("other")[0]);
    let error = fixture.signer("RS256", "other.pem").err().unwrap();
    assert!(error.to_string().contains("matches jwt.key"), "{error}");
}

#[test]
fn token_is_invalidated_by_expiry_password_change_or_user_deletion() {
    const INVALID: &str = "etcdserver: invalid auth token";
    let fixture = Fixture::new();
    let flags = "--auth-token jwt,pub-key=jwt.pub,priv-key=jwt.key,sign-method=RS256,ttl=10m";
    let _member = fixture.start("http", flags);
    fixture.enable_users();
    let signer = fixture.signer("RS256", "jwt.pub").unwrap();
    let now = || fixture.host.unix_time().as_nanos() / 1_000_000_000;
    let put = |token: &str| fixture.outcome(token, "kv/put", &json!({"key": "YQ=="}));

    let start = now();
    let token = fixture.log_in("alice");
    let claims = signer.verify(&token).unwrap();
    assert_eq!(claims, alice(claims.exp, 7));
    assert!((start..=now()).contains(&(claims.exp - 600)));
    assert_eq!(put(&token), "ok");
    let forbidden = fixture.outcome(&token, "kv/put", &json!({"key": "Yg=="}));
    assert_eq!(forbidden, "etcdserver: permission denied");
    assert_eq!(put(&signer.sign(&alice(start, 7))), INVALID);
    assert_eq!(put(&signer.sign(&alice(claims.exp, 8))), INVALID);

    let root = fixture.log_in("root");
    let user = json!({"name": "alice", "password": "secret"});
    assert_eq!(fixture.outcome(&root, "auth/user/changepw", &user), "ok");
    assert_eq!(put(&token), INVALID);
    let token = fixture.log_in("alice");
    assert_eq!(put(&token), "ok");

    let name = json!({"name": "alice"});
    assert_eq!(fixture.outcome(&root, "auth/user/delete", &name), "ok");
    assert_eq!(put(&token), INVALID);
    assert_eq!(fixture.outcome(&root, "auth/user/add", &user), "ok");
    assert_eq!(put(&token), INVALID);
}
