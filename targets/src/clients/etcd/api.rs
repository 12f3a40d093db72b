//! The methods and messages of etcd's v3 API, with only the fields that the client uses.
//!
//! The field numbers are those of etcd's `rpc.proto`, `kv.proto`, `v3lock.proto` and `v3election.proto`.
//! A `oneof` is declared as optional fields, which have the same encoding.

use std::marker::PhantomData;

use super::encoding::{JsonMapping, messages};

/// How a method is called. It has no message types, so that the transports are compiled only once.
#[derive(Clone, Copy)]
pub(super) struct Rpc {
    pub(super) grpc_path: &'static str,
    pub(super) gateway_path: &'static str,
    /// Whether a member without a leader must reject the request at once. The outcome of a write is then
    /// known. Reads never ask for this, because it would hide the stale reads of an isolated member.
    pub(super) needs_leader: bool,
    /// Whether the request stream stays open. etcd's gRPC proxy ends a call when that stream ends.
    pub(super) bidirectional: bool,
}

/// A method with requests of type `Q` and responses of type `R`.
pub(super) struct Method<Q, R> {
    pub(super) rpc: Rpc,
    messages: PhantomData<fn(Q) -> R>,
}

impl<Q, R> Method<Q, R> {
    const fn new(grpc_path: &'static str, gateway_path: &'static str) -> Self {
        let rpc = Rpc { grpc_path, gateway_path, needs_leader: false, bidirectional: false };
        Method { rpc, messages: PhantomData }
    }

    const fn needs_leader(mut self) -> Self {
        self.rpc.needs_leader = true;
        self
    }

    const fn bidirectional(mut self) -> Self {
        self.rpc.bidirectional = true;
        self
    }
}

pub(super) const RANGE: Method<Range, RangeResponse> = Method::new("/etcdserverpb.KV/Range", "/v3/kv/range");
pub(super) const PUT: Method<Put, Done> = Method::new("/etcdserverpb.KV/Put", "/v3/kv/put").needs_leader();
pub(super) const DELETE: Method<DeleteRange, DeleteResponse> =
    Method::new("/etcdserverpb.KV/DeleteRange", "/v3/kv/deleterange");
pub(super) const WRITE_DELETE: Method<DeleteRange, DeleteResponse> = DELETE.needs_leader();
pub(super) const TXN: Method<Txn, TxnResponse> = Method::new("/etcdserverpb.KV/Txn", "/v3/kv/txn");
pub(super) const WRITE_TXN: Method<Txn, TxnResponse> = TXN.needs_leader();
pub(super) const COMPACT: Method<Compaction, ()> =
    Method::new("/etcdserverpb.KV/Compact", "/v3/kv/compaction").needs_leader();
pub(super) const WATCH: Method<Watch, WatchResponse> =
    Method::new("/etcdserverpb.Watch/Watch", "/v3/watch").needs_leader().bidirectional();
pub(super) const GRANT: Method<LeaseGrant, Lease> =
    Method::new("/etcdserverpb.Lease/LeaseGrant", "/v3/lease/grant").needs_leader();
pub(super) const REVOKE: Method<LeaseId, ()> =
    Method::new("/etcdserverpb.Lease/LeaseRevoke", "/v3/lease/revoke");
pub(super) const KEEP_ALIVE: Method<LeaseId, Lease> =
    Method::new("/etcdserverpb.Lease/LeaseKeepAlive", "/v3/lease/keepalive").bidirectional();
pub(super) const MEMBERS: Method<(), MemberList> =
    Method::new("/etcdserverpb.Cluster/MemberList", "/v3/cluster/member/list");
pub(super) const ADD_MEMBER: Method<MemberAdd, ()> =
    Method::new("/etcdserverpb.Cluster/MemberAdd", "/v3/cluster/member/add");
pub(super) const PROMOTE_MEMBER: Method<MemberId, ()> =
    Method::new("/etcdserverpb.Cluster/MemberPromote", "/v3/cluster/member/promote");
pub(super) const REMOVE_MEMBER: Method<MemberId, ()> =
    Method::new("/etcdserverpb.Cluster/MemberRemove", "/v3/cluster/member/remove");
pub(super) const STATUS: Method<(), Status> =
    Method::new("/etcdserverpb.Maintenance/Status", "/v3/maintenance/status");
pub(super) const ALARMS: Method<(), AlarmList> =
    Method::new("/etcdserverpb.Maintenance/Alarm", "/v3/maintenance/alarm").needs_leader();
pub(super) const DEFRAGMENT: Method<(), ()> =
    Method::new("/etcdserverpb.Maintenance/Defragment", "/v3/maintenance/defragment");
