//! Lock libraries behind a client program.
