// Package simulation lets Stormglass step a server through virtual time: implement Server, and
// call Serve first in main.
//
// A seed repeats only if the server uses IO for time and random numbers, starts no goroutines,
// and sorts the keys of a map before it ranges over them. A panic is the node's crash, and
// fmt.Println writes to the node's log. See docs/own/simulation.md of Stormglass.
//
// To use a debugger, start the program with the arguments `--replay RUN/events.jsonl NODE`.
package simulation

import (
	"bufio"
	"encoding/json"
	"errors"
	"fmt"
	"math/rand"
	"os"
	"runtime"
	"runtime/debug"
	"strconv"
	"strings"
	"syscall"
	"time"
	"unsafe"
)

// Server is one node, whose messages have the type M. It is created anew at each start, so only
// the disk survives a crash. It may also have these methods:
//
//	Connected(peer string)      // the peer runs, and both directions are open
//	Disconnected(peer string)   // the peer has stopped or is cut off
//	Fsynced(id uint64, ok bool) // after a failure, nothing becomes durable, so crash
//	Status() Status             // lets faults select the leader
//	State() map[string]any      // for the message diagram
type Server[M any] interface {
	Message(from string, message M)
	// Request handles a client's operation. The response, such as IO.OK, can follow in a later call.
	Request(request Request)
	Timer(name string)
}

// JSON is any value, as text. It can be compared and can be the key of a map. Its zero is null.
type JSON string

// MarshalJSON returns the text.
func (j JSON) MarshalJSON() ([]byte, error) {
	if j == "" {
		return []byte("null"), nil
	}
	return []byte(j), nil
}

// UnmarshalJSON keeps the text.
func (j *JSON) UnmarshalJSON(text []byte) error {
	if *j = JSON(text); *j == "null" {
		*j = ""
	}
	return nil
}

// Decode reads the value into a pointer, or panics.
func (j JSON) Decode(pointer any) {
	text, _ := j.MarshalJSON()
	if err := json.Unmarshal(text, pointer); err != nil {
		panic(fmt.Sprintf("cannot read `%.200s` as %T: %v", text, pointer, err))
	}
}

// Request is a client's operation. Fields that it does not have are null.
type Request struct {
	ID             uint64 // identifies the request in the response
	Client, Number uint64 // a retry has the same client and number
	F              string // such as "read", "write" or "cas"
	Key, Value     JSON
	From, To       JSON // what "cas" expects and writes
}

// Status is a node's own view of its role and progress.
type Status struct {
	Leader        bool
	Term, Applied uint64
}

// IO is a node's network, clock and disk.
type IO struct {
	Me      string            // such as "n1", or "n1#1a2b3c4d" if it rejoins with an empty disk
	Members []string          // the first members; a node that joins later gets none
	Role    string            // this node's role in the target file
	Roles   map[string]string // the roles of all nodes
	Options map[string]JSON   // the options of the target file
	Disk    map[string]JSON   // what the disk had at this node's start
	Random  *rand.Rand        // follows from the seed
	Now     time.Duration     // the monotonic time since this node's start
	Wall    time.Time         // the wall clock, which clock faults change

	effects []byte // each after a comma
	fsyncs  uint64
}

func encode(value any) []byte {
	switch value := value.(type) {
	case uint64:
		return strconv.AppendUint(nil, value, 10)
	case string:
		if strings.IndexFunc(value, func(c rune) bool { return c < ' ' || c > '~' || c == '"' || c == '\\' }) < 0 {
			return []byte(`"` + value + `"`)
		}
	case json.RawMessage:
		if len(value) > 0 && !strings.Contains(string(value), "\n") {
			return value
		}
	}
	text, err := json.Marshal(value)
	if err != nil {
		panic(err)
	}
	return text
}

// encodeState accepts any value. Only a stored run asks for the state, and must not fail where a search did not.
func encodeState(state map[string]any) []byte {
	fields := map[string]json.RawMessage{}
	for name, value := range state {
		text, err := json.Marshal(value)
		if err != nil {
			text = encode(fmt.Sprint(value))
		}
		fields[name] = text
	}
	return encode(fields)
}

// effect takes the names and values of the fields in turn.
func (io *IO) effect(kind string, fields ...any) {
	text := append(append(append(io.effects, `,{"do":"`...), kind...), '"')
	for i := 0; i < len(fields); i += 2 {
		text = append(append(append(text, `,"`...), fields[i].(string)...), `":`...)
		text = append(text, encode(fields[i+1])...)
	}
	io.effects = append(text, '}')
}

