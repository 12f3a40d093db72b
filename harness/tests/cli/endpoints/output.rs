//! Outages, server errors and versions in the output.
