//! The messages of `api/underpin/v1/underpin.proto`, and its descriptors.

use prost_reflect::{DescriptorPool, MethodDescriptor, ServiceDescriptor};
use std::sync::LazyLock;

include!(concat!(env!("OUT_DIR"), "/underpin.v1.rs"));

/// The full name of the gRPC service.
pub const SERVICE_NAME: &str = "underpin.v1.Underpin";

/// The encoded `FileDescriptorSet`, with comments.
pub const DESCRIPTORS: &[u8] = include_bytes!(concat!(env!("OUT_DIR"), "/descriptors.bin"));

/// The service's descriptor.
pub static SERVICE: LazyLock<ServiceDescriptor> = LazyLock::new(|| {
    let pool = DescriptorPool::decode(DESCRIPTORS).expect("the build script compiled them");
    pool.get_service_by_name(SERVICE_NAME).expect("the file declares the service")
});

/// The service's methods, in the order of the file.
pub static METHODS: LazyLock<Vec<Method>> =
    LazyLock::new(|| SERVICE.methods().map(Method::new).collect());

/// A method of the service.
pub struct Method {
    pub descriptor: MethodDescriptor,
    /// It has the option `NO_SIDE_EFFECTS`.
    pub read_only: bool,
}

impl Method {
    pub fn find(name: &str) -> Option<&'static Method> {
        METHODS.iter().find(|method| method.name() == name)
    }

    pub fn name(&self) -> &str {
        self.descriptor.name()
    }

    /// Its position in [`METHODS`].
    pub fn index(&self) -> usize {
        self.descriptor.index()
    }

    pub fn is_streaming(&self) -> bool {
        self.descriptor.is_server_streaming()
    }

    fn new(descriptor: MethodDescriptor) -> Method {
        let options = descriptor.method_descriptor_proto().options.as_ref();
        let level = options.map(|options| options.idempotency_level().as_str_name());
        Method { read_only: level == Some("NO_SIDE_EFFECTS"), descriptor }
    }
}

/// The comment above the element at `path` in the file, line by line.
pub fn comment(path: &[i32]) -> Vec<String> {
    let file = SERVICE.parent_file();
    let mut places =
        file.file_descriptor_proto().source_code_info.iter().flat_map(|it| &it.location);
    let text = places.find(|place| place.path == path).map_or("", |place| place.leading_comments());
    text.lines().map(|line| line.trim().to_owned()).collect()
}
