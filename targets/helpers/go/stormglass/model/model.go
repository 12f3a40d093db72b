// Package model gives Stormglass a model of your system: fill in a Model, and pass it to Serve.
//
// `stormglass new` wrote this file. It needs Go 1.19 and no other module. targets/helpers/WORKLOADS.md
// of Stormglass describes models.
package model

import (
	"bytes"
	"encoding/json"
	"errors"
	"io"
	"log"
	"os"
	"reflect"
)

// Operation is what a client has asked for. A number in it is a json.Number, and a list is a []any.
type Operation struct {
	F     string `json:"f"`
	Value any    `json:"value"`
	// Result needs WithResult. It is nil if the client has got no answer.
	Result json.RawMessage `json:"result"`
	// Process needs WithProcess.
	Process json.Number `json:"process"`
}

// Outcome is one way in which an operation can end. To and Returns make it, and copy their arguments at once.
type Outcome[S any] struct {
	fields map[string]json.RawMessage
}

// MarshalJSON writes the outcome for Stormglass.
func (outcome Outcome[S]) MarshalJSON() ([]byte, error) {
	return json.Marshal(outcome.fields)
}

// To returns the outcome of an operation that leads to this state, whatever its result.
func To[S any](state S) []Outcome[S] {
	return []Outcome[S]{{map[string]json.RawMessage{"state": encode(state)}}}
}

// Returns is like To, for an operation that must have this result. A nil slice or map fits null, and an empty one.
func Returns[S any](state S, result any) []Outcome[S] {
	var outcomes []Outcome[S]
	for _, form := range []any{result, withoutNil(reflect.ValueOf(&result).Elem()).Interface()} {
		outcomes = append(outcomes, Outcome[S]{map[string]json.RawMessage{"state": encode(state), "result": encode(form)}})
	}
	return outcomes
}

func encode(value any) json.RawMessage {
	withoutNil(reflect.ValueOf(&value).Elem())
	text, err := json.Marshal(value)
	require(err)
	return text
}

// withoutNil returns a copy that has empty slices and maps in place of nil. It refuses a field that JSON would drop.
func withoutNil(value reflect.Value) reflect.Value {
	kind := value.Type()
	copied := reflect.New(kind).Elem()
	copied.Set(value)
	if _, writesItself := copied.Addr().Interface().(json.Marshaler); writesItself {
		return copied
	}
	switch value.Kind() {
	case reflect.Interface:
		if !value.IsNil() {
			copied.Set(withoutNil(value.Elem()))
		}
	case reflect.Pointer:
		if !value.IsNil() {
			copied.Set(withoutNil(value.Elem()).Addr())
		}
	case reflect.Slice, reflect.Array:
		if value.Kind() == reflect.Slice {
			copied.Set(reflect.MakeSlice(kind, value.Len(), value.Len()))
		}
		for index := 0; index < value.Len(); index++ {
			copied.Index(index).Set(withoutNil(value.Index(index)))
		}
	case reflect.Map:
		copied.Set(reflect.MakeMap(kind))
		for _, key := range value.MapKeys() {
			copied.SetMapIndex(key, withoutNil(value.MapIndex(key)))
		}
	case reflect.Struct:
		for index := 0; index < kind.NumField(); index++ {
			if field := kind.Field(index); field.IsExported() {
				copied.Field(index).Set(withoutNil(value.Field(index)))
			} else if field.Tag.Get("json") != "-" {
				log.Fatalf("JSON would drop the field %s of %s; begin its name with a capital letter", field.Name, kind)
			}
		}
	}
	return copied
}

// Model describes a system with the state S. A state travels as JSON, so a struct needs exported fields.
type Model[S any] struct {
	Initial         S        `json:"initial"`
	Reads           []string `json:"reads,omitempty"`
	Changes         []string `json:"changes,omitempty"`
	IndependentKeys bool     `json:"independent_keys"`
	WithResult      []string `json:"with_result,omitempty"`
	WithProcess     bool     `json:"with_process"`
	// Step returns each outcome that is possible, and may change its arguments.
	Step func(state S, operation Operation) []Outcome[S] `json:"-"`
}

type request struct {
	State      json.RawMessage `json:"state"`
	Operations []Operation     `json:"operations"`
}

// Serve answers Stormglass until it ends.
func Serve[S any](model Model[S]) {
	input := decoder(os.Stdin)
	output := json.NewEncoder(os.Stdout)
	os.Stdout = os.Stderr
	var greeting any
	require(input.Decode(&greeting))
	encode(model.Initial)
	require(output.Encode(model))
	for {
		var asked request
		err := input.Decode(&asked)
		if errors.Is(err, io.EOF) {
			return
		}
		require(err)
		outcomes := make([][]Outcome[S], len(asked.Operations))
		for index, operation := range asked.Operations {
			var state S
			require(decoder(bytes.NewReader(asked.State)).Decode(&state))
			outcomes[index] = append([]Outcome[S]{}, model.Step(state, operation)...)
		}
		require(output.Encode(map[string]any{"outcomes": outcomes}))
	}
}

// A float64 would round large numbers, and two values could then look equal.
func decoder(from io.Reader) *json.Decoder {
	exact := json.NewDecoder(from)
	exact.UseNumber()
	return exact
}

func require(err error) {
	if err != nil {
		log.Fatal(err)
	}
}
