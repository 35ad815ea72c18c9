//! Checks that the code and the descriptors in `src` match the `.proto` files. Both are kept in git, so that a build need
//! not compile the generator. This needs no other package of ours, so it runs while these still lack a new field.

use std::fs;

use prost::Message as _;
use prost_types::FileDescriptorSet;

/// The environment variable that makes the test write the generated code instead of comparing it.
const WRITE: &str = "WRITE_PROTO";
const FILES: [&str; 11] = [
    "common",
    "client",
    "agent",
    "peer",
    "fleet",
    "access",
    "shelf",
    "files",
    "insight",
    "uploads",
    "recognisers",
];

/// What the `.proto` files declare. The compiler `protox` is pure Rust, so the machine needs no `protoc`.
fn descriptors() -> FileDescriptorSet {
    let files = FILES.map(|file| format!("rebound/v1/{file}.proto"));
    let compiled = protox::compile(files, ["."]).expect("the files are sound");
    let found = fs::read_dir("rebound/v1").expect("it is there");
    assert_eq!(
        found.count(),
        compiled.file.len(),
        "FILES and their imports must cover each .proto file"
    );
    compiled
}

#[test]
fn the_generated_code_is_of_these_files() {
    let out = tempfile::tempdir().expect("a folder");
    tonic_prost_build::configure()
        .bytes(".rebound.v1")
        .client_mod_attribute("rebound.v1", "#[cfg(feature = \"grpc\")]")
        .server_mod_attribute("rebound.v1", "#[cfg(feature = \"grpc\")]")
        .out_dir(out.path())
        .compile_fds(descriptors())
        .expect("code can be made");
    let code = fs::read(out.path().join("rebound.v1.rs")).expect("it was written");
    for (name, made) in [
        ("src/v1.rs", code),
        ("src/v1.binpb", descriptors().encode_to_vec()),
    ] {
        if fs::read(name).unwrap_or_default() != made {
            assert!(
                std::env::var_os(WRITE).is_some(),
                "proto/{name} is not of these .proto files: run `make proto`"
            );
            fs::write(name, &made).expect("it can be written");
        }
    }
}
