package tenant

import (
	"cmp"
	"context"
	"crypto/sha256"
	"fmt"

	access "github.com/creto-systems/creto/access/kind"
	"github.com/creto-systems/creto/access/names"
	"github.com/creto-systems/creto/ledger"
	"github.com/creto-systems/creto/ledger/adminkinds"
	"github.com/creto-systems/creto/nhi"
	"github.com/creto-systems/creto/nhi/authz/roles"
	"github.com/creto-systems/creto/oversight/approvers"
	cretov1 "github.com/creto-systems/creto/proto/creto/v1"
	creto "github.com/creto-systems/creto/sdk/go"
)

// A restore undoes what earlier runs applied, so the state file no longer tells setup's values from
// the console's. The first run after a restore therefore lets the file win.

const neverRestored = "none"

// lastRestore identifies the ledger's last restore and its last recovery from quorum loss, which can
// lose changes too. It returns neverRestored if there was neither.
func lastRestore(ctx context.Context, admin *creto.Client) (id string, _ error) {
	for _, kind := range []string{ledger.KindRestored, ledger.KindRecovered} {
		r, err := cretov1.NewEventServiceClient(admin).ListEvents(ctx, &cretov1.ListEventsRequest{
			Tenant: make([]byte, len(nhi.ID{})), Filter: &cretov1.EventFilter{Kind: kind}, NewestFirst: true, PageSize: 1,
		})
		if err != nil {
			return "", fmt.Errorf("read the system log: %w", err)
		}
		for _, e := range r.GetEvents() {
			id += fmt.Sprintf("%.8x", sha256.Sum256(e.GetLeaf()))
		}
	}
	return cmp.Or(id, neverRestored), nil
}

// pendingReview returns the URL of the console's Restore page while a restore has all agents stopped.
func (t *session) pendingReview(ctx context.Context, restore string) (url string, _ error) {
	if restore == neverRestored {
		return "", nil
	}
	controls, err := cretov1.NewApprovalServiceClient(t.conn).GetControls(ctx, &cretov1.GetControlsRequest{Tenant: t.id[:]})
	if err != nil {
		return "", fmt.Errorf("read the kill switches: %w", err)
	}
	for _, stop := range controls.GetKillSwitches() {
		if stop.GetAgent() == "" && stop.GetSetBy() == "" {
			return fmt.Sprintf("%s/console/t/%s/restore", t.File.URL, t.id), nil
		}
	}
	return "", nil
}

// followsRestore reports whether this is the first run after a restore. Release 0.5 recorded no
// restores, so one of its time may be long past, with changes from the console that must stay.
func (t *merger) followsRestore(last string) bool {
	return last != neverRestored && last != t.state.Restore && (t.state.Restore != "" || t.cfg.Recovery.Restored)
}

// planUnlistedAdmins removes the role from every person whom the file does not list, because any of
// them may have lost it after the backup.
func (t *adminPlanner) planUnlistedAdmins(ctx context.Context, editor approvers.Editor, listed map[string]bool) (items []*planItem, _ error) {
	unlisted, err := t.findUnlistedAdmins(ctx, listed)
	for _, admin := range unlisted {
		t.leaving = append(t.leaving, admin.id)
		item := &planItem{name: "roles of " + admin.label, always: true, exempt: adminkinds.ByBody}
		item.add(func(ctx context.Context) error {
			return editor.SetRoles(ctx, admin.id, (admin.roles &^ roles.SetOf(roles.TenantAdmin)).Roles())
		}, "remove the tenant-admin role of %s, whom the file does not list", admin.label)
		items = append(items, item)
	}
	return items, err
}

// teamsOfSetup returns the accounts of the rules that setup created, as opposed to the console.
func (t *rulePlanner) teamsOfSetup(ctx context.Context, rules *access.RulesBody) (map[nhi.ID]bool, error) {
	var accounts []nhi.ID
	for _, r := range rules.Rules {
		accounts = append(accounts, r.Account)
	}
	directory, err := names.Describe(ctx, t.conn, t.id, names.Account, accounts)
	if err != nil {
		return nil, fmt.Errorf("read the teams' names: %w", err)
	}
	own := map[nhi.ID]bool{}
	for _, id := range accounts {
		entry, _ := directory.Get(id)
		_, renamedByRequest := t.state.Applied[teamNameItem+id.String()]
		own[id] = renamedByRequest || t.teams.of(cmp.Or(entry.OriginalName, entry.Name)) == id
	}
	return own, nil
}
