//! Limits on outages, latency and failures, and the roles that a service must work without.

mod explanations;
mod failures;
mod latency;
mod optional_roles;
mod outages;
mod runs;
mod stored;
