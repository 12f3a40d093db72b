// Package stormglass connects a client to Stormglass: pass a function that connects to Serve.
//
// `stormglass new` wrote this file. It needs Go 1.19 on Linux and no modules. The methods and their
// outcomes are described in targets/helpers/README.md of Stormglass.
package stormglass

import (
	"bytes"
	"context"
	"encoding"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"log"
	"net"
	"os"
	"path/filepath"
	"reflect"
	"regexp"
	"runtime"
	"runtime/debug"
	"sort"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"time"
)

// Config says where a client connects.
type Config struct {
	Home    string
	Address string
	Nodes   []struct{ Name, Address string }
	Options map[string]string
	// Timeout is for the driver. It is a little less than the operation timeout.
	Timeout  time.Duration  `json:"-"`
	Greeting map[string]any `json:"-"`
}

// Step is one step of a transaction. Set the Result of a step whose F is "r".
type Step struct {
	F, Key       string
	Value        int64
	Result       any
	requestedKey any // A string or a number.
}

// UnmarshalJSON reads [f, key, value].
func (s *Step) UnmarshalJSON(data []byte) error {
	err := decode(data, &[]any{&s.F, &s.requestedKey, &s.Value})
	s.Key = fmt.Sprint(s.requestedKey)
	return err
}

// MarshalJSON writes [f, key, value], with the result in a read.
func (s Step) MarshalJSON() ([]byte, error) {
	if s.F == "r" {
		return json.Marshal([]any{s.F, s.requestedKey, s.Result})
	}
	return json.Marshal([]any{s.F, s.requestedKey, s.Value})
}

// Fail is the error of an operation that had no effect and never will. The connection stays in use.
type Fail string

func (f Fail) Error() string { return string(f) }

// Contention is like Fail, but the operation has lost against another client, which is no outage.
type Contention string

func (c Contention) Error() string { return string(c) }

type noEffect struct{ error }

func (e noEffect) Unwrap() error { return e.error }

// NoEffect makes an error `fail`. Use it for what precedes the change or its COMMIT.
func NoEffect(err error) error {
	if err == nil {
		return nil
	}
	return noEffect{err}
}

// Classifier is a client that knows which errors prove that a change had no effect. "Connection
// refused" is no proof if the driver retries, because an earlier attempt may have succeeded.
type Classifier interface{ IsDefinite(error) bool }

// Router is a client that names the node in use, which need not be its home node.
type Router interface{ Node() string }

// ExtraKeys returns further keys to remove from a Redis that --endpoint names.
var ExtraKeys = func(Config) []string { return nil }

// An Option tells Serve about the client.
type Option func(*session)

// Reconnects says whether the library reconnects by itself. If so, a run keeps the client after errors
// and timeouts, and may call a method while a call that has timed out still runs in another goroutine.
func Reconnects(byItself bool) Option {
	return func(s *session) { s.reconnects = &byItself }
}

// Lost reports that a lock was lost, or that all were if the name is empty.
func Lost(lock string) {
	event := map[string]string{"event": "lost"}
	if lock != "" {
		event["lock"] = lock
	}
	send(event)
}

// Violation reports that the system has broken one of your rules, which makes the run invalid.
//
// It returns, and the operation goes on. Any goroutine may call it. A worker that should keep its
// standard output calls job.Violation instead.
func Violation(message string) {
	_, file, line, _ := runtime.Caller(1)
	report := newNotice("violation", message, file, line)
	if isServing.Load() {
		send(report)
		return
	}
	log.Printf("violation at %s:%d: %s", report.File, report.Line, report.Message)
	if connection, err := net.Dial("tcp", os.Getenv("STORMGLASS_JOBS")); err == nil {
		defer connection.Close()
		_, _ = connection.Write(append(encode(report), '\n'))
		_, _ = connection.Read(make([]byte, len("ok\n")))
	}
}

