// Tests as a user writes them. Many fail or hang on purpose; the module's tests run them and read the results.
package cases

import (
	"fmt"
	"log"
	"net"
	"os"
	"strings"
	"sync"
	"testing"
	"time"

	"stormglass"
)

var (
	out    = stormglass.Out(os.Getenv("CASE_DIR") + "/runs")
	shared *stormglass.Deployment
)

func TestMain(m *testing.M) {
	target := os.Getenv("SHARED_TARGET")
	if target == "" {
		os.Exit(m.Run())
	}
	var err error
	if shared, err = stormglass.Deploy(target, out); err != nil {
		log.Fatal(err)
	}
	os.Exit(shared.Run(m))
}

func ask(address, command string) string {
	connection, err := net.Dial("tcp", address)
	if err != nil {
		return ""
	}
	defer connection.Close()
	fmt.Fprintf(connection, "%s\r\n", command)
	var reply string
	fmt.Fscanln(connection, &reply)
	return reply
}

func expect(t testing.TB, got, want any) {
	t.Helper()
	if got != want {
		t.Fatalf("got %v, want %v", got, want)
	}
}

func TestPassHealing(t *testing.T) {
	t.Parallel()
	storm := stormglass.Start(t, "redis", out, stormglass.Opt("appendfsync", "always"), stormglass.NotStrict())
	address := storm.Address()
	expect(t, strings.Contains(storm.URL("n1"), address), true)
	storm.Fault("kill", func() { expect(t, ask(address, "PING"), "") })
	storm.Recover()
	pause := storm.Inject("pause")
	expect(t, pause.Nodes[0], storm.Nodes[0])
	expect(t, len(pause.Evidence) > 0, true)
	pause.Heal()
	pause.Heal()
	expect(t, ask(address, "PING"), "+PONG")
}

func TestPassGoroutines(t *testing.T) {
	t.Parallel()
	storm := stormglass.Start(t, "redis", out)
	var group sync.WaitGroup
	for i := 0; i < 20; i++ {
		group.Add(1)
		go func() {
			defer group.Done()
			expect(t, ask(storm.Address(), "PING"), "+PONG")
		}()
	}
	group.Wait()
}

func TestPassTurns(t *testing.T) {
	redis := stormglass.Share(t, "redis", out, stormglass.NotStrict())
	for _, fault := range []string{"pause", "kill", "pause=1h"} {
		fault := fault
		t.Run(fault, func(t *testing.T) {
			t.Parallel()
			storm := redis.Begin(t)
			expect(t, ask(storm.Address(), "PING"), "+PONG")
			storm.Inject(fault)
		})
	}
}

func TestPassVerdict(t *testing.T) {
	storm := stormglass.Start(t, "redis", out, stormglass.Workload("register"), stormglass.Nodes(1))
	storm.Eventually(time.Minute, func() bool { return ask(storm.Address(), "DBSIZE") != ":0" })
	storm.Inject("pause=100ms").Heal()
	expect(t, storm.Verdict().Valid, true)
}

func TestPassSkip(t *testing.T) {
	stormglass.Start(t, "redis", out).Inject("network:reset=100%")
	t.Skip()
}

func TestPassSkipBeforeRecovery(t *testing.T) {
	storm := stormglass.Start(t, "redis", out)
	defer storm.Recover()
	storm.Inject("network:reset=100%")
	t.Skip()
}

func TestDeferredHeal(t *testing.T) {
	storm := stormglass.Start(t, "redis", out)
	defer storm.Recover()
	storm.Inject("network:reset=100%")
	panic("no price")
}

func TestFatal(t *testing.T) {
	storm := stormglass.Start(t, "redis", out)
	storm.Fault("pause=1h", func() {
		expect(t, 1, 2) // fails TestFatal
	})
}

func TestDeferred(t *testing.T) {
	defer stormglass.Start(t, "redis", out).Inject("pause=1h").Heal()
	t.Fatal("no price") // fails TestDeferred
}

func TestMessage(t *testing.T) {
	storm := stormglass.Start(t, "redis", out)
	storm.Inject("pause=1h")
	storm.T.Errorf("price %d", 7) // fails TestMessage
	storm.Heal()
}

func TestPanicInBlock(t *testing.T) {
	stormglass.Start(t, "redis", out).Fault("pause=1h", func() {
		panic(6 * 7) // fails TestPanicInBlock
	})
}

func TestPanic(t *testing.T) {
	stormglass.Start(t, "redis", out).Inject("pause=1h")
	panic("no price") // fails TestPanic
}

func TestRefusal(t *testing.T) {
	storm := stormglass.Start(t, "redis", out)
	storm.Inject("pause=1h")
	storm.Inject("kill", stormglass.When("soon")) // fails TestRefusal
}

func TestError(t *testing.T) {
	stormglass.Start(t, "redis", out).Fault("pause=1h", func() { t.Error("no price") })
}

func TestRecoveredPanic(t *testing.T) {
	storm := stormglass.Start(t, "redis", out)
	func() {
		defer func() { recover() }()
		storm.Fault("pause", func() { panic("expected") })
	}()
	panic("another")
}

func TestNilPanic(t *testing.T) {
	stormglass.Start(t, "redis", out).Fault("pause", func() { panic(nil) })
}

func TestNoTraffic(t *testing.T) { stormglass.Start(t, "redis", out).Inject("network:reset=100%") }

func TestUnknownFlag(t *testing.T) { stormglass.Start(t, "redis", stormglass.Args("--colour-me")) }

func TestNoProgram(t *testing.T) {
	t.Setenv("STORMGLASS", t.TempDir()+"/missing")
	stormglass.Start(t, "redis")
}

func TestNestedBegin(t *testing.T) {
	redis := stormglass.Share(t, "redis", out)
	redis.Begin(t)
	t.Run("inner", func(t *testing.T) { redis.Begin(t) })
}

func TestLateParallel(t *testing.T) {
	redis := stormglass.Share(t, "redis", out)
	for _, name := range []string{"first", "second"} {
		t.Run(name, func(t *testing.T) {
			redis.Begin(t)
			t.Parallel()
		})
	}
}

func TestSharedFirst(t *testing.T)  { expect(t, ask(shared.Begin(t).Address(), "PING"), "+PONG") }
func TestSharedSecond(t *testing.T) { ask(shared.Begin(t).Address(), "PANIC") }
func TestSharedThird(t *testing.T)  { expect(t, ask(shared.Begin(t).Address(), "PING"), "+PONG") }

func TestOutside(t *testing.T) {
	endpoint, err := shared.Endpoint()
	expect(t, err, nil)
	ask(endpoint.Address, "PANIC")
}

// TestEnding publishes its process and address during a fault, and waits for an order.
func TestEnding(t *testing.T) {
	var storm *stormglass.Storm
	if shared != nil {
		storm = shared.Begin(t)
	} else {
		storm = stormglass.Start(t, "redis", out)
	}
	dir := os.Getenv("CASE_DIR")
	ready := fmt.Sprintln(os.Getpid(), storm.Address())
	storm.Fault(os.Getenv("FAULT"), func() {
		expect(t, os.WriteFile(dir+"/ready", []byte(ready), 0o600), nil)
		storm.Eventually(time.Minute, func() bool {
			order, _ := os.ReadFile(dir + "/order")
			switch string(order) {
			case "fail":
				t.Fatal("as ordered")
			case "panic":
				go panic("as ordered")
			}
			return string(order) == "heal"
		})
	})
}
