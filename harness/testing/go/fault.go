package stormglass

import "sync/atomic"

// A Fault has been injected. It lasts until it is healed, its length has passed, or the test ends.
type Fault struct {
	// For a fault on connections or with [When], Nodes and Evidence are empty until [Fault.Heal] has verified it.
	Nodes    []string
	Evidence map[string]any

	storm          *Storm
	id             int
	text           string
	followsFailure bool
	isHealed       atomic.Bool
}

// A FaultOption changes how a fault is injected.
type FaultOption struct{ field, value string }

// When delays a fault until a network call or a file operation, such as "after:call(COMMIT)".
func When(point string) FaultOption { return FaultOption{field: "when", value: point} }

// Inject injects a fault such as "kill@db", and returns once it is in force.
func (s *Storm) Inject(text string, options ...FaultOption) *Fault {
	s.T.Helper()
	fields := request{"op": "inject", "fault": text}
	for _, option := range options {
		fields[option.field] = option.value
	}
	var injected struct {
		Fault    int
		Nodes    []string
		Evidence map[string]any
	}
	s.call(fields, &injected)
	fault := &Fault{
		Nodes:          injected.Nodes,
		Evidence:       injected.Evidence,
		storm:          s,
		id:             injected.Fault,
		text:           text,
		followsFailure: s.T.Failed(),
	}
	s.mutex.Lock()
	defer s.mutex.Unlock()
	s.faults = append(s.faults, fault)
	return fault
}

// Fault injects a fault, runs block, and heals the fault, also after t.Fatal or a panic.
func (s *Storm) Fault(text string, block func(), options ...FaultOption) {
	s.T.Helper()
	fault := s.Inject(text, options...)
	if hasReturned := fault.around(block); !hasReturned {
		// Before Go 1.21, recover gives no sign that it has stopped panic(nil).
		panic("nil")
	}
	fault.Heal()
}

func (f *Fault) around(block func()) (hasReturned bool) {
	defer func() {
		// Only recover gives the value. The second panic keeps the frames of the first.
		value := recover()
		f.abortAfterFailure(value)
		if value != nil {
			panic(value)
		}
	}()
	block()
	return true
}

// Heal returns once the effect is gone. A fault with a length first lasts that long, unless the test has failed.
// It can be deferred, and healing twice does nothing.
func (f *Fault) Heal() {
	f.storm.T.Helper()
	f.abortAfterFailure(nil)
	if f.needsHealing() {
		defer f.isHealed.Store(true)
		var healed struct {
			Nodes    []string
			Evidence map[string]any
		}
		f.storm.call(request{"op": "heal", "fault": f.id}, &healed)
		f.storm.mutex.Lock()
		defer f.storm.mutex.Unlock()
		if f.Evidence == nil {
			f.Nodes = healed.Nodes
			f.Evidence = healed.Evidence
		}
	}
}

// Heal heals all faults, like [Fault.Heal].
func (s *Storm) Heal() {
	s.T.Helper()
	faults := s.unhealed()
	for _, fault := range faults {
		fault.abortAfterFailure(nil)
	}
	if s.T.Skipped() && !s.hasEnded.Load() {
		s.discardFaults()
	}
	s.restore("heal")
	for _, fault := range faults {
		fault.isHealed.Store(true)
	}
}

// discardFaults keeps a fault that has met no traffic from failing a skipped test. The second call takes that complaint.
func (s *Storm) discardFaults() {
	_ = s.deployment.link.call(request{"op": "heal", "aborted": true}, abortLimit, nil)
	_ = s.deployment.link.call(request{"op": "heal"}, abortLimit, nil)
}

// restore sends `heal` or `recover`, which tests often defer.
func (s *Storm) restore(op string) {
	s.T.Helper()
	if s.hasEnded.Load() || !readStack().isUnwinding {
		s.call(request{"op": op}, nil)
		return
	}
	// t.Fatal would swallow the test's panic, and the recorder would take this error for the test's own.
	if err := s.deployment.link.call(request{"op": op}, callLimit, nil); err != nil {
		s.recorder.TB.Errorf("stormglass: %v", err)
	}
}

// abortAfterFailure heals at once and ignores errors, which would hide the test's own failure.
func (f *Fault) abortAfterFailure(panicValue any) {
	if !f.needsHealing() {
		return
	}
	test := f.storm.recorder
	caller := readStack()
	switch {
	case test.Failed() && !f.followsFailure:
		test.noteFailureDuring(f.id)
	case caller.isPanicking:
		test.notePanicDuring(f.id, caller.testLine(), panicValue)
	case !caller.isUnwinding:
		return
	}
	f.isHealed.Store(true)
	_ = f.storm.deployment.link.call(request{"op": "heal", "fault": f.id, "aborted": true}, abortLimit, nil)
}

func (f *Fault) needsHealing() bool {
	return !f.isHealed.Load() && !f.storm.hasEnded.Load()
}

func (s *Storm) unhealed() []*Fault {
	s.mutex.Lock()
	defer s.mutex.Unlock()
	var found []*Fault
	for _, fault := range s.faults {
		if fault.needsHealing() {
			found = append(found, fault)
		}
	}
	return found
}
