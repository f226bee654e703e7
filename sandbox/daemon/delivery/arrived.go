package delivery

import (
	"maps"
	"slices"

	"github.com/creto-systems/creto/sandbox/savedwork"
)

// SaveOptions tells package savedwork what the git host has of the run's work.
func (r *Run) SaveOptions() savedwork.Options {
	r.mu.Lock()
	defer r.mu.Unlock()
	return savedwork.Options{Pushed: slices.Sorted(maps.Values(r.refs)), Delivered: r.delivered}
}

// Dir returns the directory of the run's clone, or "".
func (r *Run) Dir() string {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.clone.Dir
}
