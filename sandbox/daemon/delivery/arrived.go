package delivery

import "github.com/creto-systems/creto/sandbox/savedwork"

// SaveOptions tells package savedwork what the git host has of the run's work.
func (r *Run) SaveOptions() savedwork.Options {
	return savedwork.Options{Pushed: r.pushedCommits()}
}

// Dir returns the directory of the run's clone, or "".
func (r *Run) Dir() string {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.clone.Dir
}
