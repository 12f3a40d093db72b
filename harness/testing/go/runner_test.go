package stormglass_test

import (
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
)

// A runner is one `go test` of testdata/cases.
type runner struct {
	*exec.Cmd
	t   *testing.T
	dir string
}

func newRunner(t *testing.T, pattern string, flags ...string) runner {
	dir := t.TempDir()
	args := []string{"test", "./testdata/cases", "-v", "-vet=off", "-count=1", "-timeout=90s", "-run=^(" + pattern + ")$"}
	// A shell's background jobs ignore SIGINT, and their children inherit that.
	command := exec.Command("env", "--default-signal=INT", "go")
	command.Args = append(command.Args, args...)
	command.Args = append(command.Args, flags...)
	// A killed `go` leaves its build directory.
	command.Env = append(os.Environ(), "CASE_DIR="+dir, "GOTMPDIR="+dir)
	command.SysProcAttr = &syscall.SysProcAttr{Setpgid: true}
	return runner{Cmd: command, t: t, dir: dir}
}

func (r runner) expectExit(code int) string {
	r.t.Helper()
	output, err := r.CombinedOutput()
	if r.ProcessState.ExitCode() != code {
		r.t.Fatalf("expected exit code %d, got %v:\n%s", code, err, output)
	}
	return string(output)
}

func (r runner) write(name, text string) string {
	path := filepath.Join(r.dir, name)
	check(r.t, os.WriteFile(path, []byte(text), 0o600))
	return path
}

// read returns "" for a file that is missing, such as that of a process which has just exited.
func read(path string) string {
	text, _ := os.ReadFile(path)
	return string(text)
}

func check(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func expectText(t *testing.T, text string, parts ...string) {
	t.Helper()
	for _, part := range parts {
		if !strings.Contains(text, part) {
			t.Fatalf("%q is missing from:\n%s", part, text)
		}
	}
}
