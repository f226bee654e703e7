package suites

import (
	"context"
	"fmt"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	cretov1 "github.com/creto-systems/creto/proto/creto/v1"
)

// WrongKey is the clock state of a node that does not sign with its current key.
const WrongKey = "wrong_key"

// WrongKeyFix tells an operator how to end the state [WrongKey].
const WrongKeyFix = "a node restarts within seconds once its keys/node.key holds its current key: " +
	"repeat an interrupted `creto key rotate`, or copy the rotated file there"

// CheckNodeKeys refuses while a voter is known to sign with a replaced key. A caller who may not
// read the cluster's status is not refused.
func CheckNodeKeys(ctx context.Context, conn grpc.ClientConnInterface) error {
	st, err := cretov1.NewClusterServiceClient(conn).Status(ctx, &cretov1.StatusRequest{})
	if code := status.Code(err); code == codes.PermissionDenied || code == codes.Unauthenticated {
		return nil
	}
	for _, c := range st.GetTime().GetClocks() {
		if c.GetState() == WrongKey {
			return &RefusedError{fmt.Sprintf("node %s does not sign with its current key yet", c.GetNodeId()), WrongKeyFix}
		}
	}
	return err
}
