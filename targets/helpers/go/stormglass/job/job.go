// Package job reports the attempts of a job function to Stormglass.
//
// It is apart from package stormglass, which redirects the standard output of every program that
// imports it. It needs Go 1.19 and no modules. See docs/reference/clients.md of Stormglass.
package job

import (
	"fmt"
	"io"
	"net"
	"os"
)

const confirmation = "ok\n"

// Attempt is one attempt at a job.
type Attempt struct{ skipped bool }

// Skip says that this job already had its effect, so that this attempt has none.
func (a *Attempt) Skip() { a.skipped = true }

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
