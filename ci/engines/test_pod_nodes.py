"""Tests pods that run on different nodes."""

from etcd_pods import MEMBERS, Etcd
from nodes import FIRST, SECOND, drain, move, node_of
from observer import ISOLATION, Observer
from test_pod_faults import Lasting, check_ending


def test_drained_pods_keep_their_data_and_reach_services(etcd: Etcd) -> None:
    etcd.etcdctl("etcd-0", "put", "key", "value")
    drain(FIRST, "app=etcd")
    etcd.wait_until_ready()
    assert {node_of(etcd.namespace, member) for member in MEMBERS} == {SECOND}
    answer = etcd.etcdctl("etcd-0", "--endpoints=etcd-client:2379", "--command-timeout=30s", "get", "key")
    assert answer.split() == ["key", "value"]


def test_a_partition_cuts_and_heals_a_link_between_nodes(etcd: Etcd) -> None:
    move(etcd.namespace, "etcd-0", SECOND)
    etcd.wait_until_ready()
    assert [node_of(etcd.namespace, member) for member in MEMBERS] == [SECOND, FIRST, FIRST]
    assert not Observer(etcd).is_isolated()
    check_ending(etcd, Lasting(ISOLATION, Observer.is_isolated), None)