// Option reads an option of the target file into a pointer.
func (io *IO) Option(name string, pointer any) {
	value, ok := io.Options[name]
	io.Assert(ok, "the target file has no option `%s`; add it to [options]", name)
	value.Decode(pointer)
}

// Send sends a message. The diagram labels it by its field "type".
func (io *IO) Send(to string, message any) { io.effect("send", "to", to, "value", message) }

// Broadcast sends a message to all other Members.
func (io *IO) Broadcast(message any) {
	text := json.RawMessage(encode(message))
	for _, peer := range io.Members {
		if peer != io.Me {
			io.Send(peer, text)
		}
	}
}

// OK responds that a request took effect. Without a result, the operation keeps its value.
func (io *IO) OK(request uint64, result ...any) {
	if len(result) == 0 {
		io.effect("ok", "id", request)
	} else {
		io.effect("ok", "id", request, "value", result[0])
	}
}

// Fail responds that a request had no effect and never will.
func (io *IO) Fail(request uint64, reason string) { io.effect("fail", "id", request, "text", reason) }

// Contention responds that a request had no effect because it lost against another client, which is no outage.
func (io *IO) Contention(request uint64, reason string) {
	io.effect("fail", "id", request, "text", reason, "contention", true)
}

// Mismatch responds that a "cas" found another value.
func (io *IO) Mismatch(request uint64) { io.Fail(request, "mismatch") }

// Redirect is like Fail, and the client tries another node.
func (io *IO) Redirect(request uint64, reason string) {
	io.effect("redirect", "id", request, "text", reason)
}

// Info responds that a request may have taken effect or may still do so.
func (io *IO) Info(request uint64, reason string) { io.effect("info", "id", request, "text", reason) }

// SetTimer sets a timer that fires once. It replaces a timer of that name.
func (io *IO) SetTimer(name string, after time.Duration) {
	if after < 0 {
		after = 0
	}
	io.effect("timer", "name", name, "after", uint64(after.Microseconds()))
}

// CancelTimer cancels a timer, if it is set.
func (io *IO) CancelTimer(name string) { io.effect("cancel", "name", name) }

// Put writes to the disk. Unless fsync is "explicit", messages and responses wait until the write is durable.
func (io *IO) Put(name string, value any) { io.effect("put", "name", name, "value", value) }

// Delete deletes from the disk.
func (io *IO) Delete(name string) { io.effect("delete", "name", name) }

// Fsync starts to make all earlier writes durable, and returns the id that Fsynced will get.
func (io *IO) Fsync() uint64 {
	io.fsyncs++
	io.effect("fsync", "id", io.fsyncs)
	return io.fsyncs
}

// Log writes to this node's log.
func (io *IO) Log(format string, args ...any) { io.effect("log", "text", fmt.Sprintf(format, args...)) }

// Agree claims that all nodes have this value for, say, the "entry" with the id 7.
func (io *IO) Agree(subject string, id uint64, value any) {
	io.effect("agree", "name", subject, "id", id, "value", value)
}

// AgreeThat is like Agree. The text says what the node did, such as "committed entry 7".
func (io *IO) AgreeThat(subject string, id uint64, value any, format string, args ...any) {
	io.effect("agree", "name", subject, "id", id, "value", value, "text", fmt.Sprintf(format, args...))
}

// Assert crashes the node unless the condition holds.
func (io *IO) Assert(condition bool, format string, args ...any) {
	if !condition {
		panic("assertion failed: " + fmt.Sprintf(format, args...))
	}
}

type event struct {
	Event, From, Peer, Name string
	ID, Client, Number      uint64
	OK, Record              bool
	Value                   JSON
	Members                 []string
	Roles                   map[string]string
	Options, Disk           map[string]JSON
	Seed                    int64
}

type line struct {
	Node, Stop string
	Reset      bool
	Now, Wall  int64
	Events     []event
}

type node[M any] struct {
	io     IO
	server Server[M]
	record bool
	status Status
	state  string
}

func (n *node[M]) handle(e *event, start func(*IO) Server[M]) {
	switch io := &n.io; e.Event {
	case "start":
		name, _, _ := strings.Cut(io.Me, "#")
		io.Members, io.Role, io.Roles, io.Options, io.Disk = e.Members, e.Roles[name], e.Roles, e.Options, e.Disk
		io.Random = rand.New(rand.NewSource(e.Seed))
		rand.Seed(e.Seed + 1) // Libraries use the global generator.
		n.record, n.server = e.Record, start(io)
	case "message":
		var message M
		e.Value.Decode(&message)
		n.server.Message(e.From, message)
	case "request":
		request := Request{ID: e.ID, Client: e.Client, Number: e.Number}
		e.Value.Decode(&request)
		n.server.Request(request)
	case "timer":
		n.server.Timer(e.Name)
	case "connected":
		if server, ok := n.server.(interface{ Connected(string) }); ok {
			server.Connected(e.Peer)
		}
	case "disconnected":
		if server, ok := n.server.(interface{ Disconnected(string) }); ok {
			server.Disconnected(e.Peer)
		}
	case "fsynced":
		if server, ok := n.server.(interface{ Fsynced(uint64, bool) }); ok {
			server.Fsynced(e.ID, e.OK)
		}
	}
}

