package catalog

import (
	"context"
	"errors"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/creto-systems/creto/ledger"
	"github.com/creto-systems/creto/meter"
	"github.com/creto-systems/creto/meter/kind"
	"github.com/creto-systems/creto/meter/scan"
	"github.com/creto-systems/creto/meter/versions"
	"github.com/creto-systems/creto/nhi"
	"github.com/creto-systems/creto/nhi/rpcarg"
	cretov1 "github.com/creto-systems/creto/proto/creto/v1"
)

// Logs opens the events that a question is answered from. Whether the caller may see the tenant was decided before.
type Logs interface {
	// Snapshot calls fn with the state that holds a tenant's log: linearizable unless c asks for a stale read. info says which, and as
	// of when; s ends with the call. Errors of fn are returned as they are.
	Snapshot(ctx context.Context, tenant nhi.ID, c cretov1.Consistency, fn func(s *ledger.Snapshot, t ledger.Tenant, info *cretov1.ReadInfo) error) error
}

// RegisterService registers CatalogService, which answers from reads and logs. It offers no writes: those are signed events.
func (c Catalog) RegisterService(r grpc.ServiceRegistrar, m *meter.Meter, reads meter.Reads, logs Logs, scans *scan.Queue) {
	cretov1.RegisterCatalogServiceServer(r, &service{meter: m, reads: reads, logs: logs, scans: scans})
}

type service struct {
	cretov1.UnsafeCatalogServiceServer
	meter *meter.Meter
	reads meter.Reads
	logs  Logs
	scans *scan.Queue
}

var _ cretov1.CatalogServiceServer = (*service)(nil)

// toStatus is the one table from the errors of queries to gRPC codes.
func toStatus(err error) error {
	var bad *kind.InvalidError
	var scale *ScaleError
	var precision *PrecisionError
	var undeclared *UndeclaredError
	switch {
	case errors.As(err, &undeclared):
		return status.Error(codes.FailedPrecondition, undeclared.Error())
	case errors.As(err, &precision):
		return status.Error(codes.FailedPrecondition, precision.Error())
	case errors.As(err, &scale):
		return status.Error(codes.FailedPrecondition, scale.Error())
	case errors.Is(err, ErrTooWide):
		return status.Error(codes.OutOfRange, ErrTooWide.Error())
	case errors.Is(err, ErrNoZone):
		return status.Error(codes.FailedPrecondition, ErrNoZone.Error())
	case errors.As(err, &bad):
		return status.Error(codes.InvalidArgument, bad.Error())
	case errors.Is(err, ErrNoMeter):
		return status.Error(codes.NotFound, ErrNoMeter.Error())
	}
	return err
}

// ListMeters pages through the catalogue. The cursor is the name of the last meter of the page before.
func (s *service) ListMeters(ctx context.Context, req *cretov1.ListMetersRequest) (*cretov1.ListMetersResponse, error) {
	tenant, err := rpcarg.ID("tenant", req.GetTenant())
	if err != nil {
		return nil, err
	}
	if req.GetCursor() != "" && kind.CheckMeter(req.GetCursor()) != nil {
		return nil, rpcarg.ErrCursor
	}
	size := rpcarg.PageSize(req.GetPageSize())
	res := &cretov1.ListMetersResponse{}
	err = s.reads.View(ctx, tenant, req.GetConsistency(), func(v ledger.View, info *cretov1.ReadInfo) error {
		list, more := List(v, req.GetCursor(), size)
		res.Read = info
		for i := range list {
			res.Meters = append(res.Meters, list[i].proto())
		}
		if more {
			res.NextCursor = list[len(list)-1].Name
		}
		return nil
	})
	if err != nil {
		return nil, toStatus(err)
	}
	return res, nil
}

// GetMeter returns what a name means.
func (s *service) GetMeter(ctx context.Context, req *cretov1.GetMeterRequest) (*cretov1.GetMeterResponse, error) {
	tenant, err := rpcarg.ID("tenant", req.GetTenant())
	if err != nil {
		return nil, err
	}
	if err := kind.CheckMeter(req.GetName()); err != nil {
		return nil, toStatus(err)
	}
	index := uint64(versions.Latest)
	if req.Index != nil {
		index = req.GetIndex()
	}
	res := &cretov1.GetMeterResponse{}
	err = s.reads.View(ctx, tenant, req.GetConsistency(), func(v ledger.View, info *cretov1.ReadInfo) error {
		d, ok := lookupWithMoney(v, req.GetName(), index)
		if !ok {
			return ErrNoMeter
		}
		res.Read, res.Meter = info, d.proto()
		return nil
	})
	if err != nil {
		return nil, toStatus(err)
	}
	return res, nil
}

