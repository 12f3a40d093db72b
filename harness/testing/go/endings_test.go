package stormglass_test

import (
	"fmt"
	"net/netip"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"
)

type ending struct {
	name, fault, sharedTarget string
	flags                     []string
	// The order goes to the test before cause runs.
	order  string
	cause  func(runner, worker int) error
	output []string
}

func interruptGroup(runner, _ int) error { return syscall.Kill(-runner, syscall.SIGINT) }
func killGroup(runner, _ int) error      { return syscall.Kill(-runner, syscall.SIGKILL) }
func killRunner(runner, _ int) error     { return syscall.Kill(runner, syscall.SIGKILL) }
func killWorker(_, worker int) error     { return syscall.Kill(worker, syscall.SIGKILL) }

func TestAnEndingLeavesNothing(t *testing.T) {
	endings := []ending{
		{name: "failure", fault: "partition", order: "fail", output: []string{"active faults: partition"}},
		{name: "panic in a goroutine", fault: "pause", order: "panic", output: []string{"panic: as ordered"}},
		{name: "timeout", fault: "pause=1h", order: "heal", flags: []string{"-timeout=10s"},
			output: []string{"test timed out", "has not healed: pause=1h"}},
		{name: "Ctrl-C", fault: "pause=1h", order: "heal", cause: interruptGroup},
		{name: "Ctrl-C when shared", fault: "network:lag=1s", sharedTarget: "redis", cause: interruptGroup},
		{name: "SIGKILL of the test binary", fault: "pause", cause: killWorker},
		{name: "SIGKILL of go test", fault: "pause=1h", order: "heal", cause: killRunner},
		{name: "SIGKILL of the group when shared", fault: "kill", sharedTarget: "redis", cause: killGroup},
	}
	for _, ending := range endings {
		t.Run(ending.name, ending.run)
	}
}

func (e ending) run(t *testing.T) {
	runner := newRunner(t, "TestEnding", e.flags...)
	runner.Env = append(runner.Env, "FAULT="+e.fault, "SHARED_TARGET="+e.sharedTarget)
	output, err := os.Create(runner.dir + "/output")
	check(t, err)
	defer output.Close()
	runner.Stdout = output
	check(t, runner.Start())
	// The runner is reaped last, so its id still names this group.
	defer runner.Wait()
	defer killGroup(runner.Process.Pid, 0)

	var worker int
	var address string
	await(t, "the fault", func() bool {
		_, err := fmt.Sscanf(read(runner.dir+"/ready"), "%d %s\n", &worker, &address)
		return err == nil
	})
	processes := marked(runner.dir)
	if len(processes) < 3 || !listens(address) && e.fault != "kill" {
		t.Fatalf("cannot see the deployment at %s among the processes %v", address, processes)
	}
	runner.write("order", e.order)
	if e.cause != nil {
		check(t, e.cause(runner.Process.Pid, worker))
	}

	for process := range processes {
		await(t, "the exit of "+read(process+"/cmdline"), func() bool { return read(process+"/cmdline") == "" })
	}
	await(t, "the exit of later processes", func() bool { return len(marked(runner.dir)) == 0 })
	await(t, "the closing of "+address, func() bool { return !listens(address) })
	if strings.Contains(read("/proc/self/mountinfo"), runner.dir) {
		t.Error("a mount is left")
	}
	expectText(t, read(output.Name()), e.output...)
}

// marked returns the processes of one runner. It includes descendants, because Redis overwrites its environment.
func marked(dir string) map[string]bool {
	all, _ := filepath.Glob("/proc/[0-9]*")
	children := map[string][]string{}
	var queue []string
	for _, process := range all {
		_, status, _ := strings.Cut(read(process+"/status"), "PPid:\t")
		parent, _, _ := strings.Cut(status, "\n")
		children[parent] = append(children[parent], process)
		if strings.Contains(read(process+"/environ"), "CASE_DIR="+dir+"\x00") {
			queue = append(queue, process)
		}
	}
	found := map[string]bool{}
	for i := 0; i < len(queue); i++ {
		found[queue[i]] = true
		queue = append(queue, children[filepath.Base(queue[i])]...)
	}
	return found
}

// listens does not connect, because another program may have the port by now.
func listens(address string) bool {
	port := netip.MustParseAddrPort(address).Port()
	return strings.Contains(read("/proc/net/tcp"), fmt.Sprintf(":%04X 00000000:0000 0A", port))
}

func await(t *testing.T, event string, condition func() bool) {
	t.Helper()
	deadline := time.Now().Add(45 * time.Second)
	for !condition() {
		if time.Now().After(deadline) {
			t.Fatalf("timed out waiting for %s", event)
		}
		time.Sleep(50 * time.Millisecond)
	}
}
