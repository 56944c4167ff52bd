//! Compiles the API's `.proto` file. `protox` is a Rust library, so the build needs no `protoc`.

use std::error::Error;
use std::path::PathBuf;

fn main() -> Result<(), Box<dyn Error>> {
    println!("cargo::rerun-if-changed=../../api/underpin/v1/underpin.proto");
    let mut compiler = protox::Compiler::new(["../../api"])?;
    compiler.include_source_info(true).open_file("underpin/v1/underpin.proto")?;
    let out = PathBuf::from(std::env::var("OUT_DIR")?);
    std::fs::write(out.join("descriptors.bin"), compiler.encode_file_descriptor_set())?;
    prost_build::Config::new().bytes(["."]).compile_fds(compiler.file_descriptor_set())?;
    Ok(())
}
