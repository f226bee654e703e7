// Package served decides which providers and MCP servers a node serves, and which mail relays it uses.
//
// A node from `creto setup` gets new settings before a second admin has confirmed the change. A
// [Selector] therefore copies each entry of a gateway's file, with its key files, to a directory that
// is named after the entry's address. It gives the gateway a file with the copies that the ledger
// names. A key thus never reaches another address than the one that it came with.
package served

import (
	"errors"
	"fmt"
	"slices"
	"sync"

	"github.com/creto-systems/creto/access/upstream"
)

// Config describes the file of one gateway.
type Config struct {
	Type string // of the file's entries
	File string
	// Dir gets the copies. If it is empty, the gateway serves File as it is.
	Dir string
	// Describe checks a file, and returns its entries in order.
	Describe func(path string) ([]upstream.Entry, error)
	// List returns the ledger's list. After an error, no entry is served.
	List func() (upstream.List, error)
}

// Apply gives a gateway a configuration file. After an error, the gateway is as it was.
type Apply = func(path string) error

// Selector chooses the entries of one gateway. It is safe for concurrent use.
type Selector struct {
	cfg   Config
	store store

	mu      sync.Mutex
	file    *settings        // the last valid one; nil before
	served  []upstream.Entry // by the gateway
	wanted  []upstream.Entry // at the last attempt to change served
	loads   int
	changes map[string]string // see store.refresh
}

// New returns a Selector that has read nothing yet.
func New(c Config) *Selector { return &Selector{cfg: c, store: store{c.Dir, c.Type}} }

// Selects reports whether the ledger decides what the gateway serves.
func (s *Selector) Selects() bool { return s.cfg.Dir != "" }

// Load reads the gateway's file again, and applies the entries that the ledger names.
func (s *Selector) Load(apply Apply) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	entries, err := s.cfg.Describe(s.cfg.File)
	if err != nil {
		return err
	}
	file := &settings{path: s.cfg.File, entries: entries}
	if s.Selects() {
		if err = s.store.add(file); err == nil {
			wanted, known := s.chooseLocked(file)
			if err = s.serveLocked(file, wanted, known, apply); err == nil {
				s.wanted = wanted
			}
		}
	} else {
		err = apply(s.cfg.File)
	}
	if err == nil {
		s.file, s.changes = file, nil
		s.loads++
	}
	return err
}

// Follow applies a change of the ledger's list. If the gateway refuses the new entries, it still loses
// those that the ledger no longer names. Follow then returns the error once.
func (s *Selector) Follow(apply Apply) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	if !s.Selects() || s.file == nil {
		return nil
	}
	wanted, known := s.chooseLocked(s.file)
	remaining := slices.DeleteFunc(slices.Clone(s.served), func(e upstream.Entry) bool { return !slices.Contains(wanted, e) })
	if slices.Equal(wanted, s.wanted) && len(remaining) == len(s.served) {
		return nil
	}
	s.wanted = wanted
	err := s.serveLocked(s.file, wanted, known, apply)
	if err != nil && s.serveLocked(s.file, remaining, false, apply) != nil {
		return errors.Join(err, s.serveLocked(s.file, nil, false, apply))
	}
	return err
}

// chooseLocked returns the entries to serve, in the file's order. known is false if the ledger
// could not be read.
func (s *Selector) chooseLocked(file *settings) (chosen []upstream.Entry, known bool) {
	list, err := s.cfg.List()
	if err != nil {
		return nil, false
	}
	if list.Open {
		return file.entries, true
	}
	return slices.DeleteFunc(named(list, file), func(e upstream.Entry) bool { return s.lacks(file, e) }), true
}

// named returns the ledger's entries for the names in a file, and then those that the file renames. Any
// other name is not served, so a removal needs no ledger.
func named(list upstream.List, file *settings) (entries []upstream.Entry) {
	for _, own := range file.entries {
		if e, ok := list.Get(own.Name); ok {
			entries = append(entries, e.Target())
		}
	}
	for _, e := range list.Entries {
		// A node's file has no approvals. Setup has them, and removes an entry at once if they differ.
		if list.Renames(e.Target(), file.entries) {
			entries = append(entries, e.Target())
		}
	}
	return entries
}

func (s *Selector) lacks(file *settings, e upstream.Entry) bool {
	return !slices.Contains(file.entries, e) && !s.store.has(e)
}

// serveLocked applies some entries. With prune, it then deletes the copies that are no longer needed.
func (s *Selector) serveLocked(file *settings, entries []upstream.Entry, prune bool, apply Apply) error {
	path, err := s.store.compose(file, entries)
	if err != nil {
		return fmt.Errorf("write the served entries of %s: %w", file.path, err)
	}
	if err := apply(path); err != nil {
		return err
	}
	s.served = entries
	if prune {
		s.store.prune(slices.Concat(file.entries, entries))
	}
	return nil
}

// RefreshKeys copies the key files that somebody has replaced on the host. Call it about once a second.
func (s *Selector) RefreshKeys() (err error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.Selects() && s.file != nil {
		s.changes, err = s.store.refresh(s.file, s.changes)
	}
	return err
}

// Entries returns the entries of the gateway's file, and how often a file has been loaded.
func (s *Selector) Entries() (entries []upstream.Entry, loads int) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.file == nil {
		return nil, 0
	}
	return s.file.entries, s.loads
}

// Unserved returns the names that both the ledger and the file have, but that the gateway cannot serve.
func (s *Selector) Unserved() (names []string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if !s.Selects() || s.file == nil {
		return nil
	}
	list, err := s.cfg.List()
	if err != nil {
		return nil
	}
	for _, e := range named(list, s.file) {
		if refused := slices.Contains(s.wanted, e) && !slices.Contains(s.served, e); refused || s.lacks(s.file, e) {
			names = append(names, e.Name)
		}
	}
	return names
}
