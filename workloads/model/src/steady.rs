//! The process numbers of the steady client, which asks at a fixed pace beside the load to measure a limit.
//!
//! Each of its connections belongs to one of the load's clients, and has that client's node and route. So its
//! numbers have the same remainder as those of that client, and differ from them only by their size.

/// No process of the load gets this far.
const FIRST_PROCESS: u32 = 1_000_000_000;
/// The most connections that belong to one client.
const CONNECTIONS: u32 = 32;

/// Returns whether the steady client has sent the requests of this process.
pub fn is_steady(process: u32) -> bool {
    process >= FIRST_PROCESS
}

/// Returns by how much the process of a connection grows, in a load with so many `clients`.
pub fn stride(clients: u32) -> u32 {
    clients.saturating_mul(CONNECTIONS)
}

/// Returns the first process of the connection with this `ordinal` among those that belong to `client`.
pub fn first_process(client: u32, ordinal: u32, clients: u32) -> u32 {
    FIRST_PROCESS.next_multiple_of(stride(clients)) + ordinal * clients + client
}

/// Returns a number that only the successive processes of one client, or of one steady connection, have in common.
pub fn seat(process: u32, clients: u32) -> Option<u32> {
    match is_steady(process) {
        true => Some(clients.saturating_add(process.checked_rem(stride(clients))?)),
        false => process.checked_rem(clients),
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use super::*;

    #[test]
    fn a_connection_has_the_route_of_its_client_and_a_seat_of_its_own() {
        let clients = 3;
        let mut seats = BTreeSet::from_iter((0..clients).map(|process| seat(process, clients)));
        for (client, ordinal) in (0..clients).flat_map(|client| (0..CONNECTIONS).map(move |it| (client, it)))
        {
            let first = first_process(client, ordinal, clients);
            let later = first + 7 * stride(clients);
            assert!(is_steady(first));
            assert_eq!(later % clients, client);
            assert_eq!(seat(later, clients), seat(first, clients));
            assert!(seats.insert(seat(first, clients)));
        }
    }
}
