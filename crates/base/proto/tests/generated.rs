//! Checks that `generated` has the gRPC code and the table of methods for the `.proto` files. They are committed, so
//! that neither the program nor a user of the client has to build a generator. `just proto` writes them.
#![allow(clippy::disallowed_methods, reason = "reads and writes the source tree")]

use std::error::Error;
use std::fmt::Write as _;
use std::path::Path;
use std::{env, fs};

#[test]
fn the_generated_code_is_current() -> Result<(), Box<dyn Error>> {
    let (here, fresh) = (Path::new(env!("CARGO_MANIFEST_DIR")), tempfile::tempdir()?);
    generate(&here.join("../../../proto"), fresh.path())?;
    for file in fs::read_dir(&fresh)? {
        let name = file?.file_name();
        let (stored, content) = (here.join("generated").join(&name), fs::read(fresh.path().join(&name))?);
        if env::var_os("HIGHWATER_UPDATE_SCRIPTS").is_some() {
            fs::write(&stored, &content)?;
        }
        assert!(fs::read(&stored)? == content, "{} is out of date; run `just proto`", stored.display());
    }
    Ok(())
}

fn generate(root: &Path, out: &Path) -> Result<(), Box<dyn Error>> {
    let public =
        ["common", "produce", "read", "admin", "group", "queue", "routing", "operator", "mirror", "transaction"]
            .map(|name| format!("highwater/v1/{name}.proto"));
    let descriptors = protox::compile(public, [root])?;
    // Server reflection returns these descriptors. The internal API between nodes is not part of them.
    fs::write(out.join("highwater.bin"), prost::Message::encode_to_vec(&descriptors))?;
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
    fs::write(out.join("methods.rs"), methods)?;
    let internal = protox::compile(["highwater/internal/v1/control.proto"], [root])?;
    for descriptors in [descriptors, internal] {
        tonic_prost_build::configure()
            // Decode bytes fields as slices of the receive buffer, to avoid copying batches.
            .bytes(".")
            .out_dir(out)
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
