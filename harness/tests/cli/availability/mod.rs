//! Limits on outages and latency, and the roles that a service must work without.

mod latency;
mod optional_roles;
mod outages;
mod runs;
mod stored;
