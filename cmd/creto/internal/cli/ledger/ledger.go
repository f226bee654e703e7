package ledger

import (
	"context"
	"errors"
	"fmt"
	"path/filepath"
	"slices"
	"strconv"

	"github.com/spf13/cobra"

	"github.com/creto-systems/creto/cmd/creto/internal/cli/cmdenv"
	"github.com/creto-systems/creto/ledger/verify"
	"github.com/creto-systems/creto/ledger/witness"
	"github.com/creto-systems/creto/nhi"
	cretov1 "github.com/creto-systems/creto/proto/creto/v1"
	creto "github.com/creto-systems/creto/sdk/go"
)

func NewLedgerCmd(env *cmdenv.Env) *cobra.Command {
	return cmdenv.Group("ledger", "Checkpoints, proofs and exports",
		"What these commands fetch is checked by `creto verify`, offline, against a trust file; nothing of it is to be believed as it is.",
		newLedgerCheckpointCmd(env), newLedgerProofCmd(env), newLedgerExportCmd(env), newLedgerConsistencyCmd(env), newLedgerAuditCmd(env), newLedgerTrustCmd(env))
}

type headsView struct {
	Epoch              cmdenv.Count     `json:"epoch"`
	PublishedEpoch     cmdenv.Count     `json:"published_epoch"`
	SpineSize          cmdenv.Count     `json:"spine_size"`
	PublishedSpineSize cmdenv.Count     `json:"published_spine_size"`
	TreeSize           cmdenv.Count     `json:"tree_size,omitempty"`
	PublishedTreeSize  cmdenv.Count     `json:"published_tree_size,omitempty"`
	WitnessedSpineSize cmdenv.Count     `json:"witnessed_spine_size,omitempty"`
	StateHash          string           `json:"state_hash,omitempty"`
	SpineCheckpoint    string           `json:"spine_checkpoint,omitempty"`
	TenantCheckpoint   string           `json:"tenant_checkpoint,omitempty"`
	Read               *cmdenv.ReadView `json:"read,omitempty" table:"-"`
}

func (h headsView) QuietID() string { return h.PublishedSpineSize.String() }

// noteView is a checkpoint in the formats for programs.
type noteView struct {
	Checkpoint string `json:"checkpoint"`
}

func (n noteView) QuietID() string { return n.Checkpoint }

func newLedgerCheckpointCmd(env *cmdenv.Env) *cobra.Command {
	var tenant, heights, witnessed bool
	var out string
	c := &cobra.Command{
		Use: "checkpoint", Short: "Fetch the newest published checkpoint",
		Long: `Fetch the newest published checkpoint, a C2SP note: of the spine, or of the tenant's log with --log. With --heights, show how
far the log has come: sequenced, and under a published checkpoint.`,
		Example: "  creto ledger checkpoint --out spine.checkpoint && creto verify spine.checkpoint\n  creto ledger checkpoint --heights -o json",
		Args:    cmdenv.NoArgs,
		RunE: func(c *cobra.Command, _ []string) error {
			var id []byte
			if !env.Settings.Tenant.IsZero() {
				id = env.Settings.Tenant[:]
			} else if tenant {
				_, err := env.Tenant()
				return err
			}
			return env.Call(c.Context(), func(ctx context.Context, cl *creto.Client) error {
				r, err := cretov1.NewLedgerServiceClient(cl).GetHeads(ctx, &cretov1.GetHeadsRequest{Tenant: id})
				if err != nil {
					return err
				}
				if heights {
					return env.PrintObject(headsView{
						Epoch: cmdenv.Count(r.GetEpoch()), PublishedEpoch: cmdenv.Count(r.GetPublishedEpoch()), SpineSize: cmdenv.Count(r.GetSpineSize()),
						PublishedSpineSize: cmdenv.Count(r.GetPublishedSpineSize()), WitnessedSpineSize: cmdenv.Count(r.GetWitnessedSpineSize()), TreeSize: cmdenv.Count(r.GetTreeSize()), PublishedTreeSize: cmdenv.Count(r.GetPublishedTreeSize()),
						StateHash: cmdenv.HexOf(r.GetStateHash()), SpineCheckpoint: string(r.GetSpineCheckpoint()), TenantCheckpoint: string(r.GetTenantCheckpoint()),
						Read: cmdenv.ReadOf(r.GetRead()),
					})
				}
				note := r.GetSpineCheckpoint()
				if tenant {
					note = r.GetTenantCheckpoint()
				}
				if witnessed {
					note = r.GetWitnessedCheckpoint()
				}
				if len(note) == 0 && witnessed {
					return &cmdenv.Failure{Code: cmdenv.ExitUnavailable, Err: errors.New("nothing is witnessed"), Hints: []string{"see the witnesses in `creto cluster status`"}}
				}
				if len(note) == 0 {
					return &cmdenv.Failure{Code: cmdenv.ExitUnavailable, Err: errors.New("nothing is published yet"), Hints: []string{"try again in a second"}}
				}
				if out == "" && env.Settings.Output != "table" {
					return env.PrintObject(noteView{string(note)})
				}
				return env.Output(out, note, true)
			})
		},
	}
	c.Flags().BoolVar(&tenant, "log", false, "of the tenant's log instead of the spine")
	c.Flags().BoolVar(&witnessed, "witnessed", false, "the newest one of the spine that the witnesses have cosigned")
	c.MarkFlagsMutuallyExclusive("log", "witnessed")
	c.Flags().BoolVar(&heights, "heights", false, "show how far the log has come")
	c.Flags().StringVar(&out, "out", "", "file to write to (default: stdout)")
	return c
}