func (n *node[M]) step(l *line, start func(*IO) Server[M]) {
	io := &n.io
	io.Now, io.Wall, io.effects = time.Duration(l.Now)*time.Microsecond, time.UnixMicro(l.Wall).UTC(), io.effects[:0]
	for i := range l.Events {
		n.handle(&l.Events[i], start)
	}
	if server, ok := n.server.(interface{ Status() Status }); ok {
		if status := server.Status(); status != n.status {
			n.status = status
			io.effect("status", "leader", status.Leader, "term", status.Term, "applied", status.Applied)
		}
	}
	if server, ok := n.server.(interface{ State() map[string]any }); ok && n.record {
		if state := encodeState(server.State()); string(state) != n.state {
			n.state = string(state)
			io.effect("state", "value", json.RawMessage(state))
		}
	}
}

// guardedStep turns a panic into the effect "crash".
func (n *node[M]) guardedStep(l *line, start func(*IO) Server[M]) {
	defer func() {
		if cause := recover(); cause != nil {
			n.io.effect("crash", "text", describePanic(cause))
		}
	}()
	n.step(l, start)
}

// answer returns the effects of the last step as a line.
func (n *node[M]) answer() []byte {
	if len(n.io.effects) == 0 {
		n.io.effects = append(n.io.effects, ',')
	}
	n.io.effects[0] = '['
	return append(n.io.effects, "]\n"...)
}

// describePanic leaves out addresses, which differ between runs.
func describePanic(cause any) string {
	_, self, _, _ := runtime.Caller(0)
	dir, _ := os.Getwd()
	callers := make([]uintptr, 64)
	frames := runtime.CallersFrames(callers[:runtime.Callers(0, callers)])
	place, stack := "", ""
	for more := true; more; {
		var frame runtime.Frame
		frame, more = frames.Next()
		if frame.File == self || strings.HasPrefix(frame.Function, "runtime.") {
			continue
		}
		at := fmt.Sprintf("%s:%d", strings.TrimPrefix(frame.File, dir+"/"), frame.Line)
		isStandard := runtime.GOROOT() != "" && strings.HasPrefix(frame.File, runtime.GOROOT()+"/")
		// A logger's Panicf only passes the message on.
		if place == "" && !isStandard && !strings.HasSuffix(strings.TrimSuffix(frame.Function, "f"), ".Panic") {
			place = " at " + at
		}
		stack += fmt.Sprintf("\n  %s (%s)", frame.Function, at)
	}
	return "panic" + place + ": " + strings.ReplaceAll(fmt.Sprint(cause), "\n", "; ") + stack
}

// recordedLine is a line of events.jsonl.
type recordedLine struct {
	line
	Effects   json.RawMessage // absent if the program gave no answer
	MayCrash  bool            `json:"may_crash"`
	Truncated bool
}

// compared leaves out logs and states, so that you can add them while you debug.
func compared(answer []byte) (kept []string) {
	var effects []JSON
	JSON(answer).Decode(&effects)
	for _, effect := range effects {
		var kind struct{ Do string }
		effect.Decode(&kind)
		if kind.Do == "crash" {
			// Its text has line numbers, which any edit changes.
			return []string{"a crash", "nothing more"}
		} else if kind.Do != "log" && kind.Do != "state" {
			kept = append(kept, string(effect))
		}
	}
	return append(kept, "nothing more")
}

// replayStep recovers only from an excused panic, because a debugger stops at any other.
func (n *node[M]) replayStep(l *recordedLine, start func(*IO) Server[M], place string) {
	hasEnded := false
	defer func() {
		if !hasEnded {
			fmt.Printf("%s stopped at %s\n", l.Node, place)
		}
	}()
	if l.MayCrash {
		n.guardedStep(&l.line, start)
	} else {
		n.step(&l.line, start)
	}
	hasEnded = true
}

