//! Stops a build for an unsupported system with one sentence, instead of many compiler errors.

fn main() {
    println!("cargo::rerun-if-changed=build.rs");
    if std::env::var_os("CARGO_CFG_UNIX").is_none() {
        println!(
            "cargo::error=storage on real files needs Linux or macOS, so use WSL, or run simulated \
             servers with `cargo xtask simulate`"
        );
    }
}
