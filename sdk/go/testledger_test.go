package creto

import (
	"context"
	"sync/atomic"
	"testing"
	"time"

	"google.golang.org/grpc"

	"github.com/creto-systems/creto/meter/kind"
	"github.com/creto-systems/creto/nhi"
	"github.com/creto-systems/creto/nhi/spiffe"
	cretov1 "github.com/creto-systems/creto/proto/creto/v1"
)

// clockNode reports the quality of its time.
type clockNode struct {
	cretov1.UnimplementedLedgerServiceServer
	quality string
	calls   atomic.Int32
}

func (n *clockNode) GetTrust(context.Context, *cretov1.GetTrustRequest) (*cretov1.GetTrustResponse, error) {
	n.calls.Add(1)
	return &cretov1.GetTrustResponse{Read: &cretov1.ReadInfo{TimeQuality: n.quality}}, nil
}

func TestAgentWithALedgerIDLeavesUsageUndatedOnATestLedger(t *testing.T) {
	for quality, dated := range map[string]bool{"GOOD": true, "SINGLE TEST": false} {
		ca, node := newCA(t), &clockNode{quality: quality}
		addr := startNode(t, ca, spiffe.RoleNode, func(s *grpc.Server) { cretov1.RegisterLedgerServiceServer(s, node) })
		a := newAgent(t, dial(t, ca, Options{Addrs: []string{addr}}))
		isDated := func(name string, opts ...EventOption) bool {
			body, _ := kind.UsageBody{Quantities: []Quantity{used}}.Encode()
			s, err := a.Sign(name, body, opts...)
			if err != nil {
				t.Fatal(err)
			}
			ev, err := nhi.DecodeEvent(s.Envelope.Payloads[0])
			if err != nil {
				t.Fatal(err)
			}
			return ev.ClientTime != 0
		}
		if usage, external := isDated(kind.Usage), isDated(kind.ExternalUsage); usage != dated || external != dated {
			t.Errorf("%s: usage is dated: %t and %t, want %t", quality, usage, external, dated)
		}
		if !isDated(kind.Usage, WithClientTime(time.Now())) || !isDated(kind.Reserve) {
			t.Errorf("%s: usage with a time, or another kind, is undated", quality)
		}
		if n := node.calls.Load(); n != 1 {
			t.Errorf("%s: the agent asked %d times, want once", quality, n)
		}
	}
}