// replay gives a node, or all nodes, the events of a stored run. It returns the exit code.
func replay[M any](args []string, start func(*IO) Server[M]) (int, error) {
	if len(args) != 1 && len(args) != 2 {
		return 2, errors.New("--replay needs the file events.jsonl of a run, and optionally a node")
	}
	path := args[0]
	only := strings.Join(args[1:], "")
	file, err := os.Open(path)
	if err != nil {
		return 2, err
	}
	defer file.Close()
	input := bufio.NewScanner(file)
	input.Buffer(nil, 1<<30)
	nodes := map[string]*node[M]{}
	steps := 0
	for number := 1; input.Scan(); number++ {
		place := fmt.Sprintf("line %d of %s", number, path)
		var l recordedLine
		if err := json.Unmarshal(input.Bytes(), &l); err != nil {
			return 2, fmt.Errorf("cannot read %s: %w", place, err)
		}
		if l.Truncated {
			fmt.Println("the run went on, but its recording reached the size limit")
		}
		name, _, _ := strings.Cut(l.Node, "#")
		if len(l.Events) == 0 || only != "" && only != name && only != l.Node {
			continue
		}
		if l.Events[0].Event == "start" {
			nodes[l.Node] = &node[M]{io: IO{Me: l.Node}}
		}
		steps++
		nodes[l.Node].replayStep(&l, start, place)
		if l.Effects == nil {
			continue
		}
		replayed := compared(nodes[l.Node].answer())
		for at, recorded := range compared(l.Effects) {
			if recorded != replayed[at] {
				var text struct{ Events JSON }
				JSON(input.Text()).Decode(&text)
				fmt.Printf("%s differs from the run at %s\n  events    %.300s\n", l.Node, place, text.Events)
				fmt.Printf("  recorded  %s\n  replayed  %s\n", recorded, replayed[at])
				return 1, nil
			}
		}
	}
	if err := input.Err(); err != nil {
		return 2, err
	}
	if only == "" {
		only = "all nodes"
	}
	if steps == 0 {
		return 2, fmt.Errorf("%s has no events of %s", path, only)
	}
	fmt.Printf("replayed %d steps of %s; all effects are as recorded\n", steps, only)
	return 0, nil
}

// pipe bypasses Go's scheduler, which would wake other threads during each wait for a line.
type pipe int

func (p pipe) call(number uintptr, bytes []byte) (int, error) {
	for {
		count, _, errno := syscall.RawSyscall(number, uintptr(p), uintptr(unsafe.Pointer(&bytes[0])), uintptr(len(bytes)))
		if errno == 0 {
			return int(count), nil
		} else if errno != syscall.EINTR {
			return 0, errno
		}
	}
}

func (p pipe) Read(buffer []byte) (int, error) {
	count, err := p.call(syscall.SYS_READ, buffer)
	if count == 0 && err == nil {
		os.Exit(0)
	}
	return count, err
}

func (p pipe) write(bytes []byte) (err error) {
	for count := 0; len(bytes) > 0 && err == nil; bytes = bytes[count:] {
		count, err = p.call(syscall.SYS_WRITE, bytes)
	}
	return err
}

// Serve serves Stormglass on standard input and output until it closes them, or obeys `--replay`.
// It calls start at each start of a node.
func Serve[M any](start func(io *IO) Server[M]) {
	if len(os.Args) > 1 && os.Args[1] == "--replay" {
		code, err := replay(os.Args[2:], start)
		if err != nil {
			fmt.Fprintln(os.Stderr, err)
		}
		os.Exit(code)
	}
	check := func(err error) {
		if err != nil {
			fmt.Fprintf(os.Stderr, "cannot talk to Stormglass (%v); start this program with `stormglass explore target.toml`\n", err)
			os.Exit(1)
		}
	}
	// One thread does all the work, and a small heap would be collected very often.
	runtime.GOMAXPROCS(1)
	debug.SetGCPercent(400)
	protocol, err := syscall.Dup(1)
	check(err)
	check(syscall.Dup3(2, 1, 0)) // From here on, standard output is the log.
	input, output := bufio.NewScanner(pipe(0)), pipe(protocol)
	input.Buffer(make([]byte, 1<<16), 1<<30)
	check(output.write([]byte("{\"stormglass_simulation\":1}\n")))
	nodes := map[string]*node[M]{}
	for input.Scan() {
		var l line
		check(json.Unmarshal(input.Bytes(), &l))
		if l.Reset {
			nodes = map[string]*node[M]{}
		}
		delete(nodes, l.Stop)
		if len(l.Events) == 0 {
			continue
		}
		if l.Events[0].Event == "start" {
			nodes[l.Node] = &node[M]{io: IO{Me: l.Node}}
		}
		n := nodes[l.Node]
		n.guardedStep(&l, start)
		check(output.write(n.answer()))
	}
	check(input.Err())
}
