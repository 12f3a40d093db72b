package stormglass

import (
	"bufio"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"strings"
	"sync"
	"time"
)

const (
	maxRequestBytes = 1 << 20
	maxStderrBytes  = 8000

	// These limits guard against a process that hangs. Stormglass has its own for recovery and checks.
	abortLimit  = time.Minute
	endLimit    = 15 * time.Minute
	exitLimit   = time.Minute
	signalLimit = 10 * time.Second
	// A fault can have a length of one day.
	callLimit = 25 * time.Hour
)

type request map[string]any

type answer struct {
	ID        int
	Result    json.RawMessage
	Error     *string
	Complaint *int
}

// A link is one process of `stormglass drive`; see harness/testing/PROTOCOL.md.
type link struct {
	command *exec.Cmd
	input   io.WriteCloser
	exited  chan struct{}
	// exitReason is set before exited closes.
	exitReason error

	mutex      sync.Mutex
	lastID     int
	unanswered map[int]chan answer
	complaints []int
}

func openLink(args []string) (*link, error) {
	program := os.Getenv("STORMGLASS")
	if program == "" {
		program = "stormglass"
	}
	// A pipe could fill, and the test's own stderr would keep `go test` waiting after a kill.
	stderr, err := os.CreateTemp("", "stormglass-stderr-")
	if err != nil {
		return nil, fmt.Errorf("%w; set TMPDIR to a writable directory", err)
	}
	_ = os.Remove(stderr.Name())
	l := &link{command: exec.Command(program, args...), exited: make(chan struct{}), unanswered: map[int]chan answer{}}
	if err := l.start(stderr); err != nil {
		stderr.Close()
		return nil, fmt.Errorf("cannot start %q: %w; install Stormglass, or set STORMGLASS to its path", program, err)
	}
	return l, nil
}

func (l *link) start(stderr *os.File) error {
	l.command.Stderr = stderr
	output, err := l.command.StdoutPipe()
	if err != nil {
		return err
	}
	if l.input, err = l.command.StdinPipe(); err != nil {
		return err
	}
	if err := l.command.Start(); err != nil {
		return err
	}
	go l.read(bufio.NewReader(output), stderr)
	return nil
}

func (l *link) read(output *bufio.Reader, stderr *os.File) {
	defer stderr.Close()
	for {
		line, err := output.ReadBytes('\n')
		if err != nil {
			break
		}
		l.deliver(line)
	}
	_ = l.command.Wait()
	l.exitReason = fmt.Errorf("the deployment has stopped (%v)\n%s", l.command.ProcessState, tail(stderr))
	close(l.exited)
}

func (l *link) deliver(line []byte) {
	var received answer
	// A wrapper script can print lines of its own.
	if json.Unmarshal(line, &received) != nil {
		return
	}
	l.mutex.Lock()
	defer l.mutex.Unlock()
	if received.Complaint != nil {
		l.complaints = append(l.complaints, *received.Complaint)
	}
	if caller, ok := l.unanswered[received.ID]; ok {
		delete(l.unanswered, received.ID)
		caller <- received
	}
}

// takeComplaints returns the numbers of the answers since its last call that say that a fault did not happen.
func (l *link) takeComplaints() []int {
	l.mutex.Lock()
	defer l.mutex.Unlock()
	taken := l.complaints
	l.complaints = nil
	return taken
}

func tail(file *os.File) string {
	if _, err := file.Seek(-maxStderrBytes, io.SeekEnd); err != nil {
		_, _ = file.Seek(0, io.SeekStart)
	}
	text, _ := io.ReadAll(file)
	return strings.TrimSpace(string(text))
}

func (l *link) send(fields request) (<-chan answer, error) {
	l.mutex.Lock()
	defer l.mutex.Unlock()
	l.lastID++
	fields["id"] = l.lastID
	line, err := json.Marshal(fields)
	if err != nil {
		return nil, err
	}
	if len(line) >= maxRequestBytes {
		return nil, fmt.Errorf("the arguments of `%s` have more than 1 MiB", fields["op"])
	}
	answered := make(chan answer, 1)
	l.unanswered[l.lastID] = answered
	// A full pipe must not outlast the caller's limit. The file keeps each write whole.
	go l.input.Write(append(line, '\n'))
	return answered, nil
}

// call decodes the answer into result, unless that is nil.
func (l *link) call(fields request, limit time.Duration, result any) error {
	answered, err := l.send(fields)
	if err != nil {
		return err
	}
	timer := time.NewTimer(limit)
	defer timer.Stop()
	select {
	case received := <-answered:
		return received.decode(result)
	case <-l.exited:
		// The process exits right after its last answer.
		if len(answered) > 0 {
			return (<-answered).decode(result)
		}
		return l.exitReason
	case <-timer.C:
		return fmt.Errorf("no answer to `%s` within %v", fields["op"], limit)
	}
}

func (a answer) decode(result any) error {
	if a.Error != nil {
		return errors.New(*a.Error)
	}
	if result == nil {
		return nil
	}
	if err := json.Unmarshal(a.Result, result); err != nil {
		return fmt.Errorf("cannot read the answer: %w; use the same version of the program and this module", err)
	}
	return nil
}

// close ends the run if it is still going, and waits until the process has cleaned up.
func (l *link) close() {
	l.input.Close()
	l.awaitExit(exitLimit)
	// Both do nothing after the exit.
	for _, signal := range []os.Signal{os.Interrupt, os.Kill} {
		_ = l.command.Process.Signal(signal)
		l.awaitExit(signalLimit)
	}
}

func (l *link) awaitExit(limit time.Duration) {
	select {
	case <-l.exited:
	case <-time.After(limit):
	}
}
