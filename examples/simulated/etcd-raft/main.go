// Registers and a set on etcd's Raft library, with snapshots, membership changes and its own fsyncs.
//
// main.go drives the library, wal.go keeps its state on the disk, and state.go is the state machine.
package main

import (
	"fmt"
	"io/ioutil"
	"log"
	"math/rand"
	"strconv"
	"strings"
	"sync"
	"time"
	"unsafe"

	"../../../targets/helpers/simulated/go/simulation"
	"go.etcd.io/etcd/raft"
	"go.etcd.io/etcd/raft/raftpb"
)

const tick = 50 * time.Millisecond

// The library draws election timeouts from a private generator, which it seeds from the real clock.
//
//go:linkname electionRandom go.etcd.io/etcd/raft.globalRand
var electionRandom unsafe.Pointer

// lockedRand has the layout of that generator.
type lockedRand struct {
	sync.Mutex
	source *rand.Rand
}

// message has the library's encoding, and a label for the diagram.
type message struct {
	Type string `json:"type"`
	Wire []byte `json:"wire"`
}

// read waits until the node has applied the index that ReadIndex has confirmed.
type read struct {
	tag   string
	index uint64
}

type server struct {
	io               *simulation.IO
	id               uint64
	node             *raft.RawNode
	wal              *wal
	state            state
	members          raftpb.ConfState
	applied          uint64
	snapshotEntries  uint64
	sendsBeforeFsync bool
	unsynced         *raft.Ready                   // waits for its fsync
	waiting          map[string]simulation.Request // by the tag of the entry or read
	reads            []read
}

func must[T any](value T, err error) T {
	check(err)
	return value
}

func check(err error) {
	if err != nil {
		panic(err)
	}
}

// idOf numbers a node such as n3 or n3#1a2b3c4d. Raft needs a new id for a node that has lost its disk.
func idOf(name string) uint64 {
	number, suffix, _ := strings.Cut(name[1:], "#")
	return must(strconv.ParseUint("0"+suffix, 16, 64))<<8 | must(strconv.ParseUint(number, 10, 8))
}

func nameOf(id uint64) string {
	if id < 256 {
		return "n" + strconv.Itoa(int(id))
	}
	return fmt.Sprintf("n%d#%08x", id&255, id>>8)
}

func start(io *simulation.IO) simulation.Server[message] {
	s := &server{io: io, id: idOf(io.Me), wal: openWAL(io), waiting: map[string]simulation.Request{}}
	s.restore(must(s.wal.Snapshot()))
	config := raft.Config{
		ID: s.id, Storage: s.wal, Applied: s.applied, ElectionTick: 5, HeartbeatTick: 1,
		MaxSizePerMsg: 4096, MaxInflightMsgs: 32, CheckQuorum: true, DisableProposalForwarding: true,
		Logger: &raft.DefaultLogger{Logger: log.New(ioutil.Discard, "", 0)},
	}
	var mistake string
	io.Option("mistake", &mistake)
	io.Option("pre-vote", &config.PreVote)
	io.Option("snapshot-entries", &s.snapshotEntries)
	s.sendsBeforeFsync = mistake == "sends-before-fsync"
	(*lockedRand)(electionRandom).source = io.Random
	s.node = must(raft.NewRawNode(&config))
	// What the node has read may be only in the page cache.
	s.unsynced = &raft.Ready{}
	io.Fsync()
	io.SetTimer("tick", tick)
	return s
}

func (s *server) Timer(name string) {
	s.io.SetTimer(name, tick)
	s.node.Tick()
	// The library lets a removed leader keep its role.
	if s.Status().Leader && !s.isVoter() {
		s.node.TransferLeader(s.members.Voters[s.io.Random.Intn(len(s.members.Voters))])
	}
	s.advance()
}

func (s *server) Message(_ string, received message) {
	var m raftpb.Message
	check(m.Unmarshal(received.Wire))
	if m.To == s.id {
		_ = s.node.Step(m) // fails for a response from a removed node
		s.advance()
	}
}

func (s *server) Request(request simulation.Request) {
	if !s.Status().Leader || !s.isVoter() {
		s.io.Redirect(request.ID, "not the leader")
		return
	}
	// A counter would repeat after a crash.
	tag := strconv.FormatUint(s.io.Random.Uint64(), 36)
	var err error
	switch request.F {
	case "read", "elements", "members":
		s.node.ReadIndex([]byte(tag))
	case "add-member", "remove-member":
		var name string
		request.Value.Decode(&name)
		change := raftpb.ConfChange{Type: raftpb.ConfChangeAddNode, NodeID: idOf(name), Context: []byte(tag)}
		if request.F == "remove-member" {
			change.Type = raftpb.ConfChangeRemoveNode
		}
		err = s.node.ProposeConfChange(change)
	default:
		err = s.node.Propose(encodeCommand(tag, request))
	}
	if err != nil {
		s.io.Redirect(request.ID, err.Error())
		return
	}
	s.waiting[tag] = request
	s.advance()
}

