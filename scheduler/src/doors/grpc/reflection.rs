//! gRPC reflection, with which tools such as `grpcurl` learn the calls.

use std::sync::LazyLock;

use prost::Message as _;
use prost_types::FileDescriptorSet;
use rebound_proto::DESCRIPTORS;
use tonic_reflection::server::Builder;

/// Services that only the port for other servers has.
const OF_PEERS: [&str; 2] = ["Peers", "Copies"];

/// The full names of the services on the port for clients.
static SERVICES: LazyLock<Vec<String>> = LazyLock::new(|| {
    let descriptors = FileDescriptorSet::decode(DESCRIPTORS).expect("a test decodes them");
    let mut services = Vec::new();
    for file in descriptors.file {
        let offered = file.service.iter().filter(|one| !OF_PEERS.contains(&one.name()));
        services.extend(offered.map(|one| format!("{}.{}", file.package(), one.name())));
    }
    services
});

/// True for the full name of a service on the port for clients, such as `rebound.v1.Jobs`.
pub(super) fn is_offered(service: &str) -> bool {
    SERVICES.iter().any(|name| name == service)
}

/// Builds either version of the reflection service.
pub(super) fn builder() -> Builder<'static> {
    let builder = Builder::configure()
        .register_encoded_file_descriptor_set(DESCRIPTORS)
        .register_encoded_file_descriptor_set(tonic_health::pb::FILE_DESCRIPTOR_SET)
        .with_service_name("grpc.health.v1.Health");
    SERVICES.iter().fold(builder, Builder::with_service_name)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_services_of_clients_are_described() {
        assert!(builder().build_v1().is_ok() && builder().build_v1alpha().is_ok());
        assert!(is_offered("rebound.v1.Jobs") && is_offered("rebound.v1.Fleet"));
        assert!(!is_offered("rebound.v1.Peers"));
    }
}
