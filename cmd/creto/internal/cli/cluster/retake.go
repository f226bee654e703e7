package cluster

import (
	"context"
	"errors"
	"time"

	"github.com/spf13/cobra"

	"github.com/creto-systems/creto/cmd/creto/internal/cli/cmdenv"
	"github.com/creto-systems/creto/cmd/creto/node"
)

type retakeView struct {
	Dir       string       `json:"dir"`
	From      string       `json:"from"`
	Index     cmdenv.Count `json:"raft_index"`
	Epoch     cmdenv.Count `json:"epoch"`
	MarkEpoch cmdenv.Count `json:"mark_epoch"` // the last head that it has signed; it signs nothing below or beside it
	Evidence  string       `json:"evidence"`   // directory with what was found wrong
}

func (r retakeView) QuietID() string { return r.From }

func newRetakeCmd(env *cmdenv.Env) *cobra.Command {
	var dir string
	var limit time.Duration
	c := &cobra.Command{
		Use: "retake", Short: "Give a node whose log or state was found damaged those of another, in place", Args: cmdenv.NoArgs,
		Long: `For a stopped node that does not start because its Raft log (raft/QUARANTINE.json) or its state was found damaged, on a disk that is sound
again. Log and state are taken from another node and replaced; the node keeps its id, its keys, its vote and its signing mark, and no change of membership is
needed. What was wrong is kept in local/retaken. If it is interrupted, run it again: what has arrived is not sent twice.

Refused, and then the node must be replaced: if the log does not say where it ends, so that nobody knows what the node has acknowledged; if the node has
signed a later head than the state has that it would get, or another one. Refused, too, to a node that runs, and to one that nothing
is wrong with.`,
		Example:     "  creto recover retake --dir /var/lib/creto",
		Annotations: map[string]string{cmdenv.LocalOnly: "1"},
		RunE: func(c *cobra.Command, _ []string) error {
			if dir == "" {
				return cmdenv.UsageError(errors.New("no directory"), "name the stopped node's directory with --dir")
			}
			ctx, cancel := context.WithTimeout(c.Context(), limit)
			defer cancel()
			var r *node.Retaken
			err := cmdenv.AsOwner(dir, func() (err error) {
				r, err = node.Retake(ctx, node.RetakeConfig{Dir: dir})
				return err
			})
			if err != nil {
				return cmdenv.LocalError(err)
			}
			if err := env.PrintObject(retakeView{dir, r.From, cmdenv.Count(r.Index), cmdenv.Count(r.Epoch), cmdenv.Count(r.Mark.Epoch), r.Evidence}); err != nil {
				return err
			}
			env.Infof("next: start creto server; it signs no heads before one of the quorum agrees with the state that it has taken")
			return nil
		},
	}
	c.Flags().StringVar(&dir, "dir", "", "the stopped node's directory")
	c.Flags().DurationVar(&limit, "within", time.Hour, "give up after this long")
	return c
}