func newLedgerProofCmd(env *cmdenv.Env) *cobra.Command {
	var out string
	var wait, witnessed bool
	c := &cobra.Command{
		Use: "proof INDEX", Short: "Fetch the proof file of one leaf",
		Long: `Fetch the self-contained proof file of one leaf: the event, its signature, its key and chain, and its way to a checkpoint that
the nodes have cosigned. It waits until the leaf is published.`,
		Example: "  creto ledger proof 42 --out leaf42.creto-proof && creto verify leaf42.creto-proof",
		Args:    cmdenv.ExactArgs("INDEX"),
		RunE: func(c *cobra.Command, args []string) error {
			i, err := cmdenv.ParseIndex("leaf", args[0])
			if err != nil {
				return err
			}
			return env.TenantCall(c.Context(), func(ctx context.Context, cl *creto.Client, tenant []byte) error {
				r, err := cretov1.NewLedgerServiceClient(cl).GetProof(ctx, &cretov1.GetProofRequest{Tenant: tenant, Index: i, Wait: wait, Witnessed: witnessed})
				if err != nil {
					return err
				}
				return env.Output(out, r.GetFile(), false)
			})
		},
	}
	c.Flags().StringVar(&out, "out", "", "file to write to (default: stdout)")
	c.Flags().BoolVar(&wait, "wait", true, "wait until the leaf is published")
	c.Flags().BoolVar(&witnessed, "witnessed", false, "under a checkpoint that the witnesses have cosigned")
	return c
}

func newLedgerExportCmd(env *cmdenv.Env) *cobra.Command {
	var o struct {
		from, to, out    string
		payloads, system bool
	}
	c := &cobra.Command{
		Use: "export", Short: "Fetch every leaf of a period, with the proof that it is every one",
		Long: `Fetch a completeness file: all leaves of the tenant's log whose commit time lies in [--from, --to), the heads before and after
them, and the proof that leads to a published checkpoint. Without bounds, all of the log so far.

With --system, of the system log, which operators may read: from the genesis on it names every node key that was ever in force, and
creto verify holds the trust file against it.`,
		Example: `  creto ledger export --from 2026-11-01 --to 2026-12-01 --payloads --out november.creto-complete
  creto verify november.creto-complete --report november.html
  creto ledger export --system --payloads --out system.creto-complete`,
		Args: cmdenv.NoArgs,
		RunE: func(c *cobra.Command, _ []string) error {
			from, to, err := cmdenv.TimeRange(o.from, o.to)
			if err != nil {
				return err
			}
			if o.out == "" {
				return cmdenv.UsageError(errors.New("no file"), "name it with --out")
			}
			var t nhi.ID // the system log's
			if !o.system {
				if t, err = env.Tenant(); err != nil {
					return err
				}
			}
			return env.CallUnbounded(c.Context(), func(ctx context.Context, cl *creto.Client) error {
				return export(ctx, env, cl, &cretov1.ExportRequest{Tenant: t[:], FromTimeNs: from, ToTimeNs: to, WithPayloads: o.payloads}, o.out)
			})
		},
	}
	f := c.Flags()
	f.StringVar(&o.from, "from", "", "from this commit time on: RFC 3339, a date, or how long ago")
	f.StringVar(&o.to, "to", "", "before this commit time")
	f.BoolVar(&o.payloads, "payloads", false, "also the signed events")
	f.BoolVar(&o.system, "system", false, "of the system log")
	f.StringVar(&o.out, "out", "", "file to write to; must not exist")
	return c
}

