package main

import (
	"encoding/json"
	"strings"

	"../../../targets/helpers/simulated/go/simulation"
)

type state struct {
	Registers map[string]simulation.JSON
	Elements  []simulation.JSON
}

// encodeCommand writes one field on each line. The protocol's JSON has no line breaks.
func encodeCommand(tag string, r simulation.Request) []byte {
	return []byte(strings.Join([]string{tag, r.F, string(r.Key), string(r.Value), string(r.From), string(r.To)}, "\n"))
}

// apply returns the command's tag, and false if a compare-and-set found another value.
func (s *state) apply(command []byte) (string, bool) {
	fields := strings.Split(string(command), "\n")
	tag, f, key := fields[0], fields[1], fields[2]
	value, from, to := simulation.JSON(fields[3]), simulation.JSON(fields[4]), simulation.JSON(fields[5])
	switch f {
	case "write":
		s.Registers[key] = value
	case "cas":
		if s.Registers[key] != from {
			return tag, false
		}
		s.Registers[key] = to
	case "add":
		s.Elements = append(s.Elements, value)
	}
	return tag, true
}

func (s *state) encode() []byte {
	return must(json.Marshal(s))
}

func decodeState(snapshot []byte) state {
	s := state{map[string]simulation.JSON{}, []simulation.JSON{}}
	if len(snapshot) > 0 {
		check(json.Unmarshal(snapshot, &s))
	}
	return s
}
