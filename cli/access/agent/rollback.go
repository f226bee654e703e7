package agent

import (
	"context"
	"errors"
	"time"

	"github.com/creto-systems/creto/cli/cmdenv"
	"github.com/creto-systems/creto/cli/heads"
	creto "github.com/creto-systems/creto/sdk/go"
)

// rollbackTimeout is short, because some machines can reach only the gateway.
const rollbackTimeout = 2 * time.Second

// refuseRollback fails if the cluster has forgotten what this machine saw, which can include a kill
// switch or the use of an approval. A cluster that does not answer refuses nothing.
func refuseRollback(ctx context.Context, env *cmdenv.Env) error {
	if !env.Settings.SavesHeads() {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, rollbackTimeout)
	defer cancel()
	cluster, _, err := env.DialAsAgent(ctx)
	if err != nil {
		return nil //nolint:nilerr // the program may need no cluster
	}
	defer cluster.Close()
	restored, err := env.Settings.CompareHead(ctx, cluster)
	switch rollback, ok := errors.AsType[*heads.RollbackError](err); {
	case ok:
		return rollback.Failure()
	case errors.Is(err, creto.ErrHeadDamaged):
		env.Infof("warning: cannot check whether the cluster was rolled back: %v", err)
	case restored != nil:
		env.Infof("note: %s", restored)
	}
	return nil
}
