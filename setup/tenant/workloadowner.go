package tenant

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/creto-systems/creto/access/names"
	"github.com/creto-systems/creto/nhi"
	"github.com/creto-systems/creto/nhi/registry"
	cretov1 "github.com/creto-systems/creto/proto/creto/v1"
	"github.com/creto-systems/creto/setup/spec"
)

// workloadOwner is who owns a workload after the run.
type workloadOwner struct {
	id     nhi.ID
	name   string
	inFile nhi.ID // whom the file names; zero if nobody has that name

	handedOver bool // the console has made this person the owner, so the run need not
	inactive   bool // so they cannot be given a delegation
	outdated   bool // a restore has brought back another owner
}

// ownerInState returns the owner in a workload's entry of creto.state, which follows its quoted team.
func ownerInState(entry string) nhi.ID {
	fields := strings.SplitN(entry, " ", 3)
	if len(fields) < 3 {
		return nhi.ID{}
	}
	id, _ := nhi.ParseID(fields[1]) // zero for a damaged entry
	return id
}

func withoutOwner(entry string) string {
	return strings.Replace(entry, ownerInState(entry).String(), "", 1)
}

// mergeOwner keeps an owner whom only the console has changed. own means that the binding is of setup's agent.
func (t *workloadPlanner) mergeOwner(ctx context.Context, key string, w spec.Workload, p *workloadPlan, own bool) (workloadOwner, error) {
	last := t.state.Applied[p.item.name]
	lastOwner := ownerInState(last.File)
	var bound workloadOwner
	if own && !lastOwner.IsZero() {
		var err error
		if bound, err = t.boundOwner(ctx, p.binding); err != nil {
			return bound, fmt.Errorf("read the owner of the %s: %w", p.item.name, err)
		}
	}
	bound.handedOver = !bound.id.IsZero() && bound.id != lastOwner
	if bound.handedOver {
		// The file's owner has often left, and may have been erased.
		matches, err := t.matchIdentities(ctx, w.Owner)
		if err != nil {
			return bound, err
		}
		i := slices.IndexFunc(matches, func(e names.Entry) bool { return e.ID == lastOwner })
		fileWins := t.restored && i >= 0 && matches[i].Status == registry.Active.String()
		if len(matches) == 0 || i >= 0 && !fileWins {
			t.Kept(fmt.Sprintf("owner of the %s: changed to %s outside %s, and left as it is; you can write that owner in the file",
				p.item.name, bound.name, t.File.Path))
			bound.inFile = lastOwner
			return bound, nil
		}
	}
	people, _, err := t.findPeople(ctx, key+".owner", []string{w.Owner}, bound.id)
	if err != nil || len(people) == 0 {
		return workloadOwner{}, err
	}
	owner, err := t.readOwner(ctx, people[0])
	if err != nil {
		return owner, fmt.Errorf("read the person %s: %w", w.Owner, err)
	}
	owner.name = w.Owner
	owner.inFile = owner.id
	owner.handedOver = bound.handedOver && bound.id == owner.id
	owner.outdated = t.restored && !bound.id.IsZero() && bound.id != owner.id
	if bound.handedOver && !owner.handedOver && !last.Started && !t.restored {
		if !t.Turn.Overwrite {
			return owner, t.File.ErrorAt(key+".owner",
				"both this file and the console changed the owner of the %s, who is now %s; write that owner, or pass --overwrite to apply the file's",
				p.item.name, bound.name)
		}
		t.Warn(fmt.Sprintf("--overwrite replaces the owner of the %s from the console, who is %s", p.item.name, bound.name))
	}
	return owner, nil
}

// boundOwner returns the person for whom a binding issues tokens.
func (t *workloadPlanner) boundOwner(ctx context.Context, b *cretov1.WorkloadBinding) (workloadOwner, error) {
	id, err := t.agents().OwnerOf(ctx, b.GetLinkId())
	if err != nil {
		return workloadOwner{}, err
	}
	return t.readOwner(ctx, id)
}

func (t *workloadPlanner) readOwner(ctx context.Context, id nhi.ID) (workloadOwner, error) {
	directory, err := names.Describe(ctx, t.conn, t.id, names.Identity, []nhi.ID{id})
	if err != nil {
		return workloadOwner{}, err
	}
	entry, _ := directory.Get(id)
	return workloadOwner{id: id, name: directory.Label(id), inactive: entry.Status != registry.Active.String()}, nil
}
