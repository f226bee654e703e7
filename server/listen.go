package server

import (
	"errors"
	"fmt"
	"net"
	"os"
	"path/filepath"

	"github.com/creto-systems/creto/server/datadir"
)

// openListener takes an address, saying what to do when it is taken.
func openListener(name, address string) (net.Listener, error) {
	l, err := net.Listen("tcp", address)
	if err != nil {
		return nil, fmt.Errorf("listen for %s: %w", name, err)
	}
	return l, nil
}

func (s *Server) listen() error {
	open := func(l *net.Listener, name, address string) error {
		if *l != nil || address == "" {
			return nil
		}
		var err error
		*l, err = openListener(name, address)
		return err
	}
	if err := errors.Join(
		open(&s.listeners.Peer, "peer", s.cfg.Listen.Peer),
		open(&s.listeners.GRPC, "grpc", s.cfg.Listen.GRPC),
		open(&s.listeners.Read, "read", s.cfg.Listen.Read),
		open(&s.listeners.API, "api", s.cfg.Listen.API),
		open(&s.listeners.Metrics, "metrics", s.cfg.Listen.Metrics),
		open(&s.probes.listener, "health", s.cfg.Listen.Health),
	); err != nil {
		return err
	}
	address := func(l net.Listener) string {
		if l == nil {
			return ""
		}
		return l.Addr().String()
	}
	s.addresses = datadir.ListenConfig{
		Peer: address(s.listeners.Peer), GRPC: address(s.listeners.GRPC), Read: address(s.listeners.Read), API: address(s.listeners.API), Metrics: address(s.listeners.Metrics),
	}
	if s.cfg.Listen.Admin == "off" {
		return nil
	}
	var err error
	s.admin, err = ListenSocket(s.cfg.Path(s.cfg.Listen.Admin[len("unix:"):]))
	return err
}

// ErrInUse is returned where another process runs in a node's directory.
var ErrInUse = errors.New("address is in use by another process")

// maxSocketPath is the longest path that every system takes for a socket.
const maxSocketPath = 100

// ListenSocket opens a unix socket that is readable and writable by its owner only. A stale one of a dead process is replaced: the
// directory is this process's alone, which a lock in it ensures.
func ListenSocket(path string) (net.Listener, error) {
	if len(path) > maxSocketPath {
		// Deep directories are common in tests and containers; the path relative to here may do.
		wd, err := os.Getwd()
		if err == nil {
			if rel, err := filepath.Rel(wd, path); err == nil && len(rel) < len(path) {
				path = rel
			}
		}
	}
	if len(path) > maxSocketPath {
		return nil, fmt.Errorf("listen on socket: path %s is longer than %d bytes: choose a shorter one", path, maxSocketPath)
	}
	if c, err := net.Dial("unix", path); err == nil {
		return nil, errors.Join(fmt.Errorf("listen on socket %s: %w", path, ErrInUse), c.Close())
	}
	if err := os.Remove(path); err != nil && !errors.Is(err, os.ErrNotExist) {
		return nil, fmt.Errorf("listen on socket: %w", err)
	}
	l, err := net.Listen("unix", path)
	if err != nil {
		return nil, fmt.Errorf("listen on socket: %w", err)
	}
	if err := os.Chmod(path, 0o600); err != nil {
		return nil, errors.Join(fmt.Errorf("listen on socket: %w", err), l.Close())
	}
	return l, nil
}
