package cluster

import (
	"context"
	"errors"
	"time"

	"github.com/spf13/cobra"

	"github.com/creto-systems/creto/cli/cmdenv"
	"github.com/creto-systems/creto/cli/exit"
	"github.com/creto-systems/creto/server"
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
		Use: "retake", Short: "Repair a damaged node from a healthy peer", Args: cmdenv.NoArgs,
		Long: `Replace a stopped node's damaged Raft log (see raft/QUARANTINE.json) and state with a copy from
another node. Fix the disk first. The node keeps its ID, keys, vote and record of signed heads, so
membership does not change. The damaged files are kept in local/retaken. If interrupted, run the
command again to resume.

The command refuses a running or undamaged node. It also fails if the end of the log is unknown,
or if the node has signed a head that is newer than the copy or conflicts with it. Replace the
node in those two cases. A cluster of one node has no copy: for a damaged log, run creto recover
prepare instead, and for damaged state, restore a backup.`,
		Example:     "  creto recover retake --dir /var/lib/creto",
		Annotations: map[string]string{cmdenv.LocalOnly: "1"},
		RunE: func(c *cobra.Command, _ []string) error {
			if dir == "" {
				return exit.UsageError(errors.New("no directory"), "pass the stopped node's directory with --dir")
			}
			ctx, cancel := context.WithTimeout(c.Context(), limit)
			defer cancel()
			var r *server.Retaken
			err := cmdenv.AsOwner(dir, func() (err error) {
				r, err = server.Retake(ctx, server.RetakeConfig{Dir: dir})
				return err
			})
			if err != nil {
				return exit.LocalError(err)
			}
			if err := env.PrintObject(retakeView{dir, r.From, cmdenv.Count(r.Index), cmdenv.Count(r.Epoch), cmdenv.Count(r.Mark.Epoch), r.Evidence}); err != nil {
				return err
			}
			env.Infof("next: start creto server; the node resumes signing once the quorum confirms its new state")
			return nil
		},
	}
	c.Flags().StringVar(&dir, "dir", "", "the stopped node's directory")
	c.Flags().DurationVar(&limit, "within", time.Hour, "time limit for the repair")
	return c
}
