#!/usr/bin/env bash
# Measures what watching calls costs: the operations per second without and with a point, in turns.
# The clients' calls pass through the proxy, and those of a role through the switch.
# Usage: calls.sh BINARY
set -euo pipefail

binary=${1:?give the path of a release build of stormglass}
seconds=5
dir=$(mktemp -d)
trap 'rm -rf "$dir"' EXIT

# run POINT ARGUMENT...: a run without faults, or with a step that waits in vain for POINT.
run() {
    local point=$1 faults=(--faults none)
    shift
    rm -rf "$dir/runs"
    # An optional step does not extend the load.
    if [ -n "$point" ]; then
        printf '{"format": 1, "steps": [{"id": 0, "at_ms": 0, "for_ms": 1, "within_ms": %d, "optional": true,
            "after": {"call": "%s"}, "fault": {"class": "pause", "aim": "recovering"}}]}' \
            $((seconds * 1000 - 200)) "$point" >"$dir/schedule.json"
        faults=(--schedule "$dir/schedule.json")
    fi
    "$binary" run "$@" "${faults[@]}" --quiet --out "$dir/runs" >/dev/null || [ $? -eq 2 ]
}

of_clients() {
    run "$1" "$2" --nodes 1 --workload register --concurrency 10 --rate "$3" --time-limit ${seconds}s
    echo $(($(grep -c '"type":"ok"' "$dir/runs/latest/history.jsonl") / seconds))
}

# of_role POINT SERVER COMMAND: the command prints its operations per second.
of_role() {
    cat >"$dir/service.toml" <<END
workloads = ["register"]
client.role = "db"
role.db.target = "$2"
role.bench = { command = "sh", args = ["-c", '''$3; exec sleep 600'''] }
END
    run "$1" "$dir/service.toml" --concurrency 1 --rate 5 --time-limit $((2 * seconds))s
    grep -oE '^[0-9]+' "$dir/runs/latest/nodes/bench-1/server.log" | tail -n 1
}

# compare LABEL CALLER FUNCTION ARGUMENT...
compare() {
    local plain watched
    plain=$("$3" "" "${@:4}")
    watched=$("$3" "before:call($2->: NEVER)" "${@:4}")
    printf '%-36s %7d/s unwatched %7d/s watched %4d %%\n' "$1" "$plain" "$watched" $((100 * watched / plain))
}

for server in redis postgres; do
    for rate in 100 1000 0; do
        compare "$server, clients, --rate $rate" clients of_clients $server $rate
    done
done
compare "redis, redis-benchmark in a role" bench of_role redis \
    'redis-benchmark -h db -t get -n 40000 -c 10 --csv | tail -n 1 | cut -d \" -f 4'
compare "postgres, pgbench in a role" bench of_role postgres \
    "echo 'SELECT 1 WHERE 2 > 1' | pgbench -h db -U postgres -n -f - -c 10 -T $seconds postgres | sed -n 's/^tps = //p'"
