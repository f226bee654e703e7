// Package consent identifies the changes of a plan, and tracks which of them the user has confirmed.
package consent

import (
	"fmt"
	"slices"
)

// Verb is what a change does to its object.
type Verb string

// The comments name the object of each verb.
const (
	AddNode     Verb = "add node"     // a host
	PromoteNode Verb = "promote node" // a host, because a plan can promote a node that has no ID yet
	RemoveNode  Verb = "remove node"  // a node's ID, because another node can get its address
	RevokeNode  Verb = "revoke node"  // a node's ID

	CopyNode        Verb = "copy node"               // a host
	StartNode       Verb = "start node"              // a host
	RestartNode     Verb = "restart node"            // a host
	InstallPackage  Verb = "install package"         // a host
	UpdateSettings  Verb = "update settings"         // a host
	ReplaceFiles    Verb = "replace files"           // a host
	WriteSandboxDir Verb = "write sandbox directory" // a sandbox host

	ChangeTenant Verb = "change tenant" // one step of one plan of the tenant
	Rotate       Verb = "rotate"        // a part of the rotation
	Finalize     Verb = "finalize"      // a feature level
	Restore      Verb = "restore"       // a backup
)

// Effect is how much a change disrupts a running node, beyond what its verb implies.
type Effect int

// The effects, from the least disruptive to the most.
const (
	NoEffect Effect = iota
	Reload
	MayRestart // the host restarts its node if a reload is not enough
	Restart
)

// ID identifies a change, whatever its wording.
type ID struct {
	Verb   Verb
	Object string
	Effect Effect
}

// Describe returns the change with its line of the plan.
func (id ID) Describe(format string, args ...any) Change {
	return Change{id, fmt.Sprintf(format, args...)}
}

// covers reports whether consent to id is also consent to other.
func (id ID) covers(other ID) bool {
	return id.Verb == other.Verb && id.Object == other.Object && id.Effect >= other.Effect
}

// Change is one line of a plan. Text is only for display.
type Change struct {
	ID
	Text string
}

// Confirmed has the confirmed changes that have not begun. The zero value has none.
type Confirmed struct{ unused []ID }

// Add records that the user has confirmed changes.
func (c *Confirmed) Add(changes []Change) {
	for _, change := range changes {
		c.unused = append(c.unused, change.ID)
	}
	// Use then takes the mildest consent that suffices, and leaves the others for changes that need them.
	slices.SortStableFunc(c.unused, func(a, b ID) int { return int(a.Effect - b.Effect) })
}

// Use reports whether the user has confirmed a change, with that effect or a more disruptive one.
// Each confirmed change can be used once.
func (c *Confirmed) Use(change ID) bool {
	i := slices.IndexFunc(c.unused, func(id ID) bool { return id.covers(change) })
	if i < 0 {
		return false
	}
	c.unused = slices.Delete(c.unused, i, i+1)
	return true
}
