package main

import (
	"errors"
	"fmt"
	"net"
)

// Servers that take an address instead of a listener get ports below the ephemeral range. The
// kernel could give a port from ":0" to an outgoing connection before the server listens on it.
const (
	firstPort = 20000
	lastPort  = 20999
)

var nextPort = firstPort

// freeAddress returns a loopback address that nobody listens on, and never the same twice.
func freeAddress() (string, error) {
	for nextPort <= lastPort {
		l, err := net.Listen("tcp", fmt.Sprint("127.0.0.1:", nextPort))
		nextPort++
		if err == nil {
			return l.Addr().String(), l.Close()
		}
	}
	return "", errors.New("no free port on loopback")
}
