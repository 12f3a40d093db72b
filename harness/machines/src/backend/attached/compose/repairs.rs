//! Repairs the values that Compose writes into a resolved file, but rejects when it reads that file.

use serde_json::{Value as Json, json};

use super::entries;

/// The fields of a service that Compose treats as a number of bytes.
const SIZES: [&str; 5] = ["mem_limit", "mem_reservation", "mem_swappiness", "memswap_limit", "shm_size"];

pub(super) fn repair(service: &mut Json) {
    restore_zero_limits(service);
    restore_unlimited_sizes(service);
    restore_device_keys(service);
}

/// Compose leaves out a limit of 0.
fn restore_zero_limits(service: &mut Json) {
    let limits = service.get_mut("ulimits").and_then(Json::as_object_mut).into_iter().flatten();
    for limit in limits.filter_map(|(_, limit)| limit.as_object_mut()) {
        for bound in ["soft", "hard"] {
            limit.entry(bound).or_insert(json!(0));
        }
    }
}

/// Compose writes sizes as strings, but version 2 accepts -1 only as a number.
fn restore_unlimited_sizes(service: &mut Json) {
    for field in SIZES {
        if service[field] == "-1" {
            service[field] = json!(-1);
        }
    }
}

/// Compose capitalizes the keys of each device in `blkio_config`.
fn restore_device_keys(service: &mut Json) {
    let settings = service.get_mut("blkio_config").and_then(Json::as_object_mut).into_iter().flatten();
    let devices = settings.filter_map(|(_, setting)| setting.as_array_mut()).flatten();
    for device in devices {
        *device = entries(device).map(|(key, value)| (key.to_lowercase(), value.clone())).collect();
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_the_rejected_values_change() {
        let mut service = json!({
            "blkio_config": {"weight": 300, "device_read_bps": [{"Path": "/dev/Data", "Rate": "1024"}]},
            "environment": {"LIMIT": "-1"},
            "mem_limit": "1024",
            "memswap_limit": "-1",
            "ulimits": {"core": {}, "memlock": -1, "rtprio": {"hard": 5}},
        });
        repair(&mut service);
        let expected = json!({
            "blkio_config": {"weight": 300, "device_read_bps": [{"path": "/dev/Data", "rate": "1024"}]},
            "environment": {"LIMIT": "-1"},
            "mem_limit": "1024",
            "memswap_limit": -1,
            "ulimits": {"core": {"soft": 0, "hard": 0}, "memlock": -1, "rtprio": {"soft": 0, "hard": 5}},
        });
        assert_eq!(service, expected);
    }
}
