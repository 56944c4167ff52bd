//! The messages of `api/underpin/v1/underpin.proto`, and its descriptors.
//!
//! Both are generated and kept in the repository, because a build script would compile the Protobuf
//! compiler a second time. After a change of the `.proto` file, `cargo xtask fix` generates them again.

use prost_reflect::{DescriptorPool, MethodDescriptor, ServiceDescriptor};
use std::sync::LazyLock;

include!("../generated/underpin.v1.rs");

/// The full name of the gRPC service.
pub const SERVICE_NAME: &str = "underpin.v1.Underpin";

/// The encoded `FileDescriptorSet`, with comments.
pub const DESCRIPTORS: &[u8] = include_bytes!("../generated/descriptors.bin");

/// The service's descriptor.
pub static SERVICE: LazyLock<ServiceDescriptor> = LazyLock::new(|| {
    let pool = DescriptorPool::decode(DESCRIPTORS).expect("a test compiled them");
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

#[test]
fn the_generated_files_match_the_proto_file() {
    let folder = std::path::Path::new(env!("CARGO_MANIFEST_DIR"));
    let mut compiler = protox::Compiler::new([folder.join("../../../api")]).unwrap();
    compiler.include_source_info(true).open_file("underpin/v1/underpin.proto").unwrap();
    let module = prost_build::Module::from_protobuf_package_name("underpin.v1");
    let files = compiler.file_descriptor_set().file.into_iter().map(|file| (module.clone(), file));
    let code = prost_build::Config::new().bytes(["."]).generate(files.collect()).unwrap();
    let descriptors = compiler.encode_file_descriptor_set();
    for (name, bytes) in
        [("underpin.v1.rs", code[&module].as_bytes()), ("descriptors.bin", &descriptors)]
    {
        let path = folder.join("generated").join(name);
        if std::env::var_os("UPDATE").is_some() {
            std::fs::write(&path, bytes).unwrap();
        }
        assert!(
            std::fs::read(&path).unwrap() == bytes,
            "{name} is out of date; run `cargo xtask fix`"
        );
    }
}
