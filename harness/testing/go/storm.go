package stormglass

import (
	"errors"
	"fmt"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"
)

const (
	conditionPoll = 50 * time.Millisecond
	timeoutNotice = time.Second
)

type lifetime int

const (
	stopAtEnd lifetime = iota
	keepRunning
)

// A Storm is a running system in one test. Any goroutine may call it until the test ends.
// A call that fails acts like t.Fatal: it fails the test and ends the calling goroutine.
type Storm struct {
	Nodes []string
	// T is the test. Fail through it, as in require.NoError(storm.T, err), to put the message into the report.
	T testing.TB

	recorder   *recorder
	deployment *Deployment
	hasEnded   atomic.Bool

	mutex  sync.Mutex
	faults []*Fault
}

func begin(t testing.TB, deployment *Deployment, after lifetime) *Storm {
	t.Helper()
	must(t, deployment.link.call(request{"op": "begin", "name": t.Name()}, callLimit, nil))
	deployment.link.takeComplaints()
	recorder := &recorder{TB: t}
	storm := &Storm{Nodes: deployment.Nodes, T: recorder, recorder: recorder, deployment: deployment}
	storm.announceTimeout(t)
	t.Cleanup(func() {
		t.Helper()
		storm.end(t, after)
	})
	return storm
}

// announceTimeout names the faults beforehand, because `go test -timeout` runs no clean-ups and drops the test's log.
func (s *Storm) announceTimeout(t testing.TB) {
	timed, ok := t.(interface{ Deadline() (time.Time, bool) })
	if !ok {
		return
	}
	deadline, ok := timed.Deadline()
	if !ok {
		return
	}
	timer := time.AfterFunc(time.Until(deadline)-timeoutNotice, func() {
		var texts []string
		for _, fault := range s.unhealed() {
			texts = append(texts, fault.text)
		}
		if len(texts) > 0 {
			fmt.Printf("%s: %s is about to time out, and has not healed: %s\n", heading, t.Name(), strings.Join(texts, ", "))
		}
	})
	t.Cleanup(func() { timer.Stop() })
}

func (s *Storm) end(t testing.TB, after lifetime) {
	t.Helper()
	failure := s.recorder.failure()
	// A call that fails is fatal, so only a skipped test can expect a complaint.
	expected := []int{}
	if failure == nil && t.Skipped() {
		s.discardFaults()
		expected = append(expected, s.deployment.link.takeComplaints()...)
	}
	s.hasEnded.Store(true)
	var result outcome
	fields := request{"op": "end", "failure": failure, "stop": after == stopAtEnd, "expected": expected}
	err := s.deployment.link.call(fields, endLimit, &result)
	for _, text := range result.Warnings {
		// Only -v shows the log of a test that has passed.
		fmt.Printf("%s warning in %s: %s\n", heading, t.Name(), text)
	}
	if result.Summary != "" {
		fmt.Printf("%s in %s: %s\n", heading, t.Name(), result.Summary)
	}
	switch {
	case err != nil:
		t.Errorf("%s\n%v", heading, err)
	case !result.Passed:
		t.Errorf("%s\n%s", heading, result.Text)
	case result.Text != "":
		t.Logf("%s\n%s", heading, result.Text)
	}
}

func (s *Storm) call(fields request, result any) {
	s.T.Helper()
	// The deployment may belong to the next test by now.
	if s.hasEnded.Load() {
		must(s.T, errors.New("the test has ended; wait for its goroutines before it returns"))
	}
	must(s.T, s.deployment.link.call(fields, callLimit, result))
}

// Endpoint says where the test reaches a role, a service, a node or "primary".
// A single service needs no name. Add ":PORT" for another port than its usual one.
func (s *Storm) Endpoint(name ...string) Endpoint {
	s.T.Helper()
	endpoint, err := s.deployment.Endpoint(name...)
	must(s.T, err)
	return endpoint
}

// Address returns the endpoint as "127.0.0.1:PORT".
func (s *Storm) Address(name ...string) string {
	s.T.Helper()
	return s.Endpoint(name...).Address
}

// URL returns the endpoint's URL, with the login if the target has one.
func (s *Storm) URL(name ...string) string {
	s.T.Helper()
	return s.Endpoint(name...).URL
}

// Recover heals all faults, and waits until every server is ready and a failover has ended.
func (s *Storm) Recover() {
	s.T.Helper()
	s.Heal()
	s.restore("recover")
}

// Verdict stops the servers and checks the workload. The test must then assert on the result itself.
func (s *Storm) Verdict() Verdict {
	s.T.Helper()
	var verdict Verdict
	s.call(request{"op": "verdict"}, &verdict)
	verdict.Valid = verdict.Verdict == "valid"
	return verdict
}

// Eventually calls condition until it holds, and fails the test after the limit. It does not interrupt a call.
func (s *Storm) Eventually(within time.Duration, condition func() bool) {
	s.T.Helper()
	deadline := time.Now().Add(within)
	for !condition() {
		if time.Now().After(deadline) {
			s.T.Fatalf("the condition did not hold within %v", within)
		}
		time.Sleep(conditionPoll)
	}
}
