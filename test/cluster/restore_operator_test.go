package cluster

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/creto-systems/creto/test/lane"
)

// TestRestoreStopsAgentsAndAsksAgain follows the runbooks with the CLI in a strict tenant: first a
// restore, and then a recovery of the restored node.
func TestRestoreStopsAgentsAndAsksAgain(t *testing.T) {
	lane.E2E(t)
	ctx, dir := t.Context(), t.TempDir()
	h := newHarness(t, Options{Nodes: 1})
	other := h.tenant() // Restore needs one
	var asked sync.Map  // the cutoffs of the restores that approvers were told of
	hook := httptest.NewServer(http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) {
		var event struct {
			Type string
			Data struct {
				RestoredTo string `json:"restored_to"`
			}
		}
		if json.NewDecoder(r.Body).Decode(&event) == nil && event.Type == "approval.requested" && event.Data.RestoredTo != "" {
			asked.Store(event.Data.RestoredTo, true)
		}
	}))
	defer hook.Close()

	t.Chdir(dir)
	t.Setenv("CRETO_HEADS", "off")
	t.Setenv("CRETO_KEY_DIR", "keys")
	c := h.Cluster
	try := func(command string) (string, error) {
		return c.CLI(ctx, append(strings.Fields(command), "--addr", c.Nodes[0].GRPC, "--ca", c.Init.AdminSVID.Bundle)...)
	}
	run := func(command string, want ...string) string {
		t.Helper()
		out, err := try(command)
		h.ok(err)
		wantText(t, out, want...)
		return out
	}
	refused := func(command string, want ...string) {
		t.Helper()
		out, err := try(command)
		if err == nil {
			t.Errorf("creto %s succeeded", command)
		}
		wantText(t, out, want...)
	}
	eventually := func(command, want string) {
		t.Helper()
		h.ok(Eventually(ctx, time.Minute, want, func(context.Context) error {
			if out, _ := try(command); !strings.Contains(out, want) {
				return errors.New(out)
			}
			return nil
		}))
	}
	id := func(command string) string { return strings.Fields(run(command + " -q"))[0] }
	operator := func() string { return " --cert " + c.Init.AdminSVID.Cert + " --key " + c.Init.AdminSVID.Key }

	tenant := id("tenant create --plain --name Acme --dir acme --as " + c.Init.AdminKey + operator())
	t.Setenv("CRETO_TENANT", tenant)
	t.Setenv("CRETO_TOKEN_FILE", "acme/read-token")
	t.Setenv("CRETO_AUTHORITY", "acme/authority.key")
	run("identity create --plain --type human --name admin")
	run("identity create --plain --type human --name owner")
	ann := id("identity create --plain --type human --name ann")
	run("role set admin tenant-admin")
	run("token create --identity admin --out admin-token")
	run("agent create bot --as owner --scope usage,pay --budget 0.50USD/day")
	run("channel add webhook hook --url " + hook.URL)
	t.Setenv("CRETO_TOKEN_FILE", "admin-token")
	t.Setenv("CRETO_AUTHORITY", "admin")
	run("approver set ann --group finance")
	run("token create --role approver --ttl 2160h --out ann-token")
	h.ok(os.WriteFile("soft.cedar", []byte(`@id("pay") @oversight("finance") forbid (principal, action == Action::"pay", resource);`), 0o600))
	h.ok(os.WriteFile("chains.yaml", []byte(`[{name: finance, max_standing: 8h, steps: [{groups: [finance], approve: 1, timeout: 4h}]}]`), 0o600))
	run("policy publish --soft soft.cedar --chains chains.yaml")
	const asAnn = " --as ann --token-file ann-token"
	request := id("approval request pay invoice:1 --agent bot")
	run("approval approve --yes " + request + asAnn)
	grant := id("approval standing create bot pay small:* --uses 1" + asAnn)
	run("identity svid ann --out old-svid --ca-dir " + c.Init.CADir)
	run("ledger export --out before.creto-complete --token-file acme/read-token") // waits for a checkpoint
	run("cluster backup --out b --keyring k --token-file=" + operator())
	h.ok(h.Kill(0))

	wantStoppedAndAsked := func(times int) {
		t.Helper()
		run("kill-switch list", "set by a restore")
		refused("approval request pay invoice:2 --agent bot", "kill switch")
		eventually("approval list --state pending", "invoice:1")
		eventually("doctor --tenant-only", "unconfirmed requests: 1")
		h.ok(Eventually(ctx, time.Minute, "the approver's notification", func(context.Context) error {
			got := 0
			for range asked.Range {
				got++
			}
			if got != times {
				return fmt.Errorf("got %d notifications of a restore, want %d", got, times)
			}
			return nil
		}))
	}
	c, _, err := h.Restore(ctx, Options{Bin: bin, Dir: dir, Nodes: 1}, "b", "k", filepath.Join(h.Nodes[0].Dir, "keys", "kek"), other)
	h.ok(err)
	t.Cleanup(c.Close)
	wantStoppedAndAsked(1)
	refused("approval list --cert old-svid/cert.pem --key old-svid/key.pem", "creto identity svid ID")
	run("identity svid " + ann + " --out svid --ca-dir " + c.Init.CADir + " --token-file=" + operator())
	run("usage add cost_usd=0.38USD --account bot --as admin")
	run("budget get bot", "0.38")
	run("doctor --tenant-only", "creto approval standing revoke GRANT")
	run("approval standing revoke " + grant + " --as admin")
	run("approval approve --yes " + request + asAnn)
	run("kill-switch clear --all")

	h.ok(c.Kill(0))
	for _, args := range [][]string{
		{"prepare", "--dir", c.Nodes[0].Dir, "--out", "statement"},
		{"sign", "statement", "--as", c.Init.AdminKey, "--out", "signature"},
		{"finish", "--dir", c.Nodes[0].Dir, "--statement", "statement", "--signature", "signature"},
	} {
		_, err := c.CLI(ctx, append([]string{"recover"}, args...)...)
		h.ok(err)
	}
	h.ok(c.StartNode(0))
	h.ok(c.WaitNode(ctx, 0))
	wantStoppedAndAsked(2)
	refused("approval cancel "+request+asAnn, "an approver can deny it")
	refused("approval cancel "+request, "sign with --as NAME")
	run("approval cancel " + request + " --as admin")
	run("kill-switch clear --all")
	if out := run("doctor --tenant-only"); strings.Contains(out, "restore") {
		t.Errorf("doctor still warns of the restore:\n%s", out)
	}

	t.Setenv("CRETO_TOKEN_FILE", "acme/read-token")
	run("ledger trust --out trust.txt")
	run("approval evidence " + request + " --out cancelled.creto-approval")
	run("ledger export --payloads --out after.creto-complete")
	for file, want := range map[string]string{
		"cancelled.creto-approval": "was cancelled",
		"after.creto-complete":     "records a restore or recovery: events between ",
	} {
		out, err := c.CLI(ctx, "verify", file, "--trust", "trust.txt")
		h.ok(err)
		wantText(t, out, want)
	}
}
