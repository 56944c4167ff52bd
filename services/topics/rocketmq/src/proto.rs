//! The messages of `proto/messaging.proto`.
//!
//! They are generated and kept in the repository, because a build script would compile the Protobuf
//! compiler a second time. After a change of the `.proto` file, `cargo xtask fix` generates them again.

#![allow(clippy::all, dead_code, reason = "generated code")]

include!("../generated/apache.rocketmq.v2.rs");

#[test]
fn the_generated_file_matches_the_proto_file() {
    let folder = std::path::Path::new(env!("CARGO_MANIFEST_DIR"));
    let descriptors = protox::compile(["messaging.proto"], [folder.join("proto")]).unwrap();
    let module = prost_build::Module::from_protobuf_package_name;
    let files = descriptors.file.into_iter().map(|file| (module(file.package()), file));
    let mut config = prost_build::Config::new();
    let code = config.bytes(["."]).btree_map(["."]).generate(files.collect()).unwrap();
    let code = &code[&module("apache.rocketmq.v2")];
    let path = folder.join("generated/apache.rocketmq.v2.rs");
    if std::env::var_os("UPDATE").is_some() {
        std::fs::write(&path, code).unwrap();
    }
    let stored = std::fs::read_to_string(&path).unwrap();
    assert!(stored == *code, "{} is out of date; run `cargo xtask fix`", path.display());
}