func export(ctx context.Context, env *cmdenv.Env, cl *creto.Client, req *cretov1.ExportRequest, out string) error {
	v, err := env.FetchExport(ctx, cl, req, out)
	if err != nil {
		return err
	}
	return env.PrintObject(v)
}

type consistencyView struct {
	Log      string       `json:"log"`
	FromSize cmdenv.Count `json:"from_size"`
	ToSize   cmdenv.Count `json:"to_size"`
	FromRoot string       `json:"from_root"`
	ToRoot   string       `json:"to_root"`
	Hashes   []string     `json:"hashes"`
}

func (c consistencyView) QuietID() string { return c.ToRoot }

func newLedgerConsistencyCmd(env *cmdenv.Env) *cobra.Command {
	var log bool
	var out string
	c := &cobra.Command{
		Use: "consistency FROM TO", Short: "Check that one size of a log is a prefix of another",
		Long: `Check that the spine (or, with --log, the tenant's log) at size FROM is a prefix of it at size TO. FROM and TO are sizes, or
checkpoint files: their origin, size and root are then what the proof must lead from and to. Files are also checked against the
trust file, if there is one.

Two checkpoints of one log that contradict one another are a split view: exit code 12. With --out, two checkpoint files and the proof
become one file, which anybody can check with creto verify, also if it is the evidence of a split view.`,
		Example: "  creto ledger consistency old.checkpoint new.checkpoint --out extends.creto-proof\n  creto ledger consistency 10 120 --log",
		Args:    cmdenv.ExactArgs("FROM", "TO"),
		RunE: func(c *cobra.Command, args []string) error {
			from, err := readHead(env, args[0])
			if err != nil {
				return err
			}
			to, err := readHead(env, args[1])
			if err != nil {
				return err
			}
			if out != "" && (from.note == nil || to.note == nil) {
				return cmdenv.UsageError(errors.New("a consistency file holds two checkpoints"), "give the files of two checkpoints with --out")
			}
			return consistency(c.Context(), env, from, to, log, out)
		},
	}
	c.Flags().BoolVar(&log, "log", false, "of the tenant's log instead of the spine")
	c.Flags().StringVar(&out, "out", "", "file for the two checkpoints and the proof; must not exist")
	return c
}

// head is a size, and if it came from a checkpoint its origin and root.
type head struct {
	size   uint64
	origin string
	root   *nhi.Digest
	note   []byte
}

func readHead(env *cmdenv.Env, arg string) (*head, error) {
	if n, err := strconv.ParseUint(arg, 10, 53); err == nil {
		if n == 0 {
			return nil, cmdenv.UsageError(errors.New("the empty log is a prefix of every log: there is nothing to check"))
		}
		return &head{size: n}, nil
	}
	b, err := cmdenv.ReadBounded(arg, verify.MaxNoteSize)
	if err != nil {
		return nil, cmdenv.LocalError(fmt.Errorf("read checkpoint: %w", err), "a size, or the file of a checkpoint")
	}
	malformed := func(err error) error {
		return &cmdenv.Failure{Code: cmdenv.ExitMalformed, Err: fmt.Errorf("read checkpoint %s: %w", arg, err)}
	}
	n, err := verify.ParseNote(b)
	if err != nil {
		return nil, malformed(err)
	}
	cp, err := verify.ParseCheckpoint(n.Text)
	if err != nil {
		return nil, malformed(err)
	}
	if env.Settings.Trust != "" {
		t, err := env.ReadTrust([]string{arg})
		if err != nil {
			return nil, err
		}
		if _, err := verify.VerifyCheckpoint(b, t, verify.Options{}); err != nil {
			return nil, fmt.Errorf("checkpoint %s: %w", arg, err)
		}
	}
	return &head{cp.Size, cp.Origin, &cp.Root, b}, nil
}

