//! Has the linker make an optimized binary smaller, where it can: it packs relocations and folds identical functions.
#![allow(clippy::disallowed_methods, reason = "a build script writes into the build directory")]

use std::env;
use std::path::PathBuf;
use std::process::Command;

const OPTIONS: [&str; 2] = ["-Wl,-z,pack-relative-relocs", "-Wl,--icf=all"];

fn main() {
    println!("cargo::rerun-if-changed=build.rs");
    let is_native = cfg!(target_os = "linux") && env::var("HOST") == env::var("TARGET");
    if is_native && env::var("PROFILE").is_ok_and(|profile| profile == "release") {
        for option in OPTIONS.into_iter().filter(|option| is_supported(option) == Some(true)) {
            println!("cargo::rustc-link-arg-bins={option}");
        }
    }
}

/// Links and runs an empty program, because a glibc before 2.36 rejects packed relocations only when it starts.
fn is_supported(option: &str) -> Option<bool> {
    let program = PathBuf::from(env::var_os("OUT_DIR")?).join("probe");
    let source = program.with_extension("rs");
    std::fs::write(&source, "fn main() {}").ok()?;
    let mut rustc = Command::new(env::var_os("RUSTC")?);
    rustc.args(env::var("CARGO_ENCODED_RUSTFLAGS").ok()?.split_terminator('\x1f'));
    rustc.args(env::var("RUSTC_LINKER").map(|linker| format!("-Clinker={linker}")));
    rustc.arg(format!("-Clink-arg={option}")).arg(source).arg("-o").arg(&program);
    Some(rustc.output().ok()?.status.success() && Command::new(program).output().ok()?.status.success())
}
