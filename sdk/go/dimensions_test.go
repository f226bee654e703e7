package creto

import (
	"bytes"
	"context"
	"path/filepath"
	"strings"
	"sync/atomic"
	"testing"

	"google.golang.org/grpc"
	"google.golang.org/protobuf/proto"

	"github.com/creto-systems/creto/meter/enforce"
	"github.com/creto-systems/creto/meter/kind"
	"github.com/creto-systems/creto/nhi/spiffe"
	cretov1 "github.com/creto-systems/creto/proto/creto/v1"
)

// declaringNode declares the zone of pages, until it is away.
type declaringNode struct {
	cretov1.UnimplementedGatewayServiceServer
	away atomic.Bool
}

func (n *declaringNode) GetDimensions(context.Context, *cretov1.GetDimensionsRequest) (*cretov1.GetDimensionsResponse, error) {
	if n.away.Load() {
		return nil, unavailable()
	}
	return &cretov1.GetDimensionsResponse{
		Declared: []*cretov1.DeclaredDimensions{{Meter: "pages", Names: []string{"zone"}}},
		Units:    []*cretov1.MeterUnit{{Meter: "stored", Unit: "GB", Scale: 2}},
	}, nil
}

func startDeclaringNode(t *testing.T) (*declaringNode, *Client) {
	ca, n := newCA(t), new(declaringNode)
	addr := startNode(t, ca, spiffe.RoleNode, func(s *grpc.Server) { cretov1.RegisterGatewayServiceServer(s, n) })
	return n, dial(t, ca, Options{Addrs: []string{addr}, Attempts: 1})
}

var pagesOfAda = kind.UsageBody{
	Quantities: []Quantity{{Meter: "pages", N: 1}}, Dims: []kind.Dim{{Name: "zone", Value: "north"}, {Name: "email", Value: "ada@example.org"}},
}

func wantOnlyZoneLogged(t *testing.T, e *cretov1.Envelope) {
	t.Helper()
	payload, addenda := e.GetPayloads()[0], e.GetAddenda()
	if !bytes.Contains(payload, []byte("north")) || bytes.Contains(payload, []byte("ada@")) {
		t.Errorf("got the payload %q, want the zone and no address", payload)
	}
	if len(addenda) == 0 || string(addenda[0].GetItems()[0].GetData()) != `{"dims":{"email":"ada@example.org"}}` {
		t.Errorf("got the addenda %v, want the address", addenda)
	}
}

func TestBatchLogsOnlyDeclaredDimensions(t *testing.T) {
	node, client := startDeclaringNode(t)
	b := newAgent(t, client).NewBatch()
	if err := b.AddUsage(pagesOfAda); err != nil {
		t.Fatal(err)
	}
	s, err := b.Sign()
	if err != nil {
		t.Fatal(err)
	}
	wantOnlyZoneLogged(t, s.Message())

	node.away.Store(true)
	if err := b.AddUsage(pagesOfAda); !Unavailable(err) {
		t.Errorf("without a node: got %v, want unavailable", err)
	}
	if err := newAgent(t, nil).NewBatch().AddUsage(pagesOfAda); err == nil || !strings.Contains(err.Error(), "AgentConfig.Client") {
		t.Errorf("without a client: got %v, want an error that asks for one", err)
	}
}

func TestEnforcerKnowsDeclarationsAfterARestartInAnOutage(t *testing.T) {
	node, client := startDeclaringNode(t)
	config := enforce.Config{Journal: filepath.Join(t.TempDir(), "journal")}
	newEnforced(newAgent(t, client), config).declarations.keepCurrent(t.Context())
	node.away.Store(true)

	// These are the most bytes that the enforcer signs at once, with values that JSON must escape.
	events := []enforce.Event{{Kind: kind.Usage}}
	events[0].Body, _ = pagesOfAda.Encode()
	for range 255 {
		body, _ := kind.UsageBody{Quantities: pagesOfAda.Quantities, Dims: []kind.Dim{{Name: "a", Value: strings.Repeat("\x01", 48)}}}.Encode()
		events = append(events, enforce.Event{Kind: kind.Usage, Body: body})
	}
	signed, err := newEnforced(newAgent(t, client), config).Sign(events)
	request := new(cretov1.SubmitRequest)
	if err != nil || proto.Unmarshal(signed, request) != nil {
		t.Fatal(err)
	}
	wantOnlyZoneLogged(t, request.GetEnvelopes()[0])
}
