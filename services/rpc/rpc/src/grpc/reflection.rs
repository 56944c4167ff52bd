//! Server reflection, in both versions that tools ask for.

use axum::Router;
use kit::Context;
use prost::Message;
use prost_reflect::prost_types::FileDescriptorSet;
use tonic_reflection::server::Builder;

/// Returns the routes, and the full names of the services that they describe.
pub fn routes(context: &Context) -> Result<(Router, Vec<String>), String> {
    let declared = context.services().iter().map(|service| service.descriptors);
    let mut all = FileDescriptorSet::default();
    for descriptors in declared.chain([tonic_health::pb::FILE_DESCRIPTOR_SET]) {
        all.merge(descriptors).map_err(unreadable)?;
    }
    let services = all.file.iter().flat_map(|file| {
        file.service.iter().map(|service| format!("{}.{}", file.package(), service.name()))
    });
    let builder = || Builder::configure().register_file_descriptor_set(all.clone());
    let (v1, v1alpha) = (builder().build_v1(), builder().build_v1alpha());
    let path = |version| format!("/grpc.reflection.{version}.ServerReflection/{{method}}");
    let routes = Router::new()
        .route_service(&path("v1"), v1.map_err(unreadable)?)
        .route_service(&path("v1alpha"), v1alpha.map_err(unreadable)?);
    Ok((routes, services.collect()))
}

fn unreadable(error: impl std::error::Error) -> String {
    format!("a service's gRPC descriptors cannot be read: {error}")
}
