// The client of helpers.rs. A key, or the option `mode` in connect, selects how a method ends.
package main

import (
	"client/stormglass"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"log"
	"os"
	"strings"
	"sync/atomic"
)

var gate, open = context.WithCancel(context.Background())
var writes atomic.Int64
var rule = "the rule\n" + strings.Repeat("x", 1_000_000)

func act(how string) error {
	fmt.Println("noise")
	switch how {
	case "refused", "definite", "library":
		return errors.New(how)
	case "rejected":
		return stormglass.Fail(how)
	case "early":
		return stormglass.NoEffect(act("refused"))
	case "bug", "early-bug":
		panic(errors.New(how))
	case "violation":
		stormglass.Violation(rule)
	case "assertion":
		panic(rule)
	case "early-assertion":
		log.Panic(rule)
	case "library-assertion":
		_ = strings.Repeat(how, -1)
	case "hang":
		<-gate.Done()
	case "late-assertion":
		_ = act("hang")
		panic(rule)
	}
	return nil
}

type scripted struct {
	calls   int
	closing string
	listing string
}

func (s *scripted) Close() error                         { return act(s.closing) }
func (*scripted) IsDefinite(err error) bool              { return err.Error() == "definite" }
func (*scripted) Write(key string, _ int) error          { writes.Add(1); return act(key) }
func (*scripted) ReadAll() ([]int, error)                { return nil, nil }
func (*scripted) Acquire() (any, error)                  { return map[string]int{"lease_ms": 5}, nil }
func (*scripted) Balances(names []string) (any, error)   { return map[string]int{names[0]: 1}, nil }
func (*scripted) Poll(key string, from int) (any, error) { return [][]int{{from, 1}}, act(key) }
func (*scripted) EchoAll(items ...any) ([]any, error)    { return items, nil }
func (s *scripted) Effects() ([]int, error)              { return []int{3, 3}, act(s.listing) }
func (s *scripted) Age() (int, error)                    { s.calls++; return s.calls, nil }
func (*scripted) Unblock() (int64, error)                { open(); return writes.Load(), nil }

func (*scripted) Read(_ context.Context, key string) (any, error) {
	seven := []byte("7")
	return map[string]any{
		"k": 7, "bytes": seven, "raw": []any{json.RawMessage(seven)}, "list": [][]byte{seven},
		"field": &struct{ A map[string]any }{map[string]any{"b": seven}},
		"step":  []stormglass.Step{{F: "r", Result: seven}},
	}[key], act(key)
}

func (*scripted) Cas(key string, from, to int) (any, error) {
	if key == "silent" {
		return nil, nil
	}
	return from < to, act(key)
}

func (*scripted) Txn(steps []stormglass.Step) ([]stormglass.Step, error) {
	steps[0].Result = 7
	return steps, act(steps[0].Key)
}

func main() {
	var options []stormglass.Option
	if declared, ok := os.LookupEnv("RECONNECTS"); ok {
		options = append(options, stormglass.Reconnects(declared == "true"))
	}
	stormglass.Serve(func(c stormglass.Config) (*scripted, error) {
		return &scripted{closing: c.Options["closing"], listing: c.Options["listing"]}, act(c.Options["mode"])
	}, options...)
}
