// Package job reports the attempts of a job function to Stormglass.
//
// It is apart from package stormglass, which redirects the standard output of every program that
// imports it. It needs Go 1.19 and no modules. See targets/helpers/README.md of Stormglass.
package job

import (
	"encoding/json"
	"fmt"
	"io"
	"log"
	"net"
	"os"
	"path/filepath"
	"runtime"
	"runtime/debug"
	"strings"
)

const confirmation = "ok\n"

// Attempt is one attempt at a job.
type Attempt struct{ skipped bool }

// Skip says that this job already had its effect, so that this attempt has none.
func (a *Attempt) Skip() { a.skipped = true }

// Violation reports that the system has broken one of your rules, which makes the run invalid. It
// returns, and the job goes on. Outside of a Stormglass run, it only logs the message.
func Violation(message string) {
	_, file, line, _ := runtime.Caller(1)
	broken := newNotice("violation", message, file, line)
	log.Printf("violation at %s:%d: %s", broken.File, broken.Line, broken.Message)
	if connection, err := net.Dial("tcp", os.Getenv("STORMGLASS_JOBS")); err == nil {
		defer connection.Close()
		broken.send(connection)
	}
}

// Run reports one attempt at a job: put the work of the job function in work. Outside of a
// Stormglass run, it only calls work.
func Run(id int64, work func(*Attempt) error) error {
	var attempt Attempt
	address := os.Getenv("STORMGLASS_JOBS")
	if address == "" {
		return work(&attempt)
	}
	// Stormglass delays its answers on purpose, so there is no timeout.
	connection, err := net.Dial("tcp", address)
	if err != nil {
		return err
	}
	defer connection.Close()
	if err := report(connection, fmt.Sprintf("start %d", id)); err != nil {
		return err
	}
	end := "failed"
	// This also runs after a panic. The work is over, so a report that fails must not change its outcome.
	defer func() { _ = report(connection, end) }()
	defer func() {
		if bug := recover(); bug != nil {
			if broken, ok := assertionOf(bug); ok {
				broken.send(connection)
			}
			panic(bug)
		}
	}()
	if err := work(&attempt); err != nil {
		return err
	}
	end = "done"
	if attempt.skipped {
		end = "skipped"
	}
	return nil
}

func report(connection net.Conn, line string) error {
	if _, err := io.WriteString(connection, line+"\n"); err != nil {
		return err
	}
	answer := make([]byte, len(confirmation))
	if _, err := io.ReadFull(connection, answer); err != nil || string(answer) != confirmation {
		return fmt.Errorf("no confirmation of `%s` from Stormglass", line)
	}
	return nil
}

// A notice reports a broken rule.
type notice struct {
	Event   string `json:"event"`
	Message string `json:"message"`
	File    string `json:"file"`
	Line    int    `json:"line"`
}

func newNotice(event, message, file string, line int) notice {
	// Stormglass keeps less than this, after it has masked the secrets.
	return notice{Event: event, Message: fmt.Sprintf("%.10000s", message), File: filepath.Base(file), Line: line}
}

// assertionOf returns the notice for a panic with a string in your own module, which is how Go asserts.
// Only a deferred function can call it.
func assertionOf(bug any) (notice, bool) {
	message, isText := bug.(string)
	callers := make([]uintptr, 32)
	frames := runtime.CallersFrames(callers[:runtime.Callers(1, callers)])
	helper, more := frames.Next()
	for frame, isBelowPanic := helper, false; isText && more; {
		frame, more = frames.Next()
		if isBelowPanic && !strings.HasPrefix(frame.Function, "log.") {
			isOwn := frame.File != helper.File && isInMainModule(frame.Function)
			return newNotice("assertion", message, frame.File, frame.Line), isOwn
		}
		isBelowPanic = isBelowPanic || frame.Function == "runtime.gopanic"
	}
	return notice{}, false
}

func isInMainModule(function string) bool {
	build, ok := debug.ReadBuildInfo()
	return strings.HasPrefix(function, "main.") ||
		ok && (strings.HasPrefix(function, build.Main.Path+"/") || strings.HasPrefix(function, build.Main.Path+"."))
}

func (n notice) send(connection net.Conn) {
	line, _ := json.Marshal(n) // Strings and numbers always have an encoding.
	_ = report(connection, string(line))
}
