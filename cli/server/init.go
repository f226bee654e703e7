package server

import (
	"errors"
	"fmt"
	"time"

	"github.com/spf13/cobra"

	"github.com/creto-systems/creto/cli/cmdenv"
	"github.com/creto-systems/creto/cli/exit"
	"github.com/creto-systems/creto/server/datadir"
)

type initView struct {
	LedgerID  string   `json:"ledger_id"`
	Cluster   string   `json:"cluster"`
	Nodes     []string `json:"nodes"`
	NodeIDs   []string `json:"node_ids"`
	Admin     string   `json:"admin"`
	AdminKey  string   `json:"admin_key_file"`
	AdminCert string   `json:"admin_cert"`
	AdminTLS  string   `json:"admin_cert_key"`
	CA        string   `json:"ca"`
	CADir     string   `json:"ca_dir"`
	Test      bool     `json:"test"`
}

func (i initView) QuietID() string { return i.LedgerID }

// NewInitCmd returns the "creto init" command.
func NewInitCmd(env *cmdenv.Env) *cobra.Command {
	var o struct {
		c         datadir.InitConfig
		nodes     []string
		plainKeys bool
	}
	c := &cobra.Command{
		Use: "init", Short: "Create the keys and node directories for a new cluster",
		Long: `Create a new cluster in --dir: the genesis record, certificate authority (CA), log signing key,
first admin, and one directory per node. Copy each node's directory to its machine. This command
does not use the network.

Certificates last 30 days. With --ca-on-nodes, each node gets a copy of the CA and renews its own.
Without it, you must renew them with "creto cluster renew", or the cluster stops.

Protect and back up ca/ and admin/. The admin key is encrypted with a passphrase, read from a
prompt or --passphrase-file. If init is interrupted, delete the directory and run it again.`,
		Example: `  creto init --dir cluster --cluster acme --ca-on-nodes --node 10.0.0.1 --node 10.0.0.2 --node 10.0.0.3
  creto init --dir cluster --ca-on-nodes --node-config settings.yaml --node 10.0.0.1:17400,10.0.0.1:17401`,
		Args:        cmdenv.NoArgs,
		Annotations: map[string]string{cmdenv.LocalOnly: "1"},
	}
	f := c.Flags()
	f.StringVar(&o.c.Dir, "dir", "", "output directory; must be empty or not exist")
	f.StringVar(&o.c.Cluster, "cluster", "creto", "cluster name; the prefix of every log origin")
	f.StringVar(&o.c.TrustDomain, "trust-domain", "", "SPIFFE trust domain (default: CLUSTER.internal)")
	f.Uint64Var(&o.c.Cell, "cell", 1, "cell number")
	f.StringArrayVar(&o.nodes, "node", nil, "a node's HOST, for ports 7400 to 7404, or its host:port addresses as PEER,GRPC[,READ[,METRICS]] (repeat for each node)")
	f.StringVar(&o.c.NodeConfig, "node-config", "", "YAML file with settings to add to every node.yaml")
	f.BoolVar(&o.c.Test, "test", false, "create a test cluster whose clock can be advanced")
	f.BoolVar(&o.c.Plain, "plain-http", false, "plain HTTP for tiles and metrics (loopback only)")
	f.BoolVar(&o.c.CAOnNodes, "ca-on-nodes", false, cmdenv.CAOnNodesUsage)
	f.IntVar(&o.c.Admins, "admins", 1, "number of initial admins, each with a separate key")
	f.IntVar(&o.c.Threshold, "threshold", 1, "number of admins required for a recovery or restore")
	cmdenv.SuiteFlag(c, &o.c.Suite)
	f.BoolVar(&o.plainKeys, "plain", false, "store the admin key without a passphrase")
	f.DurationVar(&o.c.TTL, "ttl", 30*24*time.Hour, "lifetime of the initial certificates")
	f.DurationVar(&o.c.RenewalTTL, "renewal-ttl", 0, "lifetime of the certificates that nodes issue (default 30 days)")
	c.RunE = func(*cobra.Command, []string) error {
		if o.c.Dir == "" {
			return exit.UsageError(errors.New("no directory"), "pass the output directory with --dir")
		}
		if len(o.nodes) == 0 {
			return exit.UsageError(errors.New("no nodes"), "pass --node HOST for each node; a cluster needs three nodes to tolerate one failure")
		}
		for _, text := range o.nodes {
			n, err := datadir.ParseInitNode(text)
			if err != nil {
				return exit.UsageError(fmt.Errorf("--node %w", err))
			}
			o.c.Nodes = append(o.c.Nodes, n)
		}
		if !o.plainKeys {
			pass, err := env.Passphrase(c.Context(), "new passphrase for the admin's key", true)
			if err != nil {
				return err
			}
			if pass == "" {
				return exit.LocalError(errors.New("the passphrase is empty"), "use --plain to store the key without a passphrase")
			}
			o.c.Passphrase = pass
		}
		r, err := datadir.Init(o.c)
		if err != nil {
			return exit.LocalError(err)
		}
		v := initView{
			LedgerID: cmdenv.HexOf(r.LedgerID[:]), Cluster: r.Genesis.Cluster, Nodes: r.NodeDirs, Admin: r.Admin.String(), AdminKey: r.AdminKey,
			AdminCert: r.AdminSVID.Cert, AdminTLS: r.AdminSVID.Key, CA: r.AdminSVID.Bundle, CADir: r.CADir, Test: r.Genesis.Test,
		}
		for _, id := range r.NodeIDs {
			v.NodeIDs = append(v.NodeIDs, id.String())
		}
		if err := env.PrintObject(v); err != nil {
			return err
		}
		cmdenv.ExplainRenewal(env, o.c.Dir, o.c.CAOnNodes, o.c.TTL)
		env.Infof("next: copy each node's directory to its machine and start the node: creto server --dir %s", r.NodeDirs[0])
		return nil
	}
	return c
}
