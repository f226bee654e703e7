package tenant

import (
	"context"
	"crypto/rand"
	"encoding/json"
	"fmt"

	"github.com/creto-systems/creto/access/setuprun"
	"github.com/creto-systems/creto/internal/textfile"
	"github.com/creto-systems/creto/nhi"
	cretov1 "github.com/creto-systems/creto/proto/creto/v1"
	creto "github.com/creto-systems/creto/sdk/go"
	"github.com/creto-systems/creto/setup/recovery"
	"github.com/creto-systems/creto/setup/spec"
)

// StoredSummary returns the summary in a description's creto.state, or nil. LoadState reports a damaged file.
func StoredSummary(f *spec.File) *recovery.Summary {
	var state State
	if text, err := textfile.Read(StatePath(f.Path), maxStateSize); err != nil || json.Unmarshal(text, &state) != nil {
		return nil
	}
	return state.Cluster
}

// ReadSummary returns the summary of the recovery file from the last run. conn has an admin's login.
func ReadSummary(ctx context.Context, conn *creto.Client, f *spec.File, tenant nhi.ID) (*recovery.Summary, error) {
	last, err := (&session{id: tenant, conn: conn}).readRecord(ctx)
	if err != nil {
		return nil, fmt.Errorf("read the last run of setup: %w", err)
	}
	summary := StoredSummary(f)
	if last != nil && last.Inputs != nil { // it is not erased
		summary = last.Cluster
	}
	switch {
	case summary == nil || summary.Tenant != tenant:
		return nil, recovery.NeededFor("the first run with this version", f.Path)
	case summary.Rotating:
		return nil, recovery.NeededFor("the unfinished rotation", f.Path)
	}
	return summary, nil
}

// checkSummary refuses a summary from before the ledger's last restore.
func checkSummary(cfg *Config, restore string) error {
	summary, err := cfg.Recovery.Summarize(restore)
	if err == nil && summary.Restore != restore {
		return recovery.NeededFor("the first run after a restore", cfg.File.Path)
	}
	return err
}

// connectWithLogin gives the session an agent whose key no cluster knows. Its events only fill drafts.
func (t *session) connectWithLogin(ctx context.Context, admin *creto.Client) (err error) {
	if t.info, err = t.getTenant(ctx, admin); err != nil {
		return err
	}
	key, err := nhi.SuiteMLDSA65Ed25519.GenerateKey(rand.Reader)
	if err != nil {
		return err
	}
	t.gate.send = func(context.Context, *cretov1.SubmitRequest) ([]*creto.Result, error) {
		return nil, recovery.NeededFor("this change", t.File.Path)
	}
	t.authority, err = creto.NewAgent(creto.AgentConfig{
		Client: admin, Tenant: t.id, ID: t.Recovery.Authority.ID, Signer: key, LedgerID: nhi.Digest(t.info.GetLedgerId()),
		Submit: t.gate.submit, Unnumbered: t.gate.isDrafting,
	})
	if err != nil {
		return err
	}
	t.conn, err = creto.Dial(ctx, t.Cluster)
	return err
}

// requestsChanges reports whether protected changes go into a change request.
func (t *session) requestsChanges() bool {
	return t.gate.twoAdmins && t.Emergency == "" || !t.Recovery.HasKeys()
}

// submitWithLogin has a node sign the record.
func (u *Turn) submitWithLogin(ctx context.Context, record []byte, running bool) (r *creto.Result, _ error) {
	req := &cretov1.RecordSetupRunRequest{Tenant: u.Recovery.Tenant[:], SeenTreeSize: u.seen, Record: record, Running: running}
	err := u.Connect(ctx, func(client *creto.Client) error {
		answer, err := cretov1.NewSetupServiceClient(client).RecordSetupRun(ctx, req)
		if err != nil {
			return err
		}
		if r, err = creto.ResultOf(answer.GetResult(), "sequenced"); err != nil {
			return err
		}
		return r.Err()
	})
	return r, err
}

// planFeatureLevel asks the admins to allow the level that a run without the recovery file is to finalize.
func (t *settingsPlanner) planFeatureLevel(context.Context) ([]*planItem, error) {
	if t.LevelToConfirm == 0 {
		return nil, nil
	}
	item := &planItem{name: "feature level", always: true}
	item.add(func(ctx context.Context) error {
		return t.submit(ctx, setuprun.FinalizeKind, &setuprun.FinalizeBody{Level: t.LevelToConfirm})
	}, "allow feature level %d, which setup --finalize then turns on for good", t.LevelToConfirm)
	return []*planItem{item}, nil
}
