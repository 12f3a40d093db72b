//! Rate limits and warnings on a shared server.
