//! Stops a build for any system but Linux, which would otherwise end in hundreds of errors.
//! Links the lookups of hosts and users to `src/name_service.rs`.

fn main() {
    println!("cargo::rerun-if-changed=build.rs");
    if std::env::var("CARGO_CFG_TARGET_OS").is_ok_and(|system| system != "linux") {
        println!(
            "cargo::error=Stormglass runs only on Linux; on macOS and Windows, use its container image, as \
             docs/start/installation.md describes."
        );
    }
    if std::env::var("CARGO_CFG_TARGET_ENV").is_ok_and(|library| library == "gnu") {
        println!("cargo::rustc-link-arg-bins=-Wl,--wrap=getaddrinfo,--wrap=getpwuid_r");
    }
}
