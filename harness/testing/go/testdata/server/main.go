// A server that panics when a client says PANIC.
package main

import (
	"fmt"
	"log"
	"net"
)

func main() {
	listener, err := net.Listen("tcp", ":8000")
	if err != nil {
		log.Fatal(err)
	}
	for {
		if connection, err := listener.Accept(); err == nil {
			go answer(connection)
		}
	}
}

func answer(connection net.Conn) {
	var command string
	fmt.Fscanln(connection, &command)
	if command == "PANIC" {
		panic("the ledger is corrupt")
	}
	fmt.Fprintln(connection, "+PONG")
	connection.Close()
}
