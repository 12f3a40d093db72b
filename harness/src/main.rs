//! The `stormglass` binary.

#[cfg(target_env = "gnu")]
mod name_service;

#[global_allocator]
static ALLOCATOR: harness::memory::Allocator = harness::memory::Allocator;

fn main() -> std::process::ExitCode {
    #[cfg(target_env = "gnu")]
    name_service::configure();
    harness::commands::main()
}
