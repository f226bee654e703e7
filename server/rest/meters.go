package rest

import (
	"cmp"
	"crypto/sha256"
	"errors"
	"net/http"
	"slices"
	"strconv"
	"strings"
	"time"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/creto-systems/creto/internal/lazy/regexp"
	"github.com/creto-systems/creto/internal/paging"
	"github.com/creto-systems/creto/ledger/verify"
	"github.com/creto-systems/creto/meter/kind"
	cretov1 "github.com/creto-systems/creto/proto/creto/v1"
)

// Limits of the routes that list meters.
const (
	defaultPageSize = 100
	maxPageSize     = 1000
	maxPage         = 1 << 20
)

// definedMeter is a meter and the time of its latest definition, which is 1970 for a standard meter.
type definedMeter struct {
	*cretov1.Meter
	since time.Time
}

// definedMeters returns the meters that the tenant has defined and not retired, sorted by name.
func (h *handler) definedMeters(by *reader) ([]*cretov1.Meter, error) {
	req := &cretov1.ListMetersRequest{Tenant: by.tenant[:], PageSize: maxPageSize}
	meters, err := paging.All(by.ctx, cretov1.NewCatalogServiceClient(h.Conn).ListMeters, req, (*cretov1.ListMetersResponse).GetMeters)
	return slices.DeleteFunc(meters, func(m *cretov1.Meter) bool { return m.GetStandard() || m.GetRetired() }), err
}

// meterNamed returns a defined or standard meter.
func (h *handler) meterNamed(by *reader, name string) (definedMeter, error) {
	notFound := status.Errorf(codes.NotFound, "meter %.64q not found", name)
	if kind.CheckMeter(name) != nil {
		return definedMeter{}, notFound
	}
	resp, err := cretov1.NewCatalogServiceClient(h.Conn).GetMeter(by.ctx, &cretov1.GetMeterRequest{Tenant: by.tenant[:], Name: name})
	if isNotFound(err) || resp.GetMeter().GetRetired() {
		err = notFound
	}
	if err != nil {
		return definedMeter{}, err
	}
	return h.withTime(by, resp.GetMeter())
}

func (h *handler) withTime(by *reader, m *cretov1.Meter) (definedMeter, error) {
	if m.GetStandard() {
		return definedMeter{m, time.Unix(0, 0).UTC()}, nil
	}
	resp, err := cretov1.NewEventServiceClient(h.Conn).GetEvent(by.ctx, &cretov1.GetEventRequest{
		Tenant: by.tenant[:], Index: m.GetSinceIndex(), Consistency: cretov1.Consistency_CONSISTENCY_STALE,
		WithoutSignature: true,
	})
	if err != nil {
		return definedMeter{}, err
	}
	leaf, err := verify.DecodeLeaf(resp.GetEvent().GetLeaf())
	if err != nil {
		return definedMeter{}, errCorruptEvent
	}
	return definedMeter{m, time.Unix(0, leaf.Time).UTC()}, nil
}

// meterPage converts one page of meters. Pages are numbered from 1.
func meterPage[T any](h *handler, by *reader, meters []*cretov1.Meter, page, size int, convert func(definedMeter) T) ([]T, error) {
	out := []T{}
	for _, m := range meters[min((page-1)*size, len(meters)):min(page*size, len(meters))] {
		defined, err := h.withTime(by, m)
		if err != nil {
			return nil, err
		}
		out = append(out, convert(defined))
	}
	return out, nil
}

func (q query) page(sizeName string) (page, size int, err error) {
	if page, err = q.count("page", 1, maxPage); err == nil {
		size, err = q.count(sizeName, defaultPageSize, maxPageSize)
	}
	return page, size, err
}

// property returns the event property that the meter reads, or "" for a count of all events.
func (m definedMeter) property() string {
	if m.GetAggregation() == kind.Count.String() {
		return m.GetProperty()
	}
	return cmp.Or(m.GetProperty(), "value")
}

// openMeterMeter is a meter in OpenMeter's format.
type openMeterMeter struct {
	ID            string            `json:"id"`
	Slug          string            `json:"slug"`
	Name          string            `json:"name"`
	Description   string            `json:"description,omitempty"`
	Aggregation   string            `json:"aggregation"`
	EventType     string            `json:"eventType"`
	ValueProperty string            `json:"valueProperty,omitempty"`
	GroupBy       map[string]string `json:"groupBy"`
	CreatedAt     time.Time         `json:"createdAt"`
	UpdatedAt     time.Time         `json:"updatedAt"`
}

func openMeterMeterOf(m definedMeter) openMeterMeter {
	out := openMeterMeter{
		ID: m.GetName(), Slug: m.GetName(), Name: m.GetName(), Description: m.GetDescription(), Aggregation: strings.ToUpper(m.GetAggregation()),
		EventType: cmp.Or(m.GetKind(), m.GetName()), ValueProperty: jsonPath(m.property()), GroupBy: make(map[string]string),
		CreatedAt: m.since, UpdatedAt: m.since,
	}
	if m.GetAggregation() == kind.Average.String() {
		out.Aggregation = "AVG"
	}
	for _, name := range m.GetGroupBy() {
		out.GroupBy[name] = jsonPath(name)
	}
	return out
}