func consistency(ctx context.Context, env *cmdenv.Env, from, to *head, log bool, out string) error {
	if from.size > to.size {
		return cmdenv.UsageError(fmt.Errorf("size %d is not before size %d", from.size, to.size))
	}
	split := func(err error) error {
		return &cmdenv.Failure{Code: cmdenv.ExitConsistency, Err: err, Hints: []string{"keep both checkpoints: if both are signed, they are evidence of a split view; stop relying on this cluster"}}
	}
	if from.origin != to.origin && from.origin != "" && to.origin != "" {
		return cmdenv.UsageError(fmt.Errorf("the checkpoints are of two logs: %s and %s", from.origin, to.origin))
	}
	twoRoots := from.size == to.size && from.root != nil && to.root != nil && *from.root != *to.root
	if twoRoots && out == "" {
		return split(fmt.Errorf("two roots at size %d of %s", from.size, from.origin)) // no cluster can explain that
	}
	var tenant []byte
	name := "spine"
	if log {
		t, err := env.Tenant()
		if err != nil {
			return err
		}
		tenant, name = t[:], t.String()
	}
	return env.Call(ctx, func(ctx context.Context, cl *creto.Client) error {
		r, err := cretov1.NewLedgerServiceClient(cl).GetConsistency(ctx, &cretov1.GetConsistencyRequest{Tenant: tenant, FromSize: from.size, ToSize: to.size})
		if err != nil {
			return err
		}
		path := make([]nhi.Digest, len(r.GetHashes()))
		for i, b := range r.GetHashes() {
			if len(b) != len(nhi.Digest{}) {
				return errors.New("read answer: a hash of the wrong length")
			}
			path[i] = nhi.Digest(b)
		}
		if out != "" {
			if err := writeConsistency(ctx, env, cl, from, to, path, out); err != nil {
				return err
			}
		}
		if twoRoots {
			return split(fmt.Errorf("two roots at size %d of %s", from.size, from.origin))
		}
		v := consistencyView{Log: name, FromSize: cmdenv.Count(from.size), ToSize: cmdenv.Count(to.size), FromRoot: cmdenv.HexOf(r.GetFromRoot()), ToRoot: cmdenv.HexOf(r.GetToRoot()), Hashes: cmdenv.Map(r.GetHashes(), cmdenv.HexOf)}
		roots := [2]nhi.Digest{}
		for i, b := range [][]byte{r.GetFromRoot(), r.GetToRoot()} {
			if len(b) != len(nhi.Digest{}) {
				return errors.New("read answer: a root of the wrong length")
			}
			roots[i] = nhi.Digest(b)
		}
		for i, h := range []*head{from, to} {
			if h.root == nil {
				continue
			}
			if roots[i] != *h.root {
				return split(fmt.Errorf("the cluster's root at size %d is not that of the checkpoint", h.size))
			}
		}
		if err := verify.VerifyConsistency(from.size, to.size, path, roots[0], roots[1]); err != nil {
			return split(fmt.Errorf("size %d is not shown to be a prefix of size %d: %w", from.size, to.size, err))
		}
		if err := env.PrintObject(v); err != nil {
			return err
		}
		env.Infof("size %d is a prefix of size %d", from.size, to.size)
		return nil
	})
}

// writeConsistency writes the file with which anybody can check the two checkpoints against one another.
func writeConsistency(ctx context.Context, env *cmdenv.Env, cl *creto.Client, from, to *head, path []nhi.Digest, out string) error {
	t, err := cretov1.NewLedgerServiceClient(cl).GetTrust(ctx, &cretov1.GetTrustRequest{})
	if err != nil {
		return err
	}
	trust, err := verify.ParseTrust([]byte(t.GetTrust()))
	if err != nil {
		return fmt.Errorf("read answer: %w", err)
	}
	file, err := (&verify.ConsistencyFile{LedgerID: trust.LedgerID, From: from.note, To: to.note, Path: path}).Encode()
	if err != nil {
		return cmdenv.LocalError(err)
	}
	if err := cmdenv.CreateFile(out, file); err != nil {
		return cmdenv.LocalError(fmt.Errorf("write consistency file: %w", err))
	}
	return nil
}

