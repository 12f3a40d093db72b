package stormglass

import (
	"fmt"
	"strings"
	"sync"
	"testing"
)

const maxMessageBytes = 16000

type failure struct {
	location
	Message string `json:"message"`
	During  []int  `json:"during,omitempty"`
}

// A recorder passes failures on to the test, and keeps the first one for the report.
type recorder struct {
	testing.TB

	mutex sync.Mutex
	first failure
	// lastPanic counts only if it ends the test, because the test may recover from it.
	lastPanic failure
}

func (r *recorder) Error(args ...any) {
	r.TB.Helper()
	r.noteMessage(fmt.Sprintln(args...))
	r.TB.Error(args...)
}

func (r *recorder) Errorf(format string, args ...any) {
	r.TB.Helper()
	r.Error(fmt.Sprintf(format, args...))
}

func (r *recorder) Fatal(args ...any) {
	r.TB.Helper()
	r.Error(args...)
	r.FailNow()
}

func (r *recorder) Fatalf(format string, args ...any) {
	r.TB.Helper()
	r.Fatal(fmt.Sprintf(format, args...))
}

func (r *recorder) noteMessage(message string) {
	r.note(failure{location: readStack().testLine(), Message: strings.TrimSpace(message)})
}

func (r *recorder) note(found failure) {
	r.mutex.Lock()
	defer r.mutex.Unlock()
	if r.first.Message == "" {
		r.first.Message = found.Message
		r.first.location = found.location
	}
}

func (r *recorder) noteFailureDuring(fault int) {
	r.mutex.Lock()
	defer r.mutex.Unlock()
	r.first.During = append(r.first.During, fault)
}

// notePanicDuring takes the value nil if it is unknown.
func (r *recorder) notePanicDuring(fault int, at location, value any) {
	r.mutex.Lock()
	defer r.mutex.Unlock()
	if r.lastPanic.location != at {
		r.lastPanic = failure{location: at}
	}
	r.lastPanic.During = append(r.lastPanic.During, fault)
	if value != nil {
		r.lastPanic.Message = fmt.Sprintf("panic: %v", value)
	}
}

// failure returns nil if the test has passed. It must run in a clean-up, where a panic has not yet failed the test.
func (r *recorder) failure() *failure {
	r.mutex.Lock()
	defer r.mutex.Unlock()
	ending := readStack()
	if !r.Failed() && !ending.isPanicking {
		return nil
	}
	found := r.first
	if found.Message == "" && ending.isUnwinding {
		found.location = ending.testLine()
		if ending.isPanicking && r.lastPanic.location == found.location {
			found = r.lastPanic
		}
	}
	switch {
	case len(found.Message) > maxMessageBytes:
		found.Message = found.Message[:maxMessageBytes]
	case found.Message == "" && ending.isPanicking:
		found.Message = "panic; see the output of `go test`"
	case found.Message == "":
		found.Message = "see the output of `go test`"
	}
	return &found
}
