package main

import (
	"os/exec"
	"testing"
)

// Needs `stormglass` in PATH. A failure prints its seed and the path of its report.
func TestTheRegisterIsLinearizable(t *testing.T) {
	command := exec.Command("stormglass", "explore", "target.toml", "--seeds", "20", "--faults", "all")
	if output, err := command.CombinedOutput(); err != nil {
		t.Fatalf("%v\n%s", err, output)
	}
}
