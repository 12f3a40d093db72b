//! Former names in the agent, sandbox, network, disk and clock modules.