type trustView struct {
	Fingerprint string `json:"fingerprint"`
	LedgerID    string `json:"ledger_id"`
	File        string `json:"file,omitempty"`
	Trust       string `json:"trust" table:"-"`
}

func (t trustView) QuietID() string { return t.Fingerprint }

func newLedgerTrustCmd(env *cmdenv.Env) *cobra.Command {
	var out string
	var witnessed bool
	var audited int
	c := &cobra.Command{
		Use: "trust", Short: "Fetch the trust file, to be compared by its twelve words",
		Long: `Fetch this ledger's trust file: the keys and the quorum that proofs are checked against. Everything rests on it, so compare its
twelve words with the operator's, or an auditor's, over another channel before you use it.

With --witnessed, the file asks for the cluster's witnesses as well as for its nodes: only checkpoints that both have signed pass
(creto ledger checkpoint --witnessed, creto ledger proof --witnessed). Its words are others.

With --audited N, the file demands that N nodes have verified again the signatures of every event of an export: creto verify of one needs
their statements then (creto ledger audit --for EXPORT).

With --trust FILE and no cluster, show the twelve words of that file.`,
		Example: "  creto ledger trust --out trust.txt\n  creto ledger trust --trust trust.txt",
		Args:    cmdenv.NoArgs,
		RunE: func(c *cobra.Command, _ []string) error {
			if c.Flag("trust").Changed {
				t, err := env.ReadTrust(nil)
				if err != nil {
					return err
				}
				return env.PrintObject(trustView{t.Fingerprint(), cmdenv.HexHash(t.LedgerID), filepath.Clean(env.Settings.Trust), string(t.Format())})
			}
			if audited < 0 || audited > verify.MaxTrustReceipts {
				return cmdenv.UsageError(errors.New("--audited is no number of nodes"))
			}
			return env.Call(c.Context(), func(ctx context.Context, cl *creto.Client) error {
				r, err := cretov1.NewLedgerServiceClient(cl).GetTrust(ctx, &cretov1.GetTrustRequest{})
				if err != nil {
					return err
				}
				t, err := verify.ParseTrust([]byte(r.GetTrust()))
				if err != nil {
					return fmt.Errorf("read answer: %w", err)
				}
				text := r.GetTrust()
				if witnessed {
					if !slices.ContainsFunc(t.Groups, func(g verify.TrustGroup) bool { return g.Name == witness.Strict }) {
						return &cmdenv.Failure{Code: cmdenv.ExitNotFound, Err: errors.New("this cluster's nodes have no witnesses, or want none of them"),
							Hints: []string{"add lines for the witnesses you trust to the trust file yourself (docs/witness.md)"}}
					}
					t.Quorum = witness.Strict
				}
				if audited > 0 {
					t.Audited = audited
				}
				if witnessed || audited > 0 {
					text = string(t.Format())
					if t, err = verify.ParseTrust([]byte(text)); err != nil {
						return cmdenv.UsageError(err)
					}
				}
				// The words are computed here: a server could say others.
				v := trustView{t.Fingerprint(), cmdenv.HexHash(t.LedgerID), out, text}
				if out != "" {
					if err := cmdenv.CreateFile(out, []byte(text)); err != nil {
						return cmdenv.LocalError(fmt.Errorf("write trust file: %w", err))
					}
				}
				if err := env.PrintObject(v); err != nil {
					return err
				}
				env.Infof("compare the twelve words over another channel before you rely on this file")
				return nil
			})
		},
	}
	c.Flags().StringVar(&out, "out", "", "file to write to; must not exist")
	c.Flags().BoolVar(&witnessed, "witnessed", false, "ask for the witnesses, too")
	c.Flags().IntVar(&audited, "audited", 0, "demand that so many nodes have audited the signatures of an export")
	return c
}
