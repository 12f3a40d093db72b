package stormglass

import (
	"runtime"
	"runtime/debug"
	"strings"
)

const (
	maxFrames     = 512
	maxStackBytes = 4 << 20
)

type location struct {
	File string `json:"file,omitempty"`
	Line int    `json:"line,omitempty"`
}

// A stack says why the goroutine is running. Package testing has no hook for failures, but deferred calls and
// clean-ups run on top of the frames that have called t.FailNow or panic.
type stack struct {
	isUnwinding bool
	isPanicking bool
	// frames begin at the cause of the unwinding, or else at the caller.
	frames []runtime.Frame
}

func readStack() stack {
	counters := make([]uintptr, maxFrames)
	count := runtime.Callers(1, counters)
	frames := runtime.CallersFrames(counters[:count])
	var found stack
	for {
		frame, more := frames.Next()
		switch frame.Function {
		case "runtime.gopanic":
			found = stack{isUnwinding: true, isPanicking: true}
		case "runtime.Goexit":
			found = stack{isUnwinding: true}
		case "testing.tRunner":
			return found
		default:
			found.frames = append(found.frames, frame)
		}
		if !more {
			return found
		}
	}
}

// testLine returns the innermost line of the test function or its closures, and so leaves out helpers.
func (s stack) testLine() location {
	var found location
	test := ""
	for i := len(s.frames) - 1; i >= 0; i-- {
		frame := s.frames[i]
		if test == "" && strings.HasSuffix(frame.File, "_test.go") {
			test = frame.Function
		}
		if strings.HasPrefix(frame.Function+".", test+".") {
			found = location{File: frame.File, Line: frame.Line}
		}
	}
	return found
}

// currentGoroutine returns the words that begin its stack trace, such as "goroutine 7 ".
func currentGoroutine() string {
	header, _, _ := strings.Cut(string(debug.Stack()), "[")
	return header
}

func waitsInParallel(goroutine string) bool {
	traces := make([]byte, maxStackBytes)
	length := runtime.Stack(traces, true)
	for _, trace := range strings.Split(string(traces[:length]), "\n\n") {
		if strings.HasPrefix(trace, goroutine) {
			return strings.Contains(trace, "testing.(*T).Parallel(")
		}
	}
	return false
}
