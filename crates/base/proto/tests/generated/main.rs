//! Checks that the code which follows from the `.proto` files is current: the gRPC code, the tables of calls, and the
//! administrative calls of Python and Node.js. It is committed, so that neither the program nor a user of a client has to
//! build a generator. `just proto` writes it.
#![allow(clippy::disallowed_methods, reason = "reads and writes the source tree")]

mod calls;
mod node;
mod python;
mod rust;

use std::error::Error;
use std::path::Path;
use std::{env, fs};

type Result<T = ()> = std::result::Result<T, Box<dyn Error>>;

const PUBLIC_FILES: [&str; 11] = [
    "common",
    "produce",
    "read",
    "admin",
    "group",
    "queue",
    "routing",
    "operator",
    "mirror",
    "transaction",
    "schedule",
];

#[test]
fn the_generated_code_is_current() -> Result {
    let here = Path::new(env!("CARGO_MANIFEST_DIR"));
    let root = here.join("../../..");
    let protos = root.join("proto");
    let public = protox::compile(PUBLIC_FILES.map(|name| format!("highwater/v1/{name}.proto")), [&protos])?;
    let internal = protox::compile(["highwater/internal/v1/control.proto"], [&protos])?;
    let calls = calls::all(&public);

    check(&root.join("clients/python/src/highwater/v1/_calls.py"), python::classes(&calls)?.as_bytes())?;
    check(&root.join("clients/node/src/generated/calls.ts"), node::table(&calls)?.as_bytes())?;
    let generated = here.join("generated");
    check(&generated.join("methods.rs"), rust::constants(&calls)?.as_bytes())?;
    check(&generated.join("tables.rs"), rust::tables(&calls)?.as_bytes())?;
    // Server reflection returns these descriptors. The internal API between nodes is not part of them.
    check(&generated.join("highwater.bin"), &prost::Message::encode_to_vec(&public))?;

    let fresh = tempfile::tempdir()?;
    for descriptors in [public, internal] {
        tonic_prost_build::configure()
            // Decode bytes fields as slices of the receive buffer, to avoid copying batches.
            .bytes(".")
            .out_dir(&fresh)
            .compile_fds(descriptors)?;
    }
    for file in fs::read_dir(&fresh)? {
        let file = file?;
        check(&generated.join(file.file_name()), &fs::read(file.path())?)?;
    }
    Ok(())
}

fn check(stored: &Path, content: &[u8]) -> Result {
    if env::var_os("HIGHWATER_UPDATE_SCRIPTS").is_some() {
        fs::write(stored, content)?;
    }
    assert!(fs::read(stored)? == content, "{} is out of date; run `just proto`", stored.display());
    Ok(())
}
