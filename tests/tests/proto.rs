//! Checks that the code and the descriptors in `proto/src` match the `.proto` files, and that the service has a rule for
//! each of their calls. Both are kept in git, so that a build need not compile the generator.

use std::fs;

use prost::Message as _;
use prost_types::FileDescriptorSet;
use rebound_tests::tree;

/// The environment variable that makes the test write the generated code instead of comparing it.
const WRITE: &str = "WRITE_PROTO";
const FILES: [&str; 10] = [
    "common", "client", "agent", "peer", "fleet", "access", "shelf", "files", "insight", "uploads",
];

/// What the `.proto` files declare. The compiler `protox` is pure Rust, so the machine needs no `protoc`.
fn descriptors() -> FileDescriptorSet {
    let folder = tree::root().join("proto");
    let files = FILES.map(|file| format!("rebound/v1/{file}.proto"));
    let compiled = protox::compile(files, [&folder]).expect("the files are sound");
    let found = fs::read_dir(folder.join("rebound/v1")).expect("it is there");
    assert_eq!(
        found.count(),
        compiled.file.len(),
        "FILES and their imports must cover each .proto file"
    );
    compiled
}

/// Each call needs a rule that says who may make it, because a server refuses calls without one. Conversely, each rule
/// must name a call that exists.
#[test]
fn each_call_has_a_rule_who_may_make_it() {
    let mut calls = Vec::new();
    for file in descriptors().file {
        for service in &file.service {
            let paths = service.method.iter().map(|method| {
                let (package, service, method) = (file.package(), service.name(), method.name());
                format!("/{package}.{service}/{method}")
            });
            calls.extend(paths);
        }
    }
    calls.sort();
    let mut ruled: Vec<String> = rebound_service::rules()
        .map(|(name, _)| format!("/rebound.v1.{name}"))
        .collect();
    ruled.sort();
    assert!(calls.len() > 40, "{calls:?}");
    assert_eq!(
        calls, ruled,
        "the tables in scheduler/service/src have other calls than the .proto files"
    );
}

#[test]
fn the_generated_code_is_of_these_files() {
    let folder = tree::root().join("proto");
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
        let kept = folder.join(name);
        if fs::read(&kept).unwrap_or_default() != made {
            assert!(
                std::env::var_os(WRITE).is_some(),
                "proto/{name} is not of these .proto files: run `make proto`"
            );
            fs::write(&kept, &made).expect("it can be written");
        }
    }
}
