// Package peoplecheck carries what only a node can find out about a tenant's people to `creto doctor`.
// The directory's entries have neither the provider's addresses nor the holders of credentials.
package peoplecheck

import (
	"context"
	"encoding/json"

	"google.golang.org/grpc"
	"google.golang.org/grpc/metadata"

	"github.com/creto-systems/creto/nhi"
	cretov1 "github.com/creto-systems/creto/proto/creto/v1"
)

// header asks ListApprovers for a Result, and has that Result as JSON in the response.
const header = "creto-people-check"

// MaxPairs is how many pairs a Result lists. Proxies limit the size of a header.
const MaxPairs = 40

// Result is a node's answer.
type Result struct {
	// Pairs are people who have the same address, but are not revoked, held, joined or declared different.
	Pairs     [][2]nhi.ID `json:"pairs,omitempty"`
	MorePairs bool        `json:"more_pairs,omitempty"`

	TwoAdmins bool `json:"two_admins,omitempty"` // the rule is on; the rest is set only then
	Admins    int  `json:"admins,omitempty"`     // who are active and have a passkey
	Together  bool `json:"together,omitempty"`   // two of those can confirm a change together
}

// Fetch asks a node. The result of an older node is empty.
func Fetch(ctx context.Context, conn grpc.ClientConnInterface, tenant nhi.ID) (r Result, err error) {
	var response metadata.MD
	ctx = metadata.AppendToOutgoingContext(ctx, header, "1")
	_, err = cretov1.NewApprovalServiceClient(conn).ListApprovers(ctx, &cretov1.ListApproversRequest{Tenant: tenant[:]}, grpc.Header(&response))
	if values := response.Get(header); err == nil && len(values) > 0 {
		err = json.Unmarshal([]byte(values[0]), &r)
	}
	return r, err
}

// Asked reports whether the caller of an RPC wants a Result.
func Asked(ctx context.Context) bool { return len(metadata.ValueFromIncomingContext(ctx, header)) > 0 }

// Send adds a result to the response of an RPC.
func (r Result) Send(ctx context.Context) error {
	text, err := json.Marshal(r)
	if err != nil {
		return err
	}
	return grpc.SetHeader(ctx, metadata.Pairs(header, string(text)))
}
