//! The variables through which programs find a dev cluster.

use super::card::Addresses;
use kit::cli::escape;
use std::collections::BTreeMap;
use std::net::SocketAddr;

/// Variables by name. One without a value must be removed, because an inherited value would belong
/// to another cluster.
pub type Environment = BTreeMap<String, Option<String>>;

const REGION: &str = "us-east-1";

const FOREIGN: [&str; 6] = [
    "AWS_DEFAULT_PROFILE",
    "AWS_PROFILE",
    "AWS_SECURITY_TOKEN",
    "AWS_SESSION_TOKEN",
    "UNDERPIN_CA_FILE",
    "UNDERPIN_USER",
];

/// The variables for these nodes. A variable that takes one address names the first node.
pub fn of(nodes: &[Addresses], password: Option<&str>, database: &str) -> Environment {
    let all = |listener: &str| {
        Vec::from_iter(nodes.iter().map(|node| node.of(listener).to_string())).join(",")
    };
    let first = |listener: &str| nodes[0].of(listener);
    let url = |listener: &str| format!("http://{}", first(listener));
    let secret = password.map(|it| format!(":{}", escape(it))).unwrap_or_default();
    let login = password.map(|_| format!("default{secret}@")).unwrap_or_default();
    let mysql: SocketAddr = first("mysql");
    let (key, key_secret) = host::services::DEV_KEY;
    let set = [
        ("REDIS_URL", format!("redis://{login}{}", first("resp"))),
        ("DATABASE_URL", format!("mysql://root{secret}@{mysql}/{}", escape(database))),
        ("MYSQL_HOST", mysql.ip().to_string()),
        ("MYSQL_TCP_PORT", mysql.port().to_string()),
        ("KAFKA_BOOTSTRAP_SERVERS", all("kafka")),
        ("SCHEMA_REGISTRY_URL", url("http")),
        ("AWS_ENDPOINT_URL", url("s3")),
        // An inherited one would take precedence.
        ("AWS_ENDPOINT_URL_S3", url("s3")),
        ("AWS_ACCESS_KEY_ID", key.to_owned()),
        ("AWS_SECRET_ACCESS_KEY", password.unwrap_or(key_secret).to_owned()),
        ("AWS_REGION", REGION.to_owned()),
        ("AWS_DEFAULT_REGION", REGION.to_owned()),
        ("UNDERPIN_ENDPOINT", all("resp")),
        ("UNDERPIN_ZOOKEEPER", all("zookeeper")),
        ("UNDERPIN_GRPC", all("grpc")),
    ];
    let passwords = ["MYSQL_PWD", "UNDERPIN_PASSWORD"].map(|it| (it, password.map(str::to_owned)));
    let set = set.into_iter().map(|(name, value)| (name, Some(value)));
    let variables = set.chain(passwords).chain(FOREIGN.map(|name| (name, None)));
    variables.map(|(name, value)| (name.to_owned(), value)).collect()
}
