package stormglass

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"sync"
	"testing"
)

const (
	protocol = 1
	heading  = "Stormglass"
)

// A Deployment is a running system that tests share, one at a time.
type Deployment struct {
	Nodes []string

	isSkipped bool
	link      *link
	turns     turns
	stopOnce  sync.Once
	stopError error
}

// Start deploys a target for this test alone, and stops it when the test ends.
// The target is a built-in one such as "redis", a target file, or a Compose file or directory.
// It can also name built-in and running servers, as in "db=postgres cache=env:REDIS_URL pay=http://127.0.0.1:8123/v1".
func Start(t testing.TB, target string, options ...Option) *Storm {
	t.Helper()
	deployment, err := Deploy(target, options...)
	must(t, err)
	deployment.skipIfUnsupported(t)
	t.Cleanup(deployment.link.close)
	return begin(t, deployment, stopAtEnd)
}

// Share deploys a target for the subtests of t, and stops it after the last one.
func Share(t testing.TB, target string, options ...Option) *Deployment {
	t.Helper()
	deployment, err := Deploy(target, options...)
	must(t, err)
	deployment.skipIfUnsupported(t)
	t.Cleanup(func() {
		t.Helper()
		if err := deployment.Stop(); err != nil {
			t.Errorf("%s\n%v", heading, err)
		}
	})
	return deployment
}

// Deploy deploys a target outside a test, as in TestMain. End it with [Deployment.Run] or [Deployment.Stop].
// Where fault tests are skipped, it starts nothing, and [Deployment.Begin] skips each test.
func Deploy(target string, options ...Option) (*Deployment, error) {
	if !isSupported() {
		return skippedDeployment()
	}
	// `go test` discards a cached result when a file changes that the test has looked at.
	_, _ = os.Stat(target)
	link, err := openLink(arguments(target, options))
	if err != nil {
		return nil, err
	}
	var started struct{ Nodes []string }
	err = link.call(request{"op": "start", "protocol": protocol, "watch": runners()}, callLimit, &started)
	if err != nil {
		link.close()
		return nil, err
	}
	return &Deployment{Nodes: started.Nodes, link: link}, nil
}

// runners finds `go test`, whose test binaries outlive it after SIGKILL. Another parent may exit on purpose.
func runners() []int {
	parent := os.Getppid()
	program, _ := os.Readlink(fmt.Sprintf("/proc/%d/exe", parent))
	if filepath.Base(program) == "go" {
		return []int{parent}
	}
	return []int{}
}

// Begin waits until no other test uses the deployment, and gives it to t, healed. Call t.Parallel before it.
func (d *Deployment) Begin(t testing.TB) *Storm {
	t.Helper()
	d.skipIfUnsupported(t)
	must(t, d.turns.take(t.Name()))
	t.Cleanup(d.turns.release)
	return begin(t, d, keepRunning)
}

// Endpoint is [Storm.Endpoint] for set-up outside a test.
func (d *Deployment) Endpoint(name ...string) (Endpoint, error) {
	var endpoint Endpoint
	if d.isSkipped {
		return endpoint, ErrSkipped
	}
	if len(name) > 1 {
		return endpoint, fmt.Errorf("expected at most one name, got %q", name)
	}
	fields := request{"op": "address"}
	if len(name) == 1 {
		fields["name"] = name[0]
	}
	err := d.link.call(fields, callLimit, &endpoint)
	return endpoint, err
}

// Run runs the tests, stops the deployment, and returns the code for os.Exit.
func (d *Deployment) Run(m *testing.M) int {
	code := m.Run()
	if err := d.Stop(); err != nil {
		fmt.Printf("FAIL: %s\n%v\n", heading, err)
		return 1
	}
	return code
}

// Stop ends the run. It returns the failures that no test has reported, such as a violation in the workload.
func (d *Deployment) Stop() error {
	if d.isSkipped {
		return nil
	}
	d.stopOnce.Do(func() {
		defer d.link.close()
		var result outcome
		d.stopError = d.link.call(request{"op": "stop"}, endLimit, &result)
		if d.stopError == nil && !result.Passed {
			d.stopError = errors.New(result.Text)
		}
	})
	return d.stopError
}

func must(t testing.TB, err error) {
	t.Helper()
	if err != nil {
		t.Fatalf("stormglass: %v", err)
	}
}
