package cluster

import (
	"context"
	"encoding/hex"
	"encoding/json"
	"fmt"
	"os/exec"
	"strings"

	"github.com/creto-systems/creto/nhi"
	"github.com/creto-systems/creto/nhi/spiffe"
	"github.com/creto-systems/creto/server/datadir"
)

// releaseInit runs "creto init" of a released binary, so that an upgrade starts from that
// release's files. The cluster has one admin, and the result has no Genesis.
func releaseInit(ctx context.Context, bin string, c datadir.InitConfig) (*datadir.InitResult, error) {
	args := []string{"init", "--dir", c.Dir, "--cluster", c.Cluster, "--test", "--plain", "--plain-http", "--ca-on-nodes", "-o", "json"}
	for _, n := range c.Nodes {
		args = append(args, "--node", strings.Join([]string{n.Peer, n.GRPC, n.Read, n.Metrics}, ","))
	}
	var stderr strings.Builder
	cmd := exec.CommandContext(ctx, bin, args...)
	cmd.Stderr = &stderr
	out, err := cmd.Output()
	if err != nil {
		return nil, fmt.Errorf("%s init: %w\n%s", bin, err, &stderr)
	}
	var v struct {
		LedgerID string   `json:"ledger_id"`
		Nodes    []string `json:"nodes"`
		NodeIDs  []nhi.ID `json:"node_ids"`
		Admin    nhi.ID   `json:"admin"`
		AdminKey string   `json:"admin_key_file"`
		Cert     string   `json:"admin_cert"`
		Key      string   `json:"admin_cert_key"`
		Bundle   string   `json:"ca"`
		CADir    string   `json:"ca_dir"`
	}
	if err := json.Unmarshal(out, &v); err != nil {
		return nil, fmt.Errorf("%s init: %w\n%s", bin, err, out)
	}
	r := &datadir.InitResult{
		NodeDirs: v.Nodes, NodeIDs: v.NodeIDs, Admin: v.Admin, AdminKey: v.AdminKey, AdminKeys: []string{v.AdminKey},
		AdminSVID: spiffe.Files{Cert: v.Cert, Key: v.Key, Bundle: v.Bundle}, CADir: v.CADir,
	}
	id, err := hex.DecodeString(v.LedgerID)
	copy(r.LedgerID[:], id)
	return r, err
}
