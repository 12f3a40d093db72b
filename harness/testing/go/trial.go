package stormglass

import (
	"errors"
	"fmt"
	"runtime"
	"runtime/debug"
	"strings"
	"sync"
	"testing"
	"time"
)

// spelling has the code that a remedy quotes.
var spelling = map[string]string{"succeeded": "t.Block(...) == nil", "resets_only": `EachCallWith("reset", body)`}

var errTooOld = errors.New("this program cannot choose the faults of EachCallWith; upgrade the program to the version of this module")

// A Trial is one run of the body of [Storm.EachCall]. It is a testing.TB with failures and clean-ups of its own.
type Trial struct {
	testing.TB

	storm *Storm
	// faults is nil if the test has not chosen any.
	faults *string

	mutex    sync.Mutex
	result   trialResult
	cleanups []func()
}

type trialResult struct {
	failure  *failure
	hasBlock bool
	hasHung  bool
}

func runTrial(storm *Storm, faults *string, body func(*Trial), limit time.Duration) trialResult {
	t := &Trial{TB: storm.recorder.TB, storm: storm, faults: faults}
	hadFailed := t.TB.Failed()
	ended := make(chan struct{})
	go func() {
		defer close(ended)
		t.run(func() { body(t) })
	}()
	timer := time.NewTimer(limit)
	defer timer.Stop()
	select {
	case <-ended:
	case <-timer.C:
		t.update(func() { t.result.hasHung = true })
		t.Errorf("the trial did not end within %v", limit.Round(time.Second))
	}
	if t.TB.Failed() && !hadFailed {
		t.Error("the trial has failed the outer test; see its output")
	}
	return t.current()
}

// run calls step and then the clean-ups, also after FailNow or a panic.
func (t *Trial) run(step func()) {
	hasReturned := false
	defer func() {
		if value := recover(); value != nil {
			t.Errorf("panic: %v\n%s", value, debug.Stack())
		} else if !hasReturned {
			t.Fail()
		}
		if cleanup := t.popCleanup(); cleanup != nil {
			t.run(cleanup)
		}
	}()
	step()
	hasReturned = true
}

func (t *Trial) popCleanup() (cleanup func()) {
	t.update(func() {
		if last := len(t.cleanups) - 1; last >= 0 {
			cleanup = t.cleanups[last]
			t.cleanups = t.cleanups[:last]
		}
	})
	return cleanup
}

func (t *Trial) update(change func()) trialResult {
	t.mutex.Lock()
	defer t.mutex.Unlock()
	change()
	return t.result
}

func (t *Trial) current() trialResult { return t.update(func() {}) }

// Block marks the calls that get the faults. It returns nil if action has succeeded.
// It returns the error of action if the fault has struck; otherwise an error is fatal.
func (t *Trial) Block(action func() error) error {
	must(t, t.enter())
	t.update(func() { t.result.hasBlock = true })
	var left struct{ Struck bool }
	var refusal error
	leave := request{"op": "leave"}
	err := func() error {
		defer func() { refusal = t.call(leave, &left) }()
		err := action()
		if err != nil {
			leave["error"] = shorten(fmt.Sprint(err))
		}
		return err
	}()
	if err != nil && !left.Struck {
		t.Fatal(err)
	}
	must(t, refusal)
	return err
}

func (t *Trial) enter() error {
	fields := request{"op": "block", "spelling": spelling}
	if t.faults != nil {
		fields["faults"] = *t.faults
	}
	var entered struct{ Faults *string }
	if err := t.call(fields, &entered); err != nil {
		return err
	}
	// An older program ignores the field, and would pass the test with fewer faults.
	if t.faults != nil && entered.Faults == nil {
		return errTooOld
	}
	return nil
}

// shorten keeps a message within a line of the protocol.
func shorten(message string) string {
	if len(message) > maxMessageBytes {
		return message[:maxMessageBytes]
	}
	return message
}

func (t *Trial) call(fields request, result any) error {
	// An abandoned trial stops here for good, because its clean-ups would disturb a later one.
	if t.current().hasHung {
		select {}
	}
	return t.storm.deployment.link.call(fields, endLimit, result)
}

// Cleanup registers a function for the end of this trial.
func (t *Trial) Cleanup(cleanup func()) {
	t.update(func() { t.cleanups = append(t.cleanups, cleanup) })
}

// Error fails this trial. Only its first message is kept.
func (t *Trial) Error(args ...any) {
	message := shorten(strings.TrimSpace(fmt.Sprintln(args...)))
	t.update(func() {
		if t.result.failure == nil {
			t.result.failure = &failure{location: readStack().testLine(), Message: message}
		}
	})
}

// Errorf is [Trial.Error] with a format.
func (t *Trial) Errorf(format string, args ...any) { t.Error(fmt.Sprintf(format, args...)) }

// Fatal fails this trial, and ends it.
func (t *Trial) Fatal(args ...any) {
	t.Error(args...)
	runtime.Goexit()
}

// Fatalf is [Trial.Fatal] with a format.
func (t *Trial) Fatalf(format string, args ...any) { t.Fatal(fmt.Sprintf(format, args...)) }

// Fail is [Trial.Error] without a message.
func (t *Trial) Fail() { t.Error("the trial has failed") }

// FailNow is [Trial.Fatal] without a message.
func (t *Trial) FailNow() { t.Fatal("the trial has failed") }

// Failed reports whether this trial has failed.
func (t *Trial) Failed() bool { return t.current().failure != nil }
