package stormglass

import (
	"fmt"
	"time"
)

// maxTrials guards against a process that never says stop. Stormglass has a lower limit.
const maxTrials = 10_000

// EachCall runs body without a fault, and then with each request and each answer of its [Trial.Block] lost.
// The body sets up its data, calls Block once, and checks what must hold. It fails through its own t.
// If none of these faults ends the block with an error, the others of [Storm.EachCallWith] follow.
func (s *Storm) EachCall(body func(t *Trial)) {
	s.T.Helper()
	s.runTrials(nil, body)
}

// EachCallWith is [Storm.EachCall] with a choice of faults. "all" tries every way in which a call fails.
// Otherwise, list some of "reset,error,cut,outage,reconnect,late".
// "outage=2s", "late=500ms" and "all=2s" limit how long the faults last.
func (s *Storm) EachCallWith(faults string, body func(t *Trial)) {
	s.T.Helper()
	s.runTrials(&faults, body)
}

func (s *Storm) runTrials(faults *string, body func(t *Trial)) {
	s.T.Helper()
	var failures []*failure
	limit := callLimit
	for len(failures) < maxTrials {
		result := runTrial(s, faults, body, limit)
		if s.T.Skipped() {
			s.T.SkipNow()
		}
		if len(failures) == 0 && !result.hasBlock {
			s.failWith(result.failure)
			s.T.Fatal("stormglass: EachCall tried nothing; mark the calls with t.Block")
		}
		failures = append(failures, result.failure)
		var order struct {
			Again  bool
			Limit  float64
			Failed int
		}
		s.call(request{"op": "trial", "failure": result.failure, "hung": result.hasHung}, &order)
		if !order.Again {
			// If no trial has failed, this is the first one.
			s.failWith(failures[order.Failed])
			return
		}
		limit = time.Duration(order.Limit * float64(time.Second))
	}
	s.T.Fatalf("stormglass has asked for more than %d trials", maxTrials)
}

func (s *Storm) failWith(found *failure) {
	s.T.Helper()
	if found == nil {
		return
	}
	s.recorder.note(*found)
	place := ""
	if found.File != "" {
		place = fmt.Sprintf("%s:%d: ", found.File, found.Line)
	}
	s.T.Fatal(place + found.Message)
}
