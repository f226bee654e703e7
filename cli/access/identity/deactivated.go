package identity

import (
	"context"

	"google.golang.org/grpc"

	"github.com/creto-systems/creto/access/accessapi"
	"github.com/creto-systems/creto/cli/cmdenv"
	"github.com/creto-systems/creto/nhi"
	cretov1 "github.com/creto-systems/creto/proto/creto/v1"
)

// noteDeactivated warns, and returns true, if the identity provider has a person deactivated. Its
// arguments are those of [accessapi.Deactivated].
func noteDeactivated(ctx context.Context, env *cmdenv.Env, conn grpc.ClientConnInterface, tenant nhi.ID, who *cretov1.Identity, before uint64) bool {
	deactivated, err := accessapi.Deactivated(ctx, conn, tenant, who, before)
	switch {
	case err != nil:
		env.Infof("warning: could not check whether the identity provider has this person deactivated: %v", cmdenv.Explain(err).Err)
	case deactivated:
		env.Infof("warning: the identity provider still has this person deactivated; " +
			"single sign-on and `creto login` refuse them until you reactivate them there")
	}
	return deactivated
}