pub(super) const SNAPSHOT: Method<(), SnapshotChunk> =
    Method::new("/etcdserverpb.Maintenance/Snapshot", "/v3/maintenance/snapshot");
pub(super) const MOVE_LEADER: Method<MoveLeader, ()> =
    Method::new("/etcdserverpb.Maintenance/MoveLeader", "/v3/maintenance/transfer-leadership");
pub(super) const AUTHENTICATE: Method<Credentials, Token> =
    Method::new("/etcdserverpb.Auth/Authenticate", "/v3/auth/authenticate").needs_leader();
pub(super) const LOCK: Method<Candidate, Locked> = Method::new("/v3lockpb.Lock/Lock", "/v3/lock/lock");
pub(super) const UNLOCK: Method<Unlock, ()> = Method::new("/v3lockpb.Lock/Unlock", "/v3/lock/unlock");
pub(super) const CAMPAIGN: Method<Candidate, Elected> =
    Method::new("/v3electionpb.Election/Campaign", "/v3/election/campaign");
pub(super) const LEADER: Method<Candidate, Leader> =
    Method::new("/v3electionpb.Election/Leader", "/v3/election/leader");

messages! {
    Header {
        cluster_id: u64 = (uint64, tag = "1"),
        member_id: u64 = (uint64, tag = "2"),
        revision: i64 = (int64, tag = "3"),
    }
    /// Any response of which only the header is needed.
    Done {
        header: Header = (message, required, tag = "1"),
    }
    KeyValue {
        key: Vec<u8> = (bytes = "vec", tag = "1"),
        create_revision: i64 = (int64, tag = "2"),
        mod_revision: i64 = (int64, tag = "3"),
        version: i64 = (int64, tag = "4"),
        value: Vec<u8> = (bytes = "vec", tag = "5"),
        lease: i64 = (int64, tag = "6"),
    }
    Range {
        key: Vec<u8> = (bytes = "vec", tag = "1"),
        range_end: Vec<u8> = (bytes = "vec", tag = "2"),
        limit: i64 = (int64, tag = "3"),
        revision: i64 = (int64, tag = "4"),
        serializable: bool = (bool, tag = "7"),
        count_only: bool = (bool, tag = "9"),
    }
    RangeResponse {
        header: Header = (message, required, tag = "1"),
        kvs: Vec<KeyValue> = (message, repeated, tag = "2"),
        more: bool = (bool, tag = "3"),
        count: i64 = (int64, tag = "4"),
    }
    Put {
        key: Vec<u8> = (bytes = "vec", tag = "1"),
        value: Vec<u8> = (bytes = "vec", tag = "2"),
        lease: i64 = (int64, tag = "3"),
    }
    DeleteRange {
        key: Vec<u8> = (bytes = "vec", tag = "1"),
        range_end: Vec<u8> = (bytes = "vec", tag = "2"),
    }
    DeleteResponse {
        header: Header = (message, required, tag = "1"),
        deleted: i64 = (int64, tag = "2"),
    }
    /// A test for equality.
    Compare {
        target: i32 = (int32, tag = "2"),
        key: Vec<u8> = (bytes = "vec", tag = "3"),
        mod_revision: Option<i64> = (int64, optional, tag = "6"),
        value: Option<Vec<u8>> = (bytes = "vec", optional, tag = "7"),
    }
    RequestOp {
        request_range: Option<Range> = (message, optional, tag = "1"),
        request_put: Option<Put> = (message, optional, tag = "2"),
        request_delete_range: Option<DeleteRange> = (message, optional, tag = "3"),
    }
    ResponseOp {
        response_range: Option<RangeResponse> = (message, optional, tag = "1"),
    }
    Txn {
        compare: Vec<Compare> = (message, repeated, tag = "1"),
        success: Vec<RequestOp> = (message, repeated, tag = "2"),
        failure: Vec<RequestOp> = (message, repeated, tag = "3"),
    }
    TxnResponse {
        header: Header = (message, required, tag = "1"),
        succeeded: bool = (bool, tag = "2"),
        responses: Vec<ResponseOp> = (message, repeated, tag = "3"),
    }
    Compaction {
        revision: i64 = (int64, tag = "1"),
    }
    Watch {
        create_request: Option<WatchCreate> = (message, optional, tag = "1"),
    }
    WatchCreate {
        key: Vec<u8> = (bytes = "vec", tag = "1"),
        range_end: Vec<u8> = (bytes = "vec", tag = "2"),
        start_revision: i64 = (int64, tag = "3"),
    }
    WatchResponse {
        canceled: bool = (bool, tag = "4"),
        compact_revision: i64 = (int64, tag = "5"),
        cancel_reason: String = (string, tag = "6"),
        events: Vec<Event> = (message, repeated, tag = "11"),
    }
    Event {
        kv: KeyValue = (message, required, tag = "2"),
    }
    LeaseGrant {
        ttl as "TTL": i64 = (int64, tag = "1"),
    }
    LeaseId {
        id as "ID": i64 = (int64, tag = "1"),
    }
    Lease {
        id as "ID": i64 = (int64, tag = "2"),
        ttl as "TTL": i64 = (int64, tag = "3"),
    }
    Member {
        id as "ID": u64 = (uint64, tag = "1"),
        name: String = (string, tag = "2"),
        peer_urls as "peerURLs": Vec<String> = (string, repeated, tag = "3"),
        client_urls as "clientURLs": Vec<String> = (string, repeated, tag = "4"),
        learner as "isLearner": bool = (bool, tag = "5"),
    }
    MemberList {
        header: Header = (message, required, tag = "1"),
        members: Vec<Member> = (message, repeated, tag = "2"),
    }
    MemberAdd {
        peer_urls as "peerURLs": Vec<String> = (string, repeated, tag = "1"),
        learner as "isLearner": bool = (bool, tag = "2"),
    }
    MemberId {
        id as "ID": u64 = (uint64, tag = "1"),
    }
    Status {
        header: Header = (message, required, tag = "1"),
        version: String = (string, tag = "2"),
        db_size as "dbSize": i64 = (int64, tag = "3"),
        leader: u64 = (uint64, tag = "4"),
        term as "raftTerm": u64 = (uint64, tag = "6"),
        applied as "raftAppliedIndex": u64 = (uint64, tag = "7"),
        errors: Vec<String> = (string, repeated, tag = "8"),
        db_size_in_use as "dbSizeInUse": i64 = (int64, tag = "9"),
        learner as "isLearner": bool = (bool, tag = "10"),
        quota as "dbSizeQuota": i64 = (int64, tag = "12"),
    }
    Alarm {
        alarm: i32 = (int32, tag = "2"),
    }
    AlarmList {
        alarms: Vec<Alarm> = (message, repeated, tag = "2"),
    }
    MoveLeader {
        target as "targetID": u64 = (uint64, tag = "1"),
    }
    SnapshotChunk {
        remaining_bytes: u64 = (uint64, tag = "2"),
        blob: Vec<u8> = (bytes = "vec", tag = "3"),
    }
    Credentials {
        name: String = (string, tag = "1"),
        password: String = (string, tag = "2"),
    }
    Token {
        token: String = (string, tag = "2"),
    }
    /// A request to the lock or the election service. Only a campaign has a value.
    Candidate {
        name: Vec<u8> = (bytes = "vec", tag = "1"),
        lease: i64 = (int64, tag = "2"),
        value: Vec<u8> = (bytes = "vec", tag = "3"),
    }
    Locked {
        key: Vec<u8> = (bytes = "vec", tag = "2"),
    }
    Unlock {
        key: Vec<u8> = (bytes = "vec", tag = "1"),
    }
    Elected {
        leader: LeaderKey = (message, required, tag = "2"),
    }
    LeaderKey {
        rev: i64 = (int64, tag = "3"),
    }
    Leader {
        kv: KeyValue = (message, required, tag = "2"),
    }
}