var plainKey = regexp.MustCompile(`^[A-Za-z_][A-Za-z0-9_]*$`)

// jsonPath is the inverse of kind.PropertyPath.
func jsonPath(property string) string {
	if property == "" || strings.HasPrefix(property, "$.") || strings.HasPrefix(property, "$[") {
		return property
	}
	path := "$"
	for key := range strings.SplitSeq(property, ".") {
		if _, err := strconv.ParseUint(key, 10, 31); err == nil && path != "$" {
			path += "[" + key + "]"
		} else if plainKey.MatchString(key) {
			path += "." + key
		} else {
			path += "[" + strconv.Quote(key) + "]"
		}
	}
	return path
}

func (h *handler) openMeterMeters(by *reader, _ *http.Request, q query) (any, error) {
	page, size, err := q.page("pageSize")
	if err != nil {
		return nil, err
	}
	if !slices.Contains([]string{"", "key", "name"}, q.get("orderBy")) || !slices.Contains([]string{"", "ASC", "DESC"}, q.get("order")) {
		return nil, errors.New("meters can be ordered only by key or name, ASC or DESC")
	}
	if deleted := q.get("includeDeleted"); deleted != "" && !strings.EqualFold(deleted, "false") {
		return nil, errors.New("includeDeleted is not supported")
	}
	meters, err := h.definedMeters(by)
	if err != nil {
		return nil, err
	}
	if q.get("order") == "DESC" {
		slices.Reverse(meters)
	}
	return meterPage(h, by, meters, page, size, openMeterMeterOf)
}

func (h *handler) openMeterMeter(by *reader, r *http.Request, _ query) (any, error) {
	m, err := h.meterNamed(by, r.PathValue("meter"))
	if err != nil {
		return nil, err
	}
	return openMeterMeterOf(m), nil
}

// lagoMetric is a meter as a Lago billable metric.
type lagoMetric struct {
	LagoID            string   `json:"lago_id"`
	Name              string   `json:"name"`
	Code              string   `json:"code"`
	Description       string   `json:"description"`
	AggregationType   string   `json:"aggregation_type"`
	FieldName         *string  `json:"field_name"`
	Recurring         bool     `json:"recurring"`
	RoundingFunction  *string  `json:"rounding_function"`
	RoundingPrecision *uint32  `json:"rounding_precision"`
	WeightedInterval  *string  `json:"weighted_interval"`
	Filters           []string `json:"filters"` // always empty: Lago's filters select prices, which price books do here
	CreatedAt         string   `json:"created_at"`
}

// lagoID derives a stable UUID from a name.
func lagoID(sort, name string) string {
	sum := sha256.Sum256([]byte(sort + "\x00" + name))
	return uuidOf(sum[:])
}

func lagoAggregation(aggregation string) string { return aggregation + "_agg" }

func lagoMetricOf(m definedMeter) lagoMetric {
	out := lagoMetric{
		LagoID: lagoID("meter", m.GetName()), Name: m.GetName(), Code: m.GetName(), Description: m.GetDescription(),
		AggregationType: lagoAggregation(m.GetAggregation()), Recurring: m.GetRecurring(), Filters: []string{}, CreatedAt: m.since.Format(time.RFC3339),
	}
	if property := m.property(); property != "" {
		out.FieldName = &property
	}
	if rounding := m.GetRounding(); rounding != "" {
		if rounding == kind.RoundNearest.String() {
			rounding = "round"
		}
		out.RoundingFunction, out.RoundingPrecision = &rounding, new(m.GetScale())
	}
	if m.GetAggregation() == kind.WeightedSum.String() {
		out.WeightedInterval = new("seconds")
	}
	return out
}

// lagoPage is the pagination metadata of a Lago list.
type lagoPage struct {
	Current    int  `json:"current_page"`
	Next       *int `json:"next_page"`
	Previous   *int `json:"prev_page"`
	TotalPages int  `json:"total_pages"`
	TotalCount int  `json:"total_count"`
}

func lagoPageOf(page, size, total int) lagoPage {
	meta := lagoPage{Current: page, TotalPages: (total + size - 1) / size, TotalCount: total}
	if page < meta.TotalPages {
		meta.Next = new(page + 1)
	}
	if page > 1 {
		meta.Previous = new(page - 1)
	}
	return meta
}

func (h *handler) lagoMetrics(by *reader, _ *http.Request, q query) (any, error) {
	page, size, err := q.page("per_page")
	if err != nil {
		return nil, err
	}
	meters, err := h.definedMeters(by)
	if err != nil {
		return nil, err
	}
	metrics, err := meterPage(h, by, meters, page, size, lagoMetricOf)
	return map[string]any{"billable_metrics": metrics, "meta": lagoPageOf(page, size, len(meters))}, err
}

func (h *handler) lagoMetric(by *reader, r *http.Request, _ query) (any, error) {
	m, err := h.meterNamed(by, r.PathValue("code"))
	if isNotFound(err) {
		return nil, lagoNotFound("billable_metric")
	}
	if err != nil {
		return nil, err
	}
	return map[string]any{"billable_metric": lagoMetricOf(m)}, nil
}