// Serve answers the requests on standard input, and exits at its end.
//
// C has a method for each operation, which returns error or (result, error). Its first parameter
// may be a context.Context, which expires after Config.Timeout.
func Serve[C io.Closer](connect func(Config) (C, error), options ...Option) {
	open := func(config Config) (io.Closer, error) { return connect(config) }
	methods, names := operations(reflect.TypeOf((*C)(nil)).Elem())
	workers := map[int]*worker{}
	isServing.Store(true)
	for input := json.NewDecoder(os.Stdin); ; {
		var r request
		if err := input.Decode(&r); err == io.EOF {
			os.Exit(0)
		} else {
			check(err)
		}
		w := workers[r.Client]
		switch r.F {
		case "hello":
			s := newSession(r.Value, open, methods)
			for _, option := range options {
				option(s)
			}
			workers[r.Client] = s.start()
			keys := append([]string{}, ExtraKeys(s.config)...)
			offer := map[string]any{"operations": names, "concurrency": 1000, "keys": keys}
			if s.reconnects != nil {
				offer["reconnects"] = *s.reconnects
			}
			send(answer{ID: r.ID, Type: "ok", Value: encode(offer)})
		case "goodbye":
			delete(workers, r.Client)
			go func() {
				if w != nil {
					w.stop()
				}
				send(answer{ID: r.ID, Type: "ok"})
			}()
		default:
			workers[r.Client] = w.submit(&r)
		}
	}
}

// Each call that has timed out and still runs holds a goroutine, and may hold a connection.
const maxAbandoned = 100

var (
	reads = []string{"read", "final-read", "watch", "leader", "pending", "effects"}
	// Methods that must return whether they took effect, with the errors that Stormglass knows as normal.
	conditional = map[string]Contention{
		"cas":            "the register does not hold the expected value",
		"transfer":       "insufficient funds",
		"InsertIfAbsent": "conflict with an existing row",
		"acquire":        "held",
		"renew":          "the lock was lost",
	}
	unconditional = map[string]bool{"write": true, "add": true, "increment": true, "enqueue": true, "submit": true, "release": true, "FencedWrite": true, "open": true}
	fields        = map[string][]string{"transfer": {"from", "to", "amount"}, "watch": {"from"}, "send": {"key", "message"}, "poll": {"key", "from"}}
	ignoredFields = map[string]bool{"overdraft": true, "pass": true}
	// Workloads use one name for different operations, so each has a method of its own.
	aliases = map[string]string{
		"readall": "read", "balances": "read", "rows": "read", "addrow": "add",
		"publish": "write", "fencedwrite": "write", "insertifabsent": "insert",
	}

	separators  = strings.NewReplacer("-", "", "_", "")
	contextType = reflect.TypeOf((*context.Context)(nil)).Elem()
	errorType   = reflect.TypeOf((*error)(nil)).Elem()
	output      = redirectOutput()
	logged      sync.Map
	isServing   atomic.Bool
)

type request struct {
	ID     int64
	Client int
	F      string
	Value  json.RawMessage
	// Process replaces that of the greeting, in a client that is kept.
	Process *int64

	timer *time.Timer
	// The worker's mutex guards these, so that an operation never starts after its `fail`.
	mayHaveEffect, answered bool
}

type answer struct {
	ID    int64           `json:"id"`
	Type  string          `json:"type"`
	Value json.RawMessage `json:"value,omitempty"`
	Error string          `json:"error,omitempty"`
	Node  string          `json:"node,omitempty"`

	Contention bool `json:"contention,omitempty"`
}

// A session is what stays the same for all connections of one client.
type session struct {
	config  Config
	connect func(Config) (io.Closer, error)
	methods map[string]string
	reads   map[string]bool
	limit   time.Duration
	// This is nil unless the program has declared it.
	reconnects *bool
}

func (s *session) declaresReconnecting() bool { return s.reconnects != nil && *s.reconnects }

// isProbe returns whether Stormglass only wants to learn if the client works again after an error.
func (s *session) isProbe() bool {
	return s.config.Greeting["keep"] == true && !s.declaresReconnecting()
}

