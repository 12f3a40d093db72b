// Checks a register history with Porcupine, for the `peers` bench.
//
//	porcupine FILE
//
// FILE is in the histgen format: JSON lines with keyed r, w and cas operations. The output is `Ok`,
// `Illegal` or `Unknown`. A failed cas means that the register did not hold the expected value. An
// indeterminate operation may take effect at any later time, or never.
package main

import (
	"bufio"
	"encoding/json"
	"fmt"
	"os"
	"time"

	"github.com/anishathalye/porcupine"
)

type event struct {
	P    int             `json:"p"`
	Type string          `json:"type"`
	F    string          `json:"f"`
	K    int             `json:"k"`
	V    json.RawMessage `json:"v"`
}

type request struct {
	f        string
	key      int
	from, to int
}

// known is false for an indeterminate operation.
type response struct {
	known, failed bool
	value         int
}

var registers = porcupine.Model{
	Partition: func(history []porcupine.Operation) [][]porcupine.Operation {
		byKey := map[int][]porcupine.Operation{}
		var order []int
		for _, operation := range history {
			key := operation.Input.(request).key
			if _, seen := byKey[key]; !seen {
				order = append(order, key)
			}
			byKey[key] = append(byKey[key], operation)
		}
		var parts [][]porcupine.Operation
		for _, key := range order {
			parts = append(parts, byKey[key])
		}
		return parts
	},
	Init: func() interface{} { return 0 },
	Step: func(state, input, output interface{}) (bool, interface{}) {
		value, in, out := state.(int), input.(request), output.(response)
		switch in.f {
		case "r":
			return !out.known || out.value == value, value
		case "w":
			return true, in.to
		default:
			if !out.known {
				if value == in.from {
					return true, in.to
				}
				return true, value
			}
			if out.failed {
				return value != in.from, value
			}
			return value == in.from, in.to
		}
	},
}

func number(text json.RawMessage) int {
	var n int
	// null decodes to 0, the initial value.
	_ = json.Unmarshal(text, &n)
	return n
}

func main() {
	file, err := os.Open(os.Args[1])
	if err != nil {
		fmt.Fprintln(os.Stderr, err)
		os.Exit(2)
	}
	lines := bufio.NewScanner(file)
	lines.Buffer(nil, 1<<20)
	var history []porcupine.Operation
	open := map[int]int{}
	var now int64
	for lines.Scan() {
		var e event
		if err := json.Unmarshal(lines.Bytes(), &e); err != nil {
			fmt.Fprintln(os.Stderr, err)
			os.Exit(2)
		}
		now++
		switch e.Type {
		case "invoke":
			in := request{f: e.F, key: e.K}
			if e.F == "cas" {
				var pair [2]int
				_ = json.Unmarshal(e.V, &pair)
				in.from, in.to = pair[0], pair[1]
			} else if e.F == "w" {
				in.to = number(e.V)
			}
			open[e.P] = len(history)
			history = append(history, porcupine.Operation{
				ClientId: e.P, Input: in, Call: now, Output: response{}, Return: int64(1) << 62,
			})
		case "ok", "fail":
			at, there := open[e.P]
			if !there {
				continue
			}
			delete(open, e.P)
			out := response{known: true, failed: e.Type == "fail"}
			if history[at].Input.(request).f == "r" {
				out.value = number(e.V)
			}
			history[at].Output, history[at].Return = out, now
		}
	}
	answer, _ := porcupine.CheckOperationsVerbose(registers, history, time.Hour)
	fmt.Println(answer)
}
