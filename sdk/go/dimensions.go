package creto

import (
	"context"
	"errors"
	"fmt"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/creto-systems/creto/meter/dimension"
	"github.com/creto-systems/creto/meter/kind"
	cretov1 "github.com/creto-systems/creto/proto/creto/v1"
)

// declaredByTenant is what a client must know to sign usage.
type declaredByTenant struct {
	Dimensions dimension.Declared   `json:"dimensions"`
	Units      map[string]meterUnit `json:"units"` // of the meters that differ from the standard ones or have a scale
}

type meterUnit struct {
	Unit  string `json:"unit"`
	Scale uint32 `json:"scale"`
}

// readDeclared asks a node which dimensions the agent's usage may log.
func (a *Agent) readDeclared(ctx context.Context) (dimension.Declared, error) {
	declared, err := a.readDeclarations(ctx)
	return declared.Dimensions, err
}

func (a *Agent) readDeclarations(ctx context.Context) (declared declaredByTenant, err error) {
	if a.c.Client == nil {
		return declared, errors.New("an agent without a client cannot tell which dimensions are declared; set AgentConfig.Client")
	}
	req := &cretov1.GetDimensionsRequest{Tenant: a.c.Tenant[:]}
	if !a.c.Link.IsZero() {
		req.LinkId = a.c.Link[:]
	}
	resp, err := cretov1.NewGatewayServiceClient(a.c.Client).GetDimensions(ctx, req)
	if status.Code(err) == codes.Unimplemented {
		return declared, fmt.Errorf("the cluster cannot say which dimensions are declared; upgrade its nodes: %w", err)
	}
	if err != nil {
		return declared, err
	}
	declared = declaredByTenant{make(dimension.Declared), make(map[string]meterUnit)}
	for _, d := range resp.GetDeclared() {
		declared.Dimensions[d.GetMeter()] = d.GetNames()
	}
	for _, u := range resp.GetUnits() {
		declared.Units[u.GetMeter()] = meterUnit{u.GetUnit(), u.GetScale()}
	}
	a.declared.Store(declared.Dimensions)
	return declared, nil
}

func (a *Agent) newSplitter(ctx context.Context) *dimension.Splitter {
	return &dimension.Splitter{Cache: &a.declared, Read: func() (dimension.Declared, error) { return a.readDeclared(ctx) }}
}

// SplitDimensions prepares usage whose body the caller encodes itself. It returns the dimensions for
// the body, and options that attach the undeclared ones as an addendum. [Agent.UsageWith] and
// [Batch.AddUsage] do this themselves.
func (a *Agent) SplitDimensions(ctx context.Context, quantities []Quantity, dims []kind.Dim) ([]kind.Dim, []EventOption, error) {
	logged, addendum, err := a.newSplitter(ctx).Split(quantities, dims)
	if addendum == nil {
		return logged, nil, err
	}
	return logged, []EventOption{WithAddendum(addendum)}, nil
}

// encodeUsage returns a body with only declared dimensions, and opts with the addendum of the others.
func encodeUsage(s *dimension.Splitter, body kind.UsageBody, opts []EventOption) ([]byte, []EventOption, error) {
	raw, err := body.Encode() // undeclared dimensions have the same limits
	var addendum []byte
	if err == nil {
		body.Dims, addendum, err = s.Split(body.Quantities, body.Dims)
	}
	if addendum != nil {
		raw, err = body.Encode()
		opts = append(opts[:len(opts):len(opts)], WithAddendum(addendum))
	}
	if err != nil {
		return nil, nil, fmt.Errorf("make usage event: %w", err)
	}
	return raw, opts, nil
}
