package tenant

import (
	"context"
	"fmt"
	"time"

	"github.com/creto-systems/creto/nhi"
	cretov1 "github.com/creto-systems/creto/proto/creto/v1"
	creto "github.com/creto-systems/creto/sdk/go"
)

// claimLimit keeps a failing identity provider from delaying the run that may be meant to repair it.
const claimLimit = 20 * time.Second

// noteInstance implements creto.AgentConfig.Observe.
func (t *session) noteInstance(payload []byte, _ *creto.Result) {
	if event, err := nhi.DecodeEvent(payload); err == nil {
		t.instance = event.Seq.Instance
	}
}

// nameOperator makes the control record name the operator for the plan's changes, if they have an
// admin's login. Setup does not need that login, so a failure is only a warning.
func (t *session) nameOperator(ctx context.Context) {
	if t.Login == nil || !t.Recovery.HasKeys() {
		return
	}
	ctx, cancel := context.WithTimeout(ctx, claimLimit)
	defer cancel()
	if err := t.claimRun(ctx); err != nil {
		t.Warn(fmt.Sprintf("the control record names only the authority's key for these changes, because your admin's login did not work: %v; "+
			"after a restore, log in again", err))
	}
}

func (t *session) claimRun(ctx context.Context) error {
	token, err := t.Login(ctx, t.id)
	if err != nil || token == "" {
		return err
	}
	conn, err := t.dial(ctx, token)
	if err != nil {
		return err
	}
	defer conn.Close()
	_, err = cretov1.NewSetupServiceClient(conn).ClaimSetupRun(ctx, &cretov1.ClaimSetupRunRequest{Tenant: t.id[:], Instance: t.instance[:]})
	if err == nil {
		t.printf("The control record names you for these changes, by your admin's login.")
	}
	return err
}
