package cluster

import (
	"bytes"
	"context"
	"fmt"
	"os/exec"
	"path/filepath"
	"strings"
	"time"

	"github.com/creto-systems/creto/nhi/keyfile"
	"github.com/creto-systems/creto/nhi/spiffe"
	"github.com/creto-systems/creto/server/datadir"
	"github.com/creto-systems/creto/server/offline"
)

// CLI runs a client command of the binary and returns what it printed. Command and output go to the log as a transcript.
func (c *Cluster) CLI(ctx context.Context, args ...string) (string, error) {
	return c.runCLI(ctx, c.opt.Bin, args...)
}

func (c *Cluster) runCLI(ctx context.Context, bin string, args ...string) (string, error) {
	ctx, cancel := context.WithTimeout(ctx, 2*time.Minute)
	defer cancel()
	var out bytes.Buffer
	cmd := exec.CommandContext(ctx, bin, args...)
	cmd.Stdout, cmd.Stderr = &out, &out
	err := cmd.Run()
	c.opt.Logf("$ creto %s\n%s", strings.Join(args, " "), out.String())
	if err != nil {
		return out.String(), fmt.Errorf("creto %s: %w\n%s", args[0], err, out.String())
	}
	return out.String(), nil
}

// Operator are the flags with which a command speaks to one node as the founding admin.
func (c *Cluster) Operator(i int) []string {
	s := c.Init.AdminSVID
	return []string{"--addr", c.Nodes[i].GRPC, "--ca", s.Bundle, "--cert", s.Cert, "--key", s.Key}
}

// Restore makes a cluster out of a backup of this one, starts it, and returns when it takes writes. The tenant is the old one, spoken to
// through the new cluster. flags are added to `creto restore prepare`.
func (c *Cluster) Restore(ctx context.Context, opt Options, backup, keyring, kek string, old *Tenant, flags ...string) (_ *Cluster, _ *Tenant, err error) {
	n := &Cluster{opt: opt}
	defer func() {
		if err != nil {
			n.Close()
			err = fmt.Errorf("restore cluster: %w", err)
		}
	}()
	if n.opt.Raft == (datadir.RaftConfig{}) {
		n.opt.Raft = c.opt.Raft
	}
	if n.opt.Logf == nil {
		n.opt.Logf = c.opt.Logf
	}
	edit := n.opt.Edit
	n.opt.Edit = func(cfg *datadir.Config) {
		cfg.Raft = n.opt.Raft
		if edit != nil {
			edit(cfg)
		}
	}
	dir := filepath.Join(opt.Dir, "restored")
	prepare := []string{"restore", "prepare", backup, "--keyring", keyring, "--kek", kek, "--dir", dir, "--plain-http", "--ca-on-nodes", "-o", "json"}
	var listen []datadir.ListenConfig
	var nodes []datadir.InitNode
	for i := range c.opt.Nodes {
		l, a, err := n.addresses(i)
		if err != nil {
			return nil, nil, err
		}
		listen, nodes = append(listen, l), append(nodes, a)
		prepare = append(prepare, "--node", strings.Join([]string{a.Peer, a.GRPC, a.Read, a.Metrics}, ","))
	}
	if _, err := n.CLI(ctx, append(prepare, flags...)...); err != nil {
		return nil, nil, err
	}
	admin := filepath.Join(dir, "admin")
	n.Init = &datadir.InitResult{
		LedgerID: c.Init.LedgerID, Genesis: c.Init.Genesis, Admin: c.Init.Admin, AdminKey: c.Init.AdminKey, AdminKeys: c.Init.AdminKeys, CADir: filepath.Join(dir, "ca"),
		AdminSVID: spiffe.Files{Cert: filepath.Join(admin, "cert.pem"), Key: filepath.Join(admin, "key.pem"), Bundle: filepath.Join(admin, "bundle.pem")},
	}
	for i := range nodes {
		d := filepath.Join(dir, fmt.Sprintf("node%d", i+1))
		k, _, err := keyfile.Read(filepath.Join(d, "keys", "node.key"), nil)
		if err != nil {
			return nil, nil, err
		}
		n.Init.NodeDirs, n.Init.NodeIDs = append(n.Init.NodeDirs, d), append(n.Init.NodeIDs, k.ID)
		if err := n.configure(d, listen[i], nodes[i]); err != nil {
			return nil, nil, err
		}
		if err := n.addNode(k.ID, d, listen[i]); err != nil {
			return nil, nil, err
		}
	}
	if err := n.agree(ctx, dir); err != nil {
		return nil, nil, err
	}
	if err := n.administrator(); err != nil {
		return nil, nil, err
	}
	for i := range n.Nodes {
		if err := n.StartNode(i); err != nil {
			return nil, nil, err
		}
	}
	if err := n.WaitReady(ctx); err != nil {
		return nil, nil, err
	}
	t := &Tenant{ID: old.ID, Token: old.Token, Authority: &Party{ID: old.Authority.ID, Key: old.Authority.Key}, c: n}
	if t.Client, err = t.Dial(); err == nil {
		t.Authority.Agent, err = t.Act(t.Authority, [16]byte{})
	}
	return n, t, err
}

// agree has all admins sign the statement of a restore. Without the last of them it is not finished.
func (c *Cluster) agree(ctx context.Context, dir string) error {
	finish := []string{"restore", "finish", "--dir", dir}
	for i, key := range c.Init.AdminKeys {
		sig := filepath.Join(c.opt.Dir, fmt.Sprintf("admin%d.sig", i+1))
		if _, err := c.CLI(ctx, "recover", "sign", filepath.Join(dir, offline.StatementFile), "--as", key, "--out", sig); err != nil {
			return err
		}
		finish = append(finish, "--signature", sig)
		_, err := c.CLI(ctx, finish...)
		if last := i == len(c.Init.AdminKeys)-1; (err == nil) != last {
			return fmt.Errorf("finish with %d of %d signatures: %w", i+1, len(c.Init.AdminKeys), err)
		}
	}
	return nil
}
