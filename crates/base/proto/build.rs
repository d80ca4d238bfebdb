//! Generates the gRPC code, and a table of the API's methods. Uses protox to parse the `.proto` files, so `protoc` need
//! not be installed.

#![allow(clippy::disallowed_methods, reason = "a build script writes the generated files")]

use std::error::Error;
use std::fmt::Write as _;
use std::path::Path;
use std::{env, fs};

/// The folders that may contain the `.proto` files. The first is a copy in the published crate and a symbolic link in the
/// source tree. The second is the target of that link, for checkouts without symbolic links.
const ROOTS: [&str; 2] = ["proto", "../../../proto"];

fn main() -> Result<(), Box<dyn Error>> {
    let root = ROOTS.into_iter().find(|root| Path::new(root).join("highwater").is_dir());
    let root = root.ok_or("there is no folder with the .proto files")?;
    println!("cargo:rerun-if-changed={root}");
    let public = ["common", "produce", "read", "admin", "group", "queue", "routing", "operator", "mirror"]
        .map(|name| format!("highwater/v1/{name}.proto"));
    let descriptors = protox::compile(public, [root])?;
    let out = env::var("OUT_DIR")?;
    // Server reflection returns these descriptors. The internal API between nodes is not part of them.
    fs::write(Path::new(&out).join("highwater.bin"), prost::Message::encode_to_vec(&descriptors))?;
    let mut methods = String::new();
    for file in &descriptors.file {
        for service in &file.service {
            for method in &service.method {
                let path = format!("/{}.{}/{}", file.package(), service.name(), method.name());
                let message = |full_name: &str| full_name.replace(&format!(".{}.", file.package()), "v1::");
                let (name, request, answer) =
                    (constant(method.name()), message(method.input_type()), message(method.output_type()));
                writeln!(methods, "pub const {name}: Method<{request}, {answer}> = Method::new({path:?});")?;
            }
        }
    }
    fs::write(Path::new(&out).join("methods.rs"), methods)?;
    let internal = protox::compile(["highwater/internal/v1/control.proto"], [root])?;
    for descriptors in [descriptors, internal] {
        tonic_prost_build::configure()
            // Decode bytes fields as slices of the receive buffer, to avoid copying batches.
            .bytes(".")
            .compile_fds(descriptors)?;
    }
    Ok(())
}

/// Returns the name of the constant for a method: `DELETE_GROUP` for `DeleteGroup`.
fn constant(method: &str) -> String {
    let mut name = String::new();
    for letter in method.chars() {
        if letter.is_ascii_uppercase() && !name.is_empty() {
            name.push('_');
        }
        name.push(letter.to_ascii_uppercase());
    }
    name
}
