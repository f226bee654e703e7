package ledger

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"os"

	"github.com/spf13/cobra"

	"github.com/creto-systems/creto/cli/cmdenv"
	"github.com/creto-systems/creto/cli/exit"
	"github.com/creto-systems/creto/ledger/verify"
	"github.com/creto-systems/creto/nhi"
	cretov1 "github.com/creto-systems/creto/proto/creto/v1"
	creto "github.com/creto-systems/creto/sdk/go"
)

func newLedgerAuditCmd(env *cmdenv.Env) *cobra.Command {
	var out, export string
	c := &cobra.Command{
		Use: "audit", Short: "Download a node's signature audit statement",
		Long: `Download a node's signed statement that it re-verified every signature in a range of epochs. Each
node audits independently; select one with --addr. creto cluster status shows its progress, and
creto verify checks the statement.

With --for EXPORT, the statement is bound to that file's checkpoint, for use with creto verify
EXPORT --audit FILE. The command fails if the node has not yet audited the whole export.`,
		Example: "  creto ledger audit --out node1.creto-proof && creto verify node1.creto-proof\n  creto ledger audit --for november.creto-complete --out node1.creto-proof && creto verify november.creto-complete --audit node1.creto-proof",
		Args:    cmdenv.NoArgs,
		RunE: func(c *cobra.Command, _ []string) error {
			return env.Call(c.Context(), func(ctx context.Context, cl *creto.Client) error {
				r, err := cretov1.NewLedgerServiceClient(cl).GetHeads(ctx, &cretov1.GetHeadsRequest{})
				if err != nil {
					return err
				}
				if len(r.GetAudit()) == 0 {
					return &exit.Failure{Code: exit.Unavailable, Err: errors.New("the node has audited nothing yet"),
						Hints: []string{"the leader leaves auditing to followers; select another node with --addr"}}
				}
				file := r.GetAudit()
				if export != "" {
					if file, err = tieAudit(ctx, cl, file, export); err != nil {
						return err
					}
				}
				return env.Output(out, file, false)
			})
		},
	}
	c.Flags().StringVar(&export, "for", "", "completeness file to bind the statement to")
	c.Flags().StringVar(&out, "out", "", "output file (default: stdout)")
	return c
}

// tieAudit adds the path between the spine that a node has audited and that of an export's checkpoint.
func tieAudit(ctx context.Context, cl *creto.Client, file []byte, export string) ([]byte, error) {
	f, err := os.Open(export)
	if err != nil {
		return nil, exit.LocalError(fmt.Errorf("open export: %w", err))
	}
	defer f.Close()
	h, err := verify.ReadCompletenessHeader(bufio.NewReader(f))
	if err != nil {
		return nil, exit.LocalError(err)
	}
	size, epoch, err := h.SpineSize()
	if err != nil {
		return nil, exit.LocalError(err)
	}
	p, s, err := verify.DecodeAuditFile(file)
	if err != nil {
		return nil, fmt.Errorf("invalid response: %w", err)
	}
	if s.To < epoch {
		return nil, &exit.Failure{Code: exit.Unavailable, Err: fmt.Errorf("node %s has audited up to epoch %d, and the export ends with epoch %d", s.Node, s.To, epoch),
			Hints: []string{"retry when the audit has caught up, or select another node with --addr"}}
	}
	if s.To == size {
		return file, nil
	}
	r, err := cretov1.NewLedgerServiceClient(cl).GetConsistency(ctx, &cretov1.GetConsistencyRequest{FromSize: min(s.To, size), ToSize: max(s.To, size)})
	if err != nil {
		return nil, err
	}
	for _, b := range r.GetHashes() {
		if len(b) != len(nhi.Digest{}) {
			return nil, errors.New("invalid response: hash has the wrong length")
		}
		p.Path = append(p.Path, nhi.Digest(b))
	}
	return p.Encode()
}
