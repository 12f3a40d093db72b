//! Failovers, maintenance and rolling restarts.
