package stormglass_test

import "testing"

func TestAnotherSystemSkipsExceptInCI(t *testing.T) {
	const reason = "Stormglass needs Linux, and this is darwin"
	run := func(pattern string, code int, variables ...string) string {
		runner := newRunner(t, pattern, "-ldflags=-X stormglass.system=darwin")
		runner.Env = append(runner.Env, "STORMGLASS=")
		runner.Env = append(runner.Env, variables...)
		return runner.expectExit(code)
	}
	output := run("TestFatal|TestNestedBegin|TestSharedFirst", 0, "CI=", "SHARED_TARGET=redis")
	expectText(t, output, reason, "SKIP: TestFatal", "SKIP: TestNestedBegin", "SKIP: TestSharedFirst")
	expectText(t, run("TestFatal", 1, "CI=true"), reason, "because CI is set")
}
