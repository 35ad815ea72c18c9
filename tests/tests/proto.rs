//! Checks that the service has a rule for each call of the `.proto` files.

use prost::Message as _;
use prost_types::FileDescriptorSet;

/// Each call needs a rule that says who may make it, because a server refuses calls without one. Conversely, each rule
/// must name a call that exists.
#[test]
fn each_call_has_a_rule_who_may_make_it() {
    let mut calls = Vec::new();
    for file in FileDescriptorSet::decode(rebound_proto::DESCRIPTORS)
        .unwrap()
        .file
    {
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
        .chain(rebound_shelf_service::rules())
        .map(|(name, _)| format!("/rebound.v1.{name}"))
        .collect();
    ruled.sort();
    assert!(calls.len() > 40, "{calls:?}");
    assert_eq!(
        calls, ruled,
        "the tables in scheduler/service and shelf/service have other calls than the .proto files"
    );
}
