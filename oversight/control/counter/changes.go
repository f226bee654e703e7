package counter

import (
	"math"
	"slices"

	"github.com/creto-systems/creto/ledger"
	"github.com/creto-systems/creto/ledger/level"
	"github.com/creto-systems/creto/nhi"
	"github.com/creto-systems/creto/oversight/control"
)

// Changes calls fn for each configuration event of some kinds, in the order of the log. It reads those
// from before the ledger counted in the log, because only a statement fills control.Earlier. Its work
// is not bounded, so Apply must not call it.
func Changes(v ledger.View, kinds []string, fn func(*control.Link, *control.Facts)) {
	count, firstCounted := loadProgress(v).Heads[control.Configuration].Count, v.NextIndex()
	if count > 0 {
		firstCounted = Get(v, control.Configuration, 0).Link.Index
	}
	var earlier []uint64
	for _, kind := range kinds {
		earlier = append(earlier, ledger.IndexesOfKind(v, kind, 0, math.MaxInt)...)
	}
	slices.Sort(earlier)
	end, _ := slices.BinarySearch(earlier, firstCounted)
	for _, index := range earlier[:end] {
		if leaf, ok := v.Leaf(index); ok && leaf.Outcome.Code.Accepted() {
			facts := changeFacts(v, leaf.Leaf, leaf.Event)
			facts.OtherPrograms, facts.Rules = false, nil // these are newer than the count
			fn(&control.Link{Index: index, Time: leaf.Time, Kind: leaf.Kind}, facts)
		}
	}
	for position := range count {
		if row := Get(v, control.Configuration, position); slices.Contains(kinds, row.Link.Kind) {
			fn(&row.Link, unmarshal[control.Facts](row.Facts))
		}
	}
}

// NewCoverage returns a coverage that has the tenant's settings, and still needs its States. Its work is
// not bounded, so Apply must not call it.
func NewCoverage(v ledger.View, name func(nhi.ID) string) *control.Coverage {
	c := control.NewCoverage(name)
	if v.Active() >= level.TeamSplits {
		Changes(v, control.ApproverKinds, c.AddSetting)
	}
	return c
}

// States calls fn for each link of the chain control.States before an index. Its work is not bounded,
// so Apply must not call it.
func States(v ledger.View, before uint64, fn func(*control.Link, *control.State)) {
	for position := range loadProgressV2(v).Heads[control.States-control.Chains].Count {
		row := Get(v, control.States, position)
		if row.Link.Index >= before {
			return
		}
		fn(&row.Link, unmarshal[control.State](row.Facts))
	}
}