func newSession(greeting []byte, connect func(Config) (io.Closer, error), methods map[string]string) *session {
	s := &session{connect: connect, methods: methods, reads: map[string]bool{}}
	var rest struct {
		TimeoutMs int64    `json:"op_timeout_ms"`
		ReadOnly  []string `json:"read_only"`
		Jobs      string
	}
	for _, part := range []any{&s.config, &s.config.Greeting, &rest} {
		check(decode(greeting, part))
	}
	if rest.Jobs != "" {
		check(os.Setenv("STORMGLASS_JOBS", rest.Jobs))
	}
	timeout := time.Duration(rest.TimeoutMs) * time.Millisecond
	s.config.Timeout, s.limit = timeout/10*8, timeout/10*9
	for _, f := range append(rest.ReadOnly, reads...) {
		s.reads[f] = true
	}
	return s
}

// A worker runs the operations of one client, until one of them exceeds its deadline.
type worker struct {
	*session
	sync.Mutex
	requests           chan *request
	done               chan struct{}
	client             io.Closer
	expired, usesLocks bool
	// Whether the client has connected, and outlives errors and this worker.
	isKept    bool
	abandoned []*worker
	process   any
}

func (s *session) start() *worker {
	w := &worker{session: s, requests: make(chan *request, 1), done: make(chan struct{})}
	go w.run()
	return w
}

// successor returns the worker for the next operation, after this one has expired.
func (w *worker) successor() *worker {
	next := w.start()
	if w.keepsClient() {
		next.abandoned, w.abandoned = append(w.abandoned, w), nil
	}
	if w.isKept {
		next.client, next.isKept = w.client, true
	}
	return next
}

func (w *worker) keepsClient() bool {
	// Only a new connection is certain to hold no lock.
	return (w.declaresReconnecting() || w.isProbe()) && !w.usesLocks
}

func stillRunning(workers []*worker) (running []*worker) {
	for _, w := range workers {
		select {
		case <-w.done:
		default:
			running = append(running, w)
		}
	}
	return running
}

// submit returns the worker that took the request.
func (w *worker) submit(r *request) *worker {
	w.Lock()
	defer w.Unlock()
	if w.expired {
		close(w.requests)
		return w.successor().submit(r)
	}
	if w.abandoned = stillRunning(w.abandoned); len(w.abandoned) >= maxAbandoned {
		reason := fmt.Sprintf("not started, because %d earlier calls have not returned", maxAbandoned)
		send(answer{ID: r.ID, Type: "fail", Error: reason})
		return w
	}
	// Stormglass pauses lock holders, and only it knows for how long.
	if w.usesLocks = w.usesLocks || r.F == "acquire"; !w.usesLocks {
		r.timer = time.AfterFunc(w.limit, func() { w.expire(r) })
	}
	w.requests <- r
	return w
}

func (w *worker) expire(r *request) {
	w.Lock()
	defer w.Unlock()
	if !r.answered {
		w.expired = true
		outcome := "fail"
		if r.mayHaveEffect {
			outcome = "info"
		}
		w.reportCall(map[string]any{"event": "running", "id": r.ID, "f": r.F})
		send(answer{ID: r.ID, Type: outcome, Error: "timeout"})
	}
}

// reportCall says what becomes of a call that has timed out in a kept object.
func (w *worker) reportCall(notice map[string]any) {
	if w.declaresReconnecting() && w.isKept && w.config.Greeting["open_calls"] == true {
		send(notice)
	}
}

// inTime runs the action unless the deadline has passed, and returns whether it did.
func (w *worker) inTime(action func()) bool {
	w.Lock()
	defer w.Unlock()
	if !w.expired {
		action()
	}
	return !w.expired
}

func (w *worker) run() {
	defer close(w.done)
	defer w.disconnect()
	for r := range w.requests {
		w.process = w.config.Greeting["process"]
		if r.Process != nil {
			w.process = *r.Process
		}
		a, keepConnection := w.perform(r)
		if !w.inTime(func() { r.answered = true }) {
			w.reportCall(map[string]any{"event": "returned", "id": r.ID})
			return
		}
		if r.timer != nil {
			r.timer.Stop()
		}
		send(a)
		if !keepConnection {
			w.disconnect()
		}
	}
}

// stop waits for every call, and closes the client even if it was kept.
func (w *worker) stop() {
	close(w.requests)
	for _, each := range append(w.abandoned, w) {
		<-each.done
	}
	w.isKept = false
	w.disconnect()
}

