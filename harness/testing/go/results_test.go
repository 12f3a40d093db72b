package stormglass_test

import (
	"encoding/json"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
)

func TestCorrectTestsPassWithoutDataRaces(t *testing.T) {
	output := newRunner(t, "TestPass.*", "-race", "-parallel=4").expectExit(0)
	expectText(t, output, "--- PASS: TestPassVerdict", "--- SKIP: TestPassSkip", "warning in TestPassWarning")
}

func TestAPassSaysWhatItTried(t *testing.T) {
	output := newRunner(t, "TestPassEachCall|TestPassAllFaults").expectExit(0)
	expectText(t, output, "Stormglass in TestPassEachCall: ", "Stormglass in TestPassAllFaults: ")
}

func TestAProgramThatIgnoresTheFaultsFailsTheTest(t *testing.T) {
	program, err := filepath.Abs("../tests/old-program")
	check(t, err)
	runner := newRunner(t, "TestLostInOutage")
	runner.Env = append(runner.Env, "REAL_STORMGLASS="+os.Getenv("STORMGLASS"), "STORMGLASS="+program)
	expectText(t, runner.expectExit(1), "upgrade the program")
}

func TestTheReportLeadsWithTheTestAndItsLine(t *testing.T) {
	messages := map[string]string{
		"TestFatal":        "see the output",
		"TestDeferred":     "see the output",
		"TestMessage":      "price 7",
		"TestPanicInBlock": "panic: 42",
		"TestPanic":        "panic; see the output",
		"TestRefusal":      "`when`",
	}
	for name, message := range messages {
		t.Run(name, func(t *testing.T) {
			before, _, _ := strings.Cut(read("testdata/cases/cases_test.go"), "// fails "+name+"\n")
			line := fmt.Sprintf("cases_test.go:%d", strings.Count(before, "\n")+1)
			output := newRunner(t, name).expectExit(1)
			expectText(t, output, "--- FAIL: "+name, line, ": Stormglass\n", "active faults: pause=1h", "report: ")
			report := regexp.MustCompile(`report: (.*)`).FindStringSubmatch(output)[1]
			expectText(t, read(report), name, line)
			var results struct{ Explanation json.RawMessage }
			check(t, json.Unmarshal([]byte(read(filepath.Dir(report)+"/results.json")), &results))
			expectText(t, string(results.Explanation), name, line, message)
		})
	}
}

func TestAFailureSaysWhy(t *testing.T) {
	reasons := map[string]string{
		"TestError":          "active faults: pause=1h",
		"TestRecoveredPanic": "healed",
		"TestNilPanic":       "panic: ",
		"TestDeferredHeal":   "panic: no price",
		"TestHalfDone":       "STORMGLASS_CALL='after:",
		"TestLostInOutage":   "the block ended with no more retries",
		"TestUnknownFault":   "outtage",
		"TestOwnError":       "no price",
		"TestNoBlock":        "tried nothing",
		"TestHang":           "the trial did not end",
		"TestStrict":         "pause",
		"TestUnnoticed":      "nothing could notice",
		"TestAbsorbed":       `EachCallWith("reset", body)`,
		"TestNoTraffic":      "affected no connection",
		"TestUnknownFlag":    "--colour-me",
		"TestNoProgram":      "set STORMGLASS to its path",
		"TestNestedBegin":    "call Begin once",
		"TestLateParallel":   "call t.Parallel before Begin",
	}
	for name, reason := range reasons {
		t.Run(name, func(t *testing.T) { expectText(t, newRunner(t, name).expectExit(1), reason) })
	}
}

func runWithFragileServer(t *testing.T, pattern string) string {
	runner := newRunner(t, pattern)
	server := filepath.Join(runner.dir, "server")
	check(t, exec.Command("go", "build", "-buildvcs=false", "-o", server, "./testdata/server").Run())
	target := runner.write("ledger.toml", fmt.Sprintf("[role.api]\ncommand = %q\nport = 8000\n", server))
	runner.Env = append(runner.Env, "SHARED_TARGET="+target)
	return runner.expectExit(1)
}

func TestAServersPanicFailsOnlyItsTest(t *testing.T) {
	output := runWithFragileServer(t, "TestShared.*")
	expectText(t, output, "PASS: TestSharedFirst", "FAIL: TestSharedSecond", "PASS: TestSharedThird", "ledger is corrupt")
	if strings.Contains(output, "FAIL: Stormglass") {
		t.Errorf("the stop has repeated the failure:\n%s", output)
	}
}

func TestAServersPanicOutsideTestsFailsThePackage(t *testing.T) {
	expectText(t, runWithFragileServer(t, "TestOutside"), "PASS: TestOutside", "FAIL: Stormglass", "ledger is corrupt")
}
