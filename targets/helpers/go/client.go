// Translates Stormglass's operations into the store's requests.
// If an answer breaks a rule of your own, call stormglass.Violation("why").
package main

import (
	"bufio"
	"client/stormglass"
	"encoding/json"
	"fmt"
	"net"
	"strings"
	"time"
)

type store struct {
	stormglass.Config
	idle chan net.Conn
}

func main() {
	// A run keeps the client after errors. Say false unless your driver reconnects and is safe for concurrent use.
	stormglass.Serve(connect, stormglass.Reconnects(true))
}

func connect(c stormglass.Config) (store, error) {
	s := store{c, make(chan net.Conn, 1)}
	conn, err := s.dial()
	s.idle <- conn
	return s, err
}

func (s store) dial() (net.Conn, error) { return net.DialTimeout("tcp", s.Address, s.Timeout) }

// ask stands in for a driver with a pool, which reuses a connection only after a complete reply.
func (s store) ask(words ...any) (reply string, err error) {
	var conn net.Conn
	select {
	case conn = <-s.idle:
	default:
		if conn, err = s.dial(); err != nil {
			return "", stormglass.NoEffect(err)
		}
	}
	conn.SetDeadline(time.Now().Add(s.Timeout))
	fmt.Fprintln(conn, words...) // If this fails, so does the read.
	if reply, err = bufio.NewReader(conn).ReadString('\n'); err != nil {
		conn.Close()
		return "", err
	}
	select {
	case s.idle <- conn:
	default:
		conn.Close()
	}
	if reply == "ERROR\n" {
		err = fmt.Errorf("unexpected reply %q", reply)
	}
	return strings.TrimSpace(reply), err
}

func (s store) Close() error {
	if len(s.idle) == 0 {
		return nil
	}
	return (<-s.idle).Close()
}

func (s store) Write(key string, value int) error { _, err := s.ask("SET", key, value); return err }
func (s store) Add(element int) error             { _, err := s.ask("ADD", element); return err }

func (s store) Read(key string) (any, error) {
	reply, err := s.ask("GET", key)
	if reply == "" {
		return nil, err
	}
	return json.Number(reply), err
}

func (s store) Cas(key string, from, to int) (bool, error) {
	reply, err := s.ask("CAS", key, from, to)
	return reply == "OK", err
}

func (s store) ReadAll() (json.RawMessage, error) {
	reply, err := s.ask("ALL")
	return json.RawMessage("[" + strings.ReplaceAll(reply, " ", ",") + "]"), err
}
