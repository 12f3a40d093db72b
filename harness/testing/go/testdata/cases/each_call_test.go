package cases

import (
	"errors"
	"testing"

	"stormglass"
)

func send(address string, commands ...string) error {
	for _, command := range commands {
		if ask(address, command) == "" {
			return errors.New("connection lost")
		}
	}
	return nil
}

func checkPair(t *testing.T, write func(address string) error) {
	storm := stormglass.Start(t, "redis", out)
	address := storm.Address()
	storm.EachCall(func(t *stormglass.Trial) {
		expect(t, ask(address, "DBSIZE"), ":0")
		t.Cleanup(func() { ask(address, "FLUSHALL") })
		t.Block(func() error { return write(address) })
		expect(t, ask(address, "EXISTS a"), ask(address, "EXISTS b"))
	})
}

func TestPassEachCall(t *testing.T) {
	checkPair(t, func(address string) error { return send(address, "MSET a 1 b 1") })
}

func TestPassSkipInBlock(t *testing.T) {
	checkPair(t, func(string) error { t.Skip(); return nil })
}

func TestHalfDone(t *testing.T) {
	checkPair(t, func(address string) error { return send(address, "SET a 1", "INCR b") })
}

func TestOwnError(t *testing.T) { checkPair(t, func(string) error { return errors.New("no price") }) }

func TestNoBlock(t *testing.T) {
	stormglass.Start(t, "redis", out).EachCall(func(*stormglass.Trial) {})
}

func TestHang(t *testing.T) {
	checkPair(t, func(address string) error {
		if send(address, "MSET a 1 b 1") != nil && ask(address, "DBSIZE") == ":0" {
			select {}
		}
		return nil
	})
}

// sendTwice hides a single fault, like a driver.
func sendTwice(address, command string) error {
	for attempt := 0; attempt < 2; attempt++ {
		if reply := ask(address, command); reply == "+OK" || reply == ":0" || reply == ":1" {
			return nil
		}
	}
	return errors.New("no more retries")
}

func move(address, first, second string) func(*stormglass.Trial) {
	return func(t *stormglass.Trial) {
		ask(address, "FLUSHALL")
		ask(address, "SET a 1")
		err := t.Block(func() error {
			if err := sendTwice(address, first); err != nil {
				return err
			}
			return sendTwice(address, second)
		})
		if err == nil {
			expect(t, ask(address, "EXISTS b"), ":1")
		}
		expect(t, ask(address, "EXISTS a b") == ":0", false)
	}
}

func TestPassAllFaults(t *testing.T) {
	storm := stormglass.Start(t, "redis", out)
	storm.EachCallWith("all=200ms", move(storm.Address(), "SET b 1", "DEL a"))
}

func TestAbsorbed(t *testing.T) {
	storm := stormglass.Start(t, "redis", out)
	storm.EachCall(move(storm.Address(), "DEL a", "SET b 1"))
}

func TestLostInOutage(t *testing.T) {
	storm := stormglass.Start(t, "redis", out)
	storm.EachCallWith("reset,outage", move(storm.Address(), "DEL a", "SET b 1"))
}

func TestUnknownFault(t *testing.T) {
	storm := stormglass.Start(t, "redis", out)
	storm.EachCallWith("outtage", move(storm.Address(), "SET b 1", "DEL a"))
}

func TestPassEvidence(t *testing.T) {
	storm := stormglass.Start(t, "redis", out, stormglass.Strict(), stormglass.LogIgnore("a", "b"))
	reset := storm.Inject("network:reset", stormglass.When("after:call"))
	ask(storm.Address(), "INCR n")
	reset.Heal()
	expect(t, reset.Evidence["network_call"] != nil, true)
}

func TestPassWarning(t *testing.T) {
	stormglass.Start(t, "redis", out, stormglass.NotStrict()).Inject("pause")
}

func TestUnnoticed(t *testing.T) { stormglass.Start(t, "redis", out).Inject("pause") }

func TestStrict(t *testing.T) { stormglass.Start(t, "redis", out, stormglass.Strict()).Inject("pause") }
