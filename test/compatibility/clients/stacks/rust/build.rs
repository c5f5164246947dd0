//! Generates the message types and clients from the repository's .proto files.
fn main() -> Result<(), Box<dyn std::error::Error>> {
    let protos = "../../../../../proto";
    println!("cargo::rerun-if-changed={protos}");
    let descriptors = protox::compile(["rpc.proto"], [protos])?;
    tonic_prost_build::configure()
        .build_server(false)
        .compile_fds(descriptors)?;
    // The summary prints tonic's version. Cargo does not expose it to the crate, so read it from the lockfile.
    let lock = std::fs::read_to_string("Cargo.lock")?;
    let after = lock
        .split("name = \"tonic\"\nversion = \"")
        .nth(1)
        .ok_or("no tonic in Cargo.lock")?;
    let version = after.split('"').next().unwrap_or("");
    println!("cargo::rustc-env=TONIC_VERSION={version}");
    Ok(())
}
