package manifest

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/creto-systems/creto/internal/paging"
	"github.com/creto-systems/creto/meter/kind"
	"github.com/creto-systems/creto/nhi"
	cretov1 "github.com/creto-systems/creto/proto/creto/v1"
)

func planMeters(ctx context.Context, conn grpc.ClientConnInterface, tenant nhi.ID, spec *Manifest) ([]Change, error) {
	var plan []Change
	for _, name := range slices.Sorted(maps.Keys(spec.Meters)) {
		r, err := cretov1.NewCatalogServiceClient(conn).GetMeter(ctx, &cretov1.GetMeterRequest{Tenant: tenant[:], Name: name})
		m := r.GetMeter()
		if err != nil && status.Code(err) != codes.NotFound {
			return nil, err
		}
		b, err := spec.Meters[name].body(name, m.GetVersion()+1)
		if err != nil {
			return nil, err
		}
		was := ""
		if m != nil && !m.GetRetired() {
			was = meterText(m)
		}
		want := meterText(meterOf(b))
		if was == want {
			continue
		}
		action := Update
		if was == "" {
			action = Create
		}
		plan = append(plan, Change{Diff: Diff{action, "meter", name, was, want}, kind: kind.MeterDefine, body: b.Encode})
	}
	if len(spec.Meters) == 0 {
		return nil, nil
	}
	current, err := listMeters(ctx, conn, tenant)
	for _, m := range current {
		if spec.Meters[m.GetName()] == nil {
			plan = append(plan, Change{Diff: Diff{Extra, "meter", m.GetName(), meterText(m), ""}})
		}
	}
	return plan, err
}

// meterOf returns a definition as the API has it.
func meterOf(b *kind.MeterBody) *cretov1.Meter {
	return &cretov1.Meter{
		Unit: b.Unit, Scale: uint32(b.Scale), Aggregation: b.Aggregation.String(), Kind: b.Kind, Property: b.Property, GroupBy: b.GroupBy, Description: b.Description,
		Recurring: b.Recurring, Negative: b.Negative, EventTime: b.EventTime, Rounding: b.Rounding.String(),
		Filters: mapSlice(b.Filters, func(f kind.Filter) *cretov1.MeterFilter {
			return &cretov1.MeterFilter{Dimension: f.Dimension, Values: f.Values}
		}),
	}
}

// listMeters returns the meters that the tenant has defined and not retired.
func listMeters(ctx context.Context, conn grpc.ClientConnInterface, tenant nhi.ID) ([]*cretov1.Meter, error) {
	req := &cretov1.ListMetersRequest{Tenant: tenant[:], PageSize: 1000}
	meters, err := paging.All(ctx, cretov1.NewCatalogServiceClient(conn).ListMeters, req, (*cretov1.ListMetersResponse).GetMeters)
	return slices.DeleteFunc(meters, func(m *cretov1.Meter) bool { return m.GetStandard() || m.GetRetired() }), err
}

func meterText(m *cretov1.Meter) string {
	of := m.GetAggregation() + " of " + m.GetUnit()
	if m.GetProperty() != "" {
		of += " in " + m.GetProperty()
	}
	if m.GetKind() != "" {
		of += " of " + m.GetKind()
	}
	for _, f := range m.GetFilters() {
		of += fmt.Sprintf(" with %s=%s", f.GetDimension(), strings.Join(f.GetValues(), ","))
	}
	if m.GetRecurring() {
		of += ", recurring"
	}
	if m.GetNegative() {
		of += ", negative amounts"
	}
	if m.GetEventTime() {
		of += ", in event time order"
	}
	if m.GetRounding() != "" {
		of += ", rounding " + m.GetRounding()
	}
	return strings.TrimSpace(fmt.Sprintf("%s, %d places, by %s. %s", of, m.GetScale(), strings.Join(m.GetGroupBy(), "+"), m.GetDescription()))
}
