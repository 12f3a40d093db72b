//! Stops a build for any system but Linux, which would otherwise end in hundreds of errors.
//! Also chooses how the program is linked, and routes its lookups of hosts and users to `src/name_service.rs`.

fn main() {
    println!("cargo::rerun-if-changed=build.rs");
    if std::env::var("CARGO_CFG_TARGET_OS").is_ok_and(|system| system != "linux") {
        println!(
            "cargo::error=Stormglass runs only on Linux; on macOS and Windows, use its container image, as \
             docs/start/installation.md describes."
        );
    }
    // A run starts the program many times. Unoptimised, it would apply half a million relocations at each start.
    let is_development = std::env::var("PROFILE").is_ok_and(|profile| profile == "debug");
    let is_static = std::env::var("CARGO_CFG_TARGET_FEATURE").is_ok_and(|all| all.contains("crt-static"));
    let uses_glibc = std::env::var("CARGO_CFG_TARGET_ENV").is_ok_and(|name| name == "gnu");
    if is_development && uses_glibc && !is_static {
        println!("cargo::rustc-link-arg-bins=-no-pie");
    }
    if uses_glibc {
        println!("cargo::rustc-link-arg-bins=-Wl,--wrap=getaddrinfo,--wrap=getpwuid_r");
    }
}