func (w *worker) disconnect() {
	defer func() {
		if bug := recover(); bug != nil && w.reportAssertion(bug) == "" {
			panic(bug)
		}
	}()
	if client := w.client; client != nil && !w.isKept {
		w.client = nil
		_ = client.Close() // A broken connection may fail to close.
	}
}

// reportAssertion returns the error for the history, if the panic is an assertion of your own.
func (w *worker) reportAssertion(bug any) string {
	report, ok := assertionOf(bug)
	if !ok {
		return ""
	}
	if w.isProbe() {
		// The client was not written to be used after an error, so its assertions prove nothing.
		return "assertion failed"
	}
	report.Process = w.process
	report.Late = !w.inTime(func() {})
	send(report)
	return fmt.Sprintf("assertion failed at %s:%d", report.File, report.Line)
}

// A notice reports a broken rule.
type notice struct {
	Event   string `json:"event"`
	Message string `json:"message"`
	File    string `json:"file"`
	Line    int    `json:"line"`
	Process any    `json:"process,omitempty"`
	Late    bool   `json:"late,omitempty"`
}

func newNotice(event, message, file string, line int) notice {
	// Stormglass keeps less than this, after it has masked the secrets.
	return notice{Event: event, Message: fmt.Sprintf("%.10000s", message), File: filepath.Base(file), Line: line}
}

// assertionOf returns the notice for a panic with a string in your own module, which is how Go asserts.
// Only a deferred function can call it.
func assertionOf(bug any) (notice, bool) {
	message, isText := bug.(string)
	callers := make([]uintptr, 32)
	frames := runtime.CallersFrames(callers[:runtime.Callers(1, callers)])
	helper, more := frames.Next()
	for frame, isBelowPanic := helper, false; isText && more; {
		frame, more = frames.Next()
		if isBelowPanic && !strings.HasPrefix(frame.Function, "log.") {
			isOwn := frame.File != helper.File && isInMainModule(frame.Function)
			return newNotice("assertion", message, frame.File, frame.Line), isOwn
		}
		isBelowPanic = isBelowPanic || frame.Function == "runtime.gopanic"
	}
	return notice{}, false
}

func isInMainModule(function string) bool {
	build, ok := debug.ReadBuildInfo()
	return strings.HasPrefix(function, "main.") ||
		ok && (strings.HasPrefix(function, build.Main.Path+"/") || strings.HasPrefix(function, build.Main.Path+"."))
}

func (w *worker) perform(r *request) (a answer, keepConnection bool) {
	defer func() {
		if bug := recover(); bug != nil {
			if _, seen := logged.LoadOrStore(r.F, true); !seen {
				log.Printf("%v\n%s", bug, debug.Stack())
			}
			a = answer{ID: r.ID, Type: "info", Error: fmt.Sprintf("client mistake: `%s`: %v", r.F, bug)}
			if reason := w.reportAssertion(bug); reason != "" {
				a.Error = reason
				if !r.mayHaveEffect {
					// Closing the connection could release a lock that the history shows as held.
					a.Type, keepConnection = "fail", w.usesLocks
				}
			}
		}
	}()
	value, err := w.attempt(r)
	a = answer{ID: r.ID, Type: "ok", Value: value}
	if router, ok := w.client.(Router); ok {
		a.Node = router.Node()
	}
	if err == nil {
		return a, true
	}
	a.Type, a.Error = "fail", err.Error()
	a.Contention = errors.As(err, new(Contention))
	if a.Contention || errors.As(err, new(Fail)) {
		return a, true
	}
	classifier, ok := w.client.(Classifier)
	if !r.mayHaveEffect || errors.As(err, new(noEffect)) || ok && classifier.IsDefinite(err) {
		// Closing the connection could release a lock that the history shows as held.
		return a, w.usesLocks
	}
	a.Type = "info"
	return a, false
}

