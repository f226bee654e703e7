package lostevents

import (
	"slices"
	"time"

	access "github.com/creto-systems/creto/access/kind"
	"github.com/creto-systems/creto/access/setuprun"
	"github.com/creto-systems/creto/access/upstream"
	"github.com/creto-systems/creto/ledger"
	"github.com/creto-systems/creto/ledger/outbox"
	"github.com/creto-systems/creto/ledger/segment"
	meter "github.com/creto-systems/creto/meter/kind"
	"github.com/creto-systems/creto/nhi"
	"github.com/creto-systems/creto/nhi/canon"
	"github.com/creto-systems/creto/nhi/registry"
	oversight "github.com/creto-systems/creto/oversight/kind"
	sandbox "github.com/creto-systems/creto/sandbox/kind"
)

// maxRun is how long a run of setup can last, as in package setuprun.
const maxRun = 2 * time.Hour

// Setup describes the `creto setup` that makes a restore. Its first run on the restored cluster applies
// its file and its keys again, so the review omits what earlier runs did with them.
type Setup struct {
	Authority nhi.ID
	// Keys are the current and retired keys in the recovery file. Setup ends with the current ones.
	Keys []nhi.KeyID
	// Revokes are the retired keys that setup also revokes.
	Revokes []nhi.KeyID
}

// isInFile reports whether a kind sets a value that setup's file decides after a restore.
func isInFile(kind string) bool {
	switch kind {
	case outbox.KindSet, meter.Set, access.Rules, access.GroupRoles, oversight.SetTeam, oversight.SetManagers, oversight.Publish,
		ledger.KindRetentionSet, sandbox.SetTemplate, sandbox.SetTemplateBudget, upstream.KindSet, upstream.KindRemove:
		return true
	}
	return false
}

// setupRuns follows the runs of setup in a branch.
type setupRuns struct {
	*Setup         // nil if setup does not make the restore
	from, to int64 // of the run that is under way
}

// observe takes every accepted event in order.
func (s *setupRuns) observe(e *segment.Event) {
	if s.Setup == nil || e.Leaf.Kind != setuprun.Kind {
		return
	}
	var b setuprun.Body
	s.from, s.to = e.Leaf.Time, 0
	if body, err := bodyOf(e); err == nil && canon.Unmarshal(body, &b) == nil && b.Running {
		s.to = s.from + int64(maxRun)
	}
}

// repeats reports whether setup has made a change, and decides the same thing again.
func (s *setupRuns) repeats(e *event) bool {
	if s.Setup == nil {
		return false
	}
	switch e.Leaf.Kind {
	case registry.KindRotate:
		var b registry.RotateBody
		if canon.Unmarshal(e.encoded, &b) != nil {
			return false
		}
		key, err := nhi.ParsePublicKey(b.Suite, b.Public)
		return err == nil && slices.Contains(s.Keys, key.ID())
	case registry.KindRevoke:
		var b registry.StatusBody
		return canon.Unmarshal(e.encoded, &b) == nil && b.CompromisedSince == 0 && slices.Contains(s.Revokes, nhi.KeyID(b.Key))
	}
	return isInFile(e.Leaf.Kind) && e.Leaf.Agent == s.Authority && s.from < e.Leaf.Time && e.Leaf.Time < s.to
}
