//! Remembers the address ranges of earlier runs. A kept cluster is tied to its addresses, and the engine
//! would give each run another range.

use std::io::Write;
use std::net::Ipv4Addr;
use std::path::Path;

const MAX_RANGES: usize = 64;

/// Returns the ranges in `file` that no route of this machine overlaps. The engine checks that only for
/// the ranges that it chooses.
pub(super) fn free(file: &Path) -> Vec<String> {
    let Ok(routes) = std::fs::read_to_string("/proc/net/route") else { return Vec::new() };
    read(file).into_iter().filter(|range| is_free(range, &routes) == Some(true)).collect()
}

pub(super) fn remember(file: &Path, range: &str) {
    let known = read(file);
    if known.len() < MAX_RANGES && !known.iter().any(|other| other == range) {
        // Without the entry, the next run only sets up its cluster again.
        let file = std::fs::File::options().create(true).append(true).open(file);
        let _ = file.and_then(|mut file| file.write_all(format!("{range}\n").as_bytes()));
    }
}

fn read(file: &Path) -> Vec<String> {
    std::fs::read_to_string(file).unwrap_or_default().lines().take(MAX_RANGES).map(str::to_owned).collect()
}

fn is_free(range: &str, routes: &str) -> Option<bool> {
    let (address, bits) = range.split_once('/')?;
    let address = address.parse::<Ipv4Addr>().ok()?.to_bits();
    let mask = !u32::MAX.checked_shr(bits.parse().ok()?)?;
    for route in routes.lines().skip(1) {
        let column =
            |at: usize| u32::from_str_radix(route.split_whitespace().nth(at)?, 16).ok().map(u32::from_be);
        let (destination, route_mask) = (column(1)?, column(7)?);
        if route_mask != 0 && (address ^ destination) & mask & route_mask == 0 {
            return Some(false);
        }
    }
    Some(true)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn range_is_free_unless_a_specific_route_overlaps_it() {
        let [network, mask] = [[172, 18, 4, 0], [255, 255, 255, 0]].map(u32::from_ne_bytes);
        let routes = format!("Iface\neth0 0 1 3 0 0 0 0\ntun0 {network:08X} 0 1 0 0 0 {mask:08X}\n");
        let ranges = ["172.19.0.0/16", "172.18.0.0/16", "172.18.4.16/28", "172.19.0.0/99"];
        assert_eq!(ranges.map(|range| is_free(range, &routes)), [Some(true), Some(false), Some(false), None]);
    }
}