func (d *Definition) proto() *cretov1.Meter {
	out := &cretov1.Meter{
		Name: d.Name, Version: d.Version, Unit: d.Unit, Scale: uint32(d.Scale), Aggregation: d.Aggregation.String(), Kind: d.Kind,
		Property: d.Property, GroupBy: d.GroupBy, Description: d.Description, SinceIndex: d.Since, Standard: d.Standard, Retired: d.Retired,
		Recurring: d.Recurring, Negative: d.Negative, EventTime: d.EventTime, Rounding: d.Rounding.String(),
	}
	for _, f := range d.Filters {
		out.Filters = append(out.Filters, &cretov1.MeterFilter{Dimension: f.Dimension, Values: f.Values})
	}
	return out
}

// MeterFrom returns the definition in an answer of GetMeter or ListMeters.
func MeterFrom(p *cretov1.Meter) kind.MeterBody {
	b := kind.MeterBody{
		Name: p.GetName(), Version: p.GetVersion(), Unit: p.GetUnit(), Scale: uint8(p.GetScale()), Kind: p.GetKind(), Property: p.GetProperty(),
		GroupBy: p.GetGroupBy(), Description: p.GetDescription(), Recurring: p.GetRecurring(), Negative: p.GetNegative(), EventTime: p.GetEventTime(),
	}
	// Check refuses a name that this binary does not know.
	b.Aggregation, _ = kind.ParseAggregation(p.GetAggregation())
	b.Rounding, _ = kind.ParseRounding(p.GetRounding())
	for _, f := range p.GetFilters() {
		b.Filters = append(b.Filters, kind.Filter{Dimension: f.GetDimension(), Values: f.GetValues()})
	}
	return b
}

// QueryMeter adds up what a meter comes to.
func (s *service) QueryMeter(ctx context.Context, req *cretov1.QueryMeterRequest) (*cretov1.QueryMeterResponse, error) {
	return s.queryMeter(ctx, req, nil)
}

// StreamMeter is QueryMeter for a window of any size.
func (s *service) StreamMeter(req *cretov1.QueryMeterRequest, stream grpc.ServerStreamingServer[cretov1.QueryMeterResponse]) error {
	news := func(p *cretov1.Progress) *cretov1.QueryMeterResponse { return &cretov1.QueryMeterResponse{Progress: p} }
	return scan.Answer(s.scans, stream, req.GetTenant(), news, func(p scan.Progress) (*cretov1.QueryMeterResponse, error) {
		return s.queryMeter(stream.Context(), req, p)
	})
}

func (s *service) queryMeter(ctx context.Context, req *cretov1.QueryMeterRequest, progress scan.Progress) (*cretov1.QueryMeterResponse, error) {
	tenant, err := rpcarg.ID("tenant", req.GetTenant())
	if err != nil {
		return nil, err
	}
	q := Question{Meter: req.GetName(), From: req.GetFromTimeNs(), To: req.GetToTimeNs(), Progress: progress, GroupBy: req.GetGroupBy(), Zone: req.GetZone()}
	q.ExcludeImported = req.GetExcludeImported()
	for _, id := range req.GetAccount() {
		if len(id) != len(nhi.ID{}) {
			return nil, status.Error(codes.InvalidArgument, "account is not a valid ID")
		}
		q.Accounts = append(q.Accounts, nhi.ID(id))
	}
	if n := len(req.GetAgent()); n != 0 && n != len(q.Agent) {
		return nil, status.Error(codes.InvalidArgument, "agent is not a valid ID")
	}
	copy(q.Agent[:], req.GetAgent())
	switch req.GetWindow() {
	case "":
	case "minute":
		q.Minutes = true
	default:
		var ok bool
		if q.Window, ok = kind.ParsePeriod(req.GetWindow()); !ok || q.Window == kind.Total {
			return nil, status.Error(codes.InvalidArgument, "window is not minute, hour, day, week or month")
		}
	}
	for _, f := range req.GetFilters() {
		q.Filters = append(q.Filters, kind.Filter{Dimension: f.GetDimension(), Values: f.GetValues()})
	}
	res := &cretov1.QueryMeterResponse{}
	err = s.logs.Snapshot(ctx, tenant, req.GetConsistency(), func(snap *ledger.Snapshot, t ledger.Tenant, info *cretov1.ReadInfo) error {
		a, err := Measure(ctx, s.meter, snap, t, q, info.GetTimeNs())
		if err != nil {
			return err
		}
		res.Read, res.Meter, res.Whole = info, a.Definition.proto(), a.Whole
		res.UntilTimeNs = a.Until
		for _, r := range a.Rows {
			value, exact := r.Value().Decimal(a.Definition.Scale)
			res.Rows = append(res.Rows, &cretov1.MeterRow{FromTimeNs: r.From, ToTimeNs: r.To, Group: r.Group, Value: value, Exact: exact, Count: r.Count(), Imported: r.Imported})
		}
		return nil
	})
	if err != nil {
		return nil, toStatus(err)
	}
	return res, nil
}