// attempt connects and calls the method. It panics on a mistake in the client.
func (w *worker) attempt(r *request) (json.RawMessage, error) {
	var value any
	check(decode(r.Value, &value))
	name, args := callOf(r.F, value)
	method, ok := w.methods[strings.ToLower(separators.Replace(name))]
	if !ok {
		panic("the client has no method " + name)
	}
	if w.client == nil {
		client, err := w.connect(w.config)
		if err != nil {
			return nil, err
		}
		w.client = client
	}
	begin := func() {
		r.mayHaveEffect = !w.reads[r.F] && !(r.F == "txn" && onlyReads(value))
		w.isKept = w.keepsClient()
	}
	if !w.inTime(begin) {
		return nil, context.DeadlineExceeded
	}
	ctx, cancel := context.WithTimeout(context.Background(), w.config.Timeout)
	defer cancel()
	result, err := call(ctx, reflect.ValueOf(w.client).MethodByName(method), args)
	if err != nil {
		return nil, err
	}
	return answerOf(name, value, result)
}

// operations returns the methods by lower-case name, and each spelling of their operations.
func operations(client reflect.Type) (map[string]string, []string) {
	methods, names := map[string]string{}, []string{}
	boundary := regexp.MustCompile(`([a-z0-9])([A-Z])`)
	for i := 0; i < client.NumMethod(); i++ {
		name := client.Method(i).Name
		if name == "Close" || name == "IsDefinite" || name == "Node" {
			continue
		}
		methods[strings.ToLower(name)] = name
		dashed := strings.ToLower(boundary.ReplaceAllString(name, "$1-$2"))
		names = append(names, dashed)
		if strings.Contains(dashed, "-") {
			names = append(names, strings.ReplaceAll(dashed, "-", "_"), dashed[:1]+name[1:])
		}
		if alias, ok := aliases[strings.ToLower(name)]; ok {
			names = append(names, alias)
		}
	}
	return methods, names
}

func onlyReads(value any) bool {
	steps, ok := value.([]any)
	for _, step := range steps {
		parts, _ := step.([]any)
		ok = ok && len(parts) > 0 && parts[0] == "r"
	}
	return ok
}

func hasPlaceholder(value any) bool {
	pair, _ := value.([]any)
	return len(pair) == 2 && pair[1] == nil
}

// callOf returns the name of the method for a request, and its arguments.
func callOf(f string, value any) (string, []any) {
	switch value := value.(type) {
	case nil:
		if f == "read" {
			return "ReadAll", nil
		}
		if f == "add" {
			return "AddRow", nil
		}
		return f, nil
	case string:
		if f == "read" && value == "rows" {
			return "Rows", nil
		}
	case []any:
		if f == "txn" {
			break
		}
		if hasPlaceholder(value) {
			return f, value[:1]
		}
		if name, ok := map[string]string{"cas": f, "insert": "InsertIfAbsent"}[f]; ok && len(value) == 2 {
			if change, ok := value[1].([]any); ok {
				return name, append([]any{value[0]}, change...)
			}
		}
		return f, value
	case map[string]any:
		if _, ok := value["token"]; ok && f == "write" {
			return "FencedWrite", []any{value}
		}
		var accounts []string
		for account, balance := range value {
			if balance == nil {
				accounts = append(accounts, account)
			}
		}
		if f == "read" && len(accounts) == len(value) {
			sort.Strings(accounts)
			return "Balances", []any{accounts}
		}
		var args []any
		for _, field := range fields[f] {
			if arg, ok := value[field]; ok {
				args = append(args, arg)
			}
		}
		given := 0
		for field := range value {
			if !ignoredFields[field] {
				given++
			}
		}
		if args != nil && len(args) == len(fields[f]) && len(args) == given {
			return f, args
		}
	case json.Number:
		if f == "write" {
			return "Publish", []any{value}
		}
	}
	return f, []any{value}
}