func (s *server) Fsynced(_ uint64, ok bool) {
	s.io.Assert(ok, "fsync failed")
	ready := s.unsynced
	s.unsynced = nil
	s.finish(ready)
	s.advance()
}

func (s *server) Status() simulation.Status {
	status := s.node.BasicStatus()
	return simulation.Status{Leader: status.RaftState == raft.StateLeader, Term: status.Term, Applied: s.applied}
}

func (s *server) isVoter() bool {
	for _, id := range s.members.Voters {
		if id == s.id {
			return true
		}
	}
	return false
}

// advance handles the library's output, up to a batch that must be durable first.
func (s *server) advance() {
	for s.unsynced == nil && s.node.HasReady() {
		ready := s.node.Ready()
		s.wal.write(ready.Snapshot, ready.Entries, ready.HardState)
		if s.sendsBeforeFsync {
			s.send(&ready)
		}
		if ready.MustSync || !raft.IsEmptySnap(ready.Snapshot) {
			s.unsynced = &ready
			s.io.Fsync()
		} else {
			s.finish(&ready)
		}
	}
}

func (s *server) send(ready *raft.Ready) {
	for _, m := range ready.Messages {
		s.io.Send(nameOf(m.To), message{m.Type.String(), must(m.Marshal())})
		if m.Type == raftpb.MsgSnap {
			// The leader then probes the follower, and sends the snapshot again if it was lost.
			s.node.ReportSnapshot(m.To, raft.SnapshotFinish)
		}
	}
	ready.Messages = nil
}

// finish handles a batch whose writes are durable.
func (s *server) finish(ready *raft.Ready) {
	s.wal.load(ready.Snapshot, ready.Entries, ready.HardState)
	s.send(ready)
	if !raft.IsEmptySnap(ready.Snapshot) {
		s.io.Log("installed a snapshot up to entry %d", ready.Snapshot.Metadata.Index)
		s.restore(ready.Snapshot)
	}
	hasChangedMembers := false
	for _, entry := range ready.CommittedEntries {
		s.apply(entry)
		hasChangedMembers = hasChangedMembers || entry.Type == raftpb.EntryConfChange
	}
	for _, confirmed := range ready.ReadStates {
		s.reads = append(s.reads, read{string(confirmed.RequestCtx), confirmed.Index})
	}
	for ; len(s.reads) > 0 && s.reads[0].index <= s.applied; s.reads = s.reads[1:] {
		s.respond(s.reads[0].tag, true)
	}
	s.node.Advance(*ready)
	// A new member refuses a snapshot that does not list it.
	if hasChangedMembers || s.applied >= must(s.wal.Snapshot()).Metadata.Index+s.snapshotEntries {
		s.wal.compact(s.applied, &s.members, s.state.encode(), s.snapshotEntries/2)
	}
}

func (s *server) restore(snapshot raftpb.Snapshot) {
	s.state, s.members, s.applied = decodeState(snapshot.Data), snapshot.Metadata.ConfState, snapshot.Metadata.Index
}

func (s *server) apply(entry raftpb.Entry) {
	s.applied = entry.Index
	s.io.Agree("entry", entry.Index, entry.Term)
	if entry.Type == raftpb.EntryConfChange {
		var change raftpb.ConfChange
		check(change.Unmarshal(entry.Data))
		s.members = *s.node.ApplyConfChange(change)
		s.io.Log("applied %s of %s", change.Type, nameOf(change.NodeID))
		s.respond(string(change.Context), true)
	} else if len(entry.Data) > 0 {
		s.respond(s.state.apply(entry.Data))
	}
}

func (s *server) respond(tag string, hasMatched bool) {
	request, isWaiting := s.waiting[tag]
	delete(s.waiting, tag)
	switch {
	case !isWaiting:
	case !hasMatched:
		s.io.Mismatch(request.ID)
	case request.F == "read":
		s.io.OK(request.ID, s.state.Registers[string(request.Key)])
	case request.F == "elements":
		s.io.OK(request.ID, s.state.Elements)
	case strings.Contains(request.F, "member"):
		var names []string
		for _, id := range s.members.Voters {
			names = append(names, nameOf(id))
		}
		s.io.OK(request.ID, names)
	default:
		s.io.OK(request.ID)
	}
}

func main() {
	simulation.Serve(start)
}
