package catalog

import (
	"context"
	"maps"
	"slices"
	"strings"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/creto-systems/creto/ledger"
	"github.com/creto-systems/creto/meter/aggregate"
	"github.com/creto-systems/creto/meter/kind"
	"github.com/creto-systems/creto/nhi/rpcarg"
	cretov1 "github.com/creto-systems/creto/proto/creto/v1"
)

// MaxNames is how many meters ListDefinitions is asked about at once.
const MaxNames = 64

// ListDefinitions returns the definitions by which a period is priced.
func (s *service) ListDefinitions(ctx context.Context, req *cretov1.ListDefinitionsRequest) (*cretov1.ListDefinitionsResponse, error) {
	tenant, err := rpcarg.ID("tenant", req.GetTenant())
	if err != nil {
		return nil, err
	}
	if len(req.GetNames()) > MaxNames || req.GetFromTimeNs() < 0 || req.GetToTimeNs() < req.GetFromTimeNs() {
		return nil, status.Error(codes.InvalidArgument, "at most 64 names are allowed, and the period must not start before 1970 or after its end")
	}
	for _, name := range req.GetNames() {
		if err := kind.CheckMeter(name); err != nil {
			return nil, toStatus(err)
		}
	}
	res := &cretov1.ListDefinitionsResponse{}
	err = s.logs.Snapshot(ctx, tenant, cretov1.Consistency_CONSISTENCY_UNSPECIFIED, func(snap *ledger.Snapshot, t ledger.Tenant, info *cretov1.ReadInfo) error {
		v, err := snap.View(t)
		if err != nil {
			return err
		}
		first, err := snap.IndexAt(t.Slot, req.GetFromTimeNs())
		if err != nil {
			return err
		}
		end, err := snap.IndexAt(t.Slot, req.GetToTimeNs())
		if err != nil {
			return err
		}
		if end, err = endWithRecorded(snap, v, req.GetNames(), end, req.GetToTimeNs()); err != nil {
			return err
		}
		list, err := During(snap, v, req.GetNames(), first, end)
		res.Read = info
		for i := range list {
			res.Definitions = append(res.Definitions, definitionProto(&list[i]))
		}
		return err
	})
	if err != nil {
		return nil, toStatus(err)
	}
	return res, nil
}

// optionsSuffix follows the aggregation of a meter with options. A client that does not know the
// options then refuses the definition instead of billing a wrong amount.
const optionsSuffix = "+options"

func definitionProto(m *aggregate.Meter) *cretov1.MeterDefinition {
	p := &cretov1.MeterDefinition{
		Name: m.Name, Unit: m.Unit, Scale: uint32(m.Scale), Aggregation: m.Aggregation, Kind: m.Kind, External: m.External, Property: m.Property,
		Recurring: m.Recurring, Negative: m.Negative, EventTime: m.EventTime,
	}
	if m.Recurring || m.Negative || m.EventTime {
		p.Aggregation += optionsSuffix
	}
	for _, name := range slices.Sorted(maps.Keys(m.Filters)) {
		p.Filters = append(p.Filters, &cretov1.MeterFilter{Dimension: name, Values: m.Filters[name]})
	}
	for _, f := range m.Former {
		p.FormerScales = append(p.FormerScales, &cretov1.FormerScale{BeforeIndex: f.Before, Scale: uint32(f.Scale)})
	}
	return p
}

// DefinitionFrom reads an answer of ListDefinitions.
func DefinitionFrom(p *cretov1.MeterDefinition) aggregate.Meter {
	b := kind.MeterBody{Name: p.GetName(), Unit: p.GetUnit(), Scale: uint8(p.GetScale()), Kind: p.GetKind(), Property: p.GetProperty()}
	for _, f := range p.GetFilters() {
		b.Filters = append(b.Filters, kind.Filter{Dimension: f.GetDimension(), Values: f.GetValues()})
	}
	m := aggregate.MeterOf(&b)
	m.Aggregation, m.External = strings.TrimSuffix(p.GetAggregation(), optionsSuffix), p.GetExternal()
	m.Recurring, m.Negative, m.EventTime = p.GetRecurring(), p.GetNegative(), p.GetEventTime()
	for _, f := range p.GetFormerScales() {
		m.Former = append(m.Former, aggregate.Former{Before: f.GetBeforeIndex(), Scale: uint8(f.GetScale())})
	}
	return m
}
