package main

import (
	"math"
	"sort"
	"strconv"

	"../../../targets/helpers/simulated/go/simulation"
	"go.etcd.io/etcd/raft"
	"go.etcd.io/etcd/raft/raftpb"
)

// wal is a write-ahead log of numbered records, beside the library's copy in memory. A record with a snapshot
// replaces all earlier ones. A power failure keeps a prefix of the writes, so it never leaves a gap.
type wal struct {
	*raft.MemoryStorage
	io          *simulation.IO
	first, next int
}

func openWAL(io *simulation.IO) *wal {
	w := &wal{MemoryStorage: raft.NewMemoryStorage(), io: io}
	var numbers []int
	for name := range io.Disk {
		numbers = append(numbers, must(strconv.Atoi(name)))
	}
	sort.Ints(numbers)
	for _, number := range numbers {
		var wire []byte
		var record raftpb.Message
		io.Disk[strconv.Itoa(number)].Decode(&wire)
		check(record.Unmarshal(wire))
		w.load(record.Snapshot, record.Entries, raftpb.HardState{Term: record.Term, Vote: record.To, Commit: record.Commit})
		w.first, w.next = numbers[0], number+1
	}
	if len(numbers) == 0 && len(io.Members) > 0 {
		// The library recommends a first snapshot with the members, in place of Bootstrap.
		founding := raftpb.Snapshot{Metadata: raftpb.SnapshotMetadata{Index: 1, Term: 1}}
		for _, name := range io.Members {
			founding.Metadata.ConfState.Voters = append(founding.Metadata.ConfState.Voters, idOf(name))
		}
		w.write(founding, nil, raftpb.HardState{Term: 1, Commit: 1})
		w.load(founding, nil, raftpb.HardState{Term: 1, Commit: 1})
	}
	return w
}

// write appends a record to the disk, without an fsync. A Message has fields for all its parts.
func (w *wal) write(snapshot raftpb.Snapshot, entries []raftpb.Entry, hard raftpb.HardState) {
	if raft.IsEmptySnap(snapshot) && len(entries) == 0 && raft.IsEmptyHardState(hard) {
		return
	}
	if raft.IsEmptyHardState(hard) {
		hard, _, _ = w.InitialState()
	}
	record := raftpb.Message{Snapshot: snapshot, Entries: entries, Term: hard.Term, To: hard.Vote, Commit: hard.Commit}
	w.io.Put(strconv.Itoa(w.next), must(record.Marshal()))
	for ; !raft.IsEmptySnap(snapshot) && w.first < w.next; w.first++ {
		w.io.Delete(strconv.Itoa(w.first))
	}
	w.next++
}

// load adds a record to the copy in memory.
func (w *wal) load(snapshot raftpb.Snapshot, entries []raftpb.Entry, hard raftpb.HardState) {
	if !raft.IsEmptySnap(snapshot) {
		check(w.ApplySnapshot(snapshot))
	}
	check(w.Append(entries))
	if !raft.IsEmptyHardState(hard) {
		check(w.SetHardState(hard))
	}
}

// compact takes a snapshot. Some entries before it stay in memory, for followers that lag a little.
func (w *wal) compact(applied uint64, members *raftpb.ConfState, data []byte, kept uint64) {
	var later []raftpb.Entry
	if last := must(w.LastIndex()); last > applied {
		later = must(w.Entries(applied+1, last+1, math.MaxUint64))
	}
	w.write(must(w.CreateSnapshot(applied, members, data)), later, raftpb.HardState{})
	if applied >= must(w.FirstIndex())+kept {
		check(w.Compact(applied - kept))
	}
}