// call converts the arguments to the method's types. The result is nil if the method has none.
func call(ctx context.Context, method reflect.Value, args []any) (json.RawMessage, error) {
	t := method.Type()
	if t.NumOut() == 0 || t.NumOut() > 2 || t.Out(t.NumOut()-1) != errorType {
		panic("the method must return error or (result, error)")
	}
	var in []reflect.Value
	if t.NumIn() > 0 && t.In(0) == contextType {
		in = append(in, reflect.ValueOf(ctx))
	}
	if !t.IsVariadic() && t.NumIn() != len(in)+len(args) {
		panic(fmt.Sprintf("the method must take the %d arguments %s", len(args), encode(args)))
	}
	for _, arg := range args {
		var parameter reflect.Value
		if last := t.NumIn() - 1; t.IsVariadic() && len(in) >= last {
			parameter = reflect.New(t.In(last).Elem())
		} else {
			parameter = reflect.New(t.In(len(in)))
		}
		check(decode(encode(arg), parameter.Interface()))
		in = append(in, parameter.Elem())
	}
	out := method.Call(in)
	if err, _ := out[len(out)-1].Interface().(error); err != nil || len(out) == 1 {
		return nil, err
	}
	// Encoding comes first, because it refuses cycles.
	result := encode(out[0].Interface())
	if hasBytes(out[0]) {
		panic("the result has bytes; convert them")
	}
	if out[0].Kind() == reflect.Slice && out[0].IsNil() {
		return json.RawMessage("[]"), nil
	}
	return result, nil
}

// hasBytes returns whether encoding/json would write a part of the value as base64.
func hasBytes(value reflect.Value) bool {
	kind := value.Kind()
	if kind == reflect.Interface || kind == reflect.Pointer {
		return !value.IsNil() && hasBytes(value.Elem())
	}
	if value.Type() == reflect.TypeOf(Step{}) {
		return hasBytes(value.FieldByName("Result"))
	}
	if encodesItself(value) {
		return false
	}
	found := false
	switch kind {
	case reflect.Slice, reflect.Array:
		found = kind == reflect.Slice && value.Type().Elem().Kind() == reflect.Uint8
		for i := 0; i < value.Len() && !found; i++ {
			found = hasBytes(value.Index(i))
		}
	case reflect.Map:
		for entry := value.MapRange(); !found && entry.Next(); {
			found = hasBytes(entry.Value())
		}
	case reflect.Struct:
		for i := 0; i < value.NumField() && !found; i++ {
			field := value.Type().Field(i)
			isEncoded := (field.IsExported() || field.Anonymous) && field.Tag.Get("json") != "-"
			found = isEncoded && hasBytes(value.Field(i))
		}
	}
	return found
}

func encodesItself(value reflect.Value) bool {
	t := value.Type()
	if value.CanAddr() {
		t = reflect.PointerTo(t)
	}
	return t.Implements(reflect.TypeOf((*json.Marshaler)(nil)).Elem()) ||
		t.Implements(reflect.TypeOf((*encoding.TextMarshaler)(nil)).Elem())
}

// answerOf returns the value of the `ok` answer for what the method f returned.
func answerOf(f string, value any, result json.RawMessage) (json.RawMessage, error) {
	text := string(result)
	isGrant := (f == "acquire" || f == "renew") && strings.HasPrefix(text, "{")
	if rejection, ok := conditional[f]; ok && !isGrant {
		switch text {
		case "true", "1":
			return nil, nil
		case "false", "0":
			return nil, rejection
		}
		panic("the method must return true or false")
	}
	switch {
	case unconditional[f] && text == "false":
		panic("the method returned false; return Fail if it had no effect")
	case unconditional[f] && text == "true", result == nil:
		return nil, nil
	case hasPlaceholder(value):
		return encode([]any{value.([]any)[0], result}), nil
	}
	return result, nil
}

// redirectOutput sends standard output to standard error, and returns the original.
func redirectOutput() *os.File {
	original, err := syscall.Dup(1)
	check(err)
	syscall.CloseOnExec(original)
	check(syscall.Dup3(2, 1, 0))
	return os.NewFile(uintptr(original), "answers")
}

// send needs no lock, because os.File finishes one Write before it starts another.
func send(message any) {
	_, err := output.Write(append(encode(message), '\n'))
	check(err)
}

// decode keeps large integers exact.
func decode(data []byte, target any) error {
	decoder := json.NewDecoder(bytes.NewReader(data))
	decoder.UseNumber()
	return decoder.Decode(target)
}

func encode(value any) json.RawMessage {
	data, err := json.Marshal(value)
	check(err)
	return data
}

func check(err error) {
	if err != nil {
		panic(err)
	}
}
