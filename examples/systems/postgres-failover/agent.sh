#!/usr/bin/env bash
# Both standbys leave an unreachable primary (a term whose leader is "none"), then the one with more WAL takes over.
set -uo pipefail

# Prints a node's term, leader and name, whether it is a standby, and its WAL position once replay has ended.
state() {
    timeout 1 psql -h "$1" -AtF ' ' 2>/dev/null -c "SELECT coalesce(current_setting('failover.term', true), '0 n1'),
        '$1', pg_is_in_recovery(), (SELECT pg_last_wal_replay_lsn() - '0/0' FROM pg_stat_activity
        WHERE wait_event = 'RecoveryRetrieveRetryInterval')"
}

enter_term() {
    local source="host=$2" conf=data/db/postgresql.auto.conf
    [[ $2 == none || $2 == "$HOSTNAME" ]] && source=
    printf "failover.term = '%s'\nprimary_conninfo = '%s'\n" "$1 $2" "$source" | tee "$conf.new"
    sync "$conf.new" && mv "$conf.new" "$conf" && sync data/db && pg_ctl -s reload
}

# A power failure must not leave the file empty.
copy_from() {
    echo "$1" >data/clone.new && sync data/clone.new && mv data/clone.new data/clone && sync data
}

while sleep 0.5; do
    states=$(for node in n1 n2 n3; do state "$node" & done | sort -rn)
    read -r term leader _ standby _ < <(grep " $HOSTNAME [tf] " <<<"$states") || continue
    read -r new_term new_leader _ <<<"$states"
    standbys=$(grep "^$term .* t " <<<"$states" | sort -k5,5nr -k3,3)
    if [[ $standby == f ]]; then
        [[ $new_term -gt $term && $new_leader != none ]] && copy_from "$new_leader" && pg_ctl stop -W -m immediate
    elif ((new_term > term)); then
        enter_term "$new_term" "$new_leader"
    elif [[ $leader == "$HOSTNAME" ]]; then
        pg_ctl promote
    elif [[ $leader == none ]]; then
        [[ $(grep -c '[0-9]$' <<<"$standbys") == 2 && $standbys == "$term none $HOSTNAME "* ]] && enter_term $((term + 1)) "$HOSTNAME"
    elif [[ $(wc -l <<<"$standbys") == 2 && $states != *" $leader "[tf]" "* ]]; then
        enter_term $((term + 1)) none
    fi
done