impl Range {
    pub(super) fn of(key: Vec<u8>) -> Self {
        Range { key, ..Range::default() }
    }

    /// Selects all keys that start with `prefix`, which must be UTF-8 and therefore has no byte 0xff.
    pub(super) fn with_prefix(prefix: Vec<u8>) -> Self {
        let mut range_end = prefix.clone();
        if let Some(last) = range_end.last_mut() {
            *last += 1;
        }
        Range { range_end, ..Range::of(prefix) }
    }
}

impl Compare {
    const TARGET_MOD: i32 = 2;
    const TARGET_VALUE: i32 = 3;

    /// Holds if `key` was last modified at `revision`, which is 0 for a missing key.
    pub(super) fn modified_at(key: Vec<u8>, revision: i64) -> Self {
        Compare { target: Self::TARGET_MOD, key, mod_revision: Some(revision), value: None }
    }

    pub(super) fn has_value(key: Vec<u8>, value: Vec<u8>) -> Self {
        Compare { target: Self::TARGET_VALUE, key, mod_revision: None, value: Some(value) }
    }
}

impl Txn {
    /// Performs `puts` if every comparison holds.
    pub(super) fn put_if(compare: Vec<Compare>, puts: Vec<Put>) -> Self {
        let step = |put| RequestOp { request_put: Some(put), ..RequestOp::default() };
        Txn { compare, success: puts.into_iter().map(step).collect(), failure: Vec::new() }
    }
}

impl Status {
    pub(super) fn is_leader(&self) -> bool {
        self.leader != 0 && self.leader == self.header.member_id
    }
}
