package rest

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"slices"
	"strings"
	"time"

	"github.com/creto-systems/creto/meter/ingest"
	"github.com/creto-systems/creto/nhi"
	cretov1 "github.com/creto-systems/creto/proto/creto/v1"
)

// maxSubjects bounds the subjects and customers of one query: each is a question of its own.
const maxSubjects = 100

// The group-by names that OpenMeter reserves.
const (
	bySubject  = "subject"
	byCustomer = "customer_id"
)

// windows are OpenMeter's names of windows, and ours.
var windows = map[string]string{"": "", "MINUTE": "minute", "HOUR": "hour", "DAY": "day", "MONTH": "month"}

// meterQuestion is a query as OpenMeter's clients send it: in the address, or as a body.
type meterQuestion struct {
	ClientID   string              `json:"clientId"` // tracks progress in OpenMeter; ignored
	From       *time.Time          `json:"from"`
	To         *time.Time          `json:"to"`
	WindowSize string              `json:"windowSize"`
	Zone       string              `json:"windowTimeZone"`
	Subjects   []string            `json:"subject"`
	Customers  []string            `json:"filterCustomerId"`
	GroupBy    []string            `json:"groupBy"`
	Filters    map[string][]string `json:"filterGroupBy"`
	Advanced   map[string]struct {
		Equal *string  `json:"$eq"`
		In    []string `json:"$in"`
	} `json:"advancedMeterGroupByFilters"`
}

// meterAnswer is what they get.
type meterAnswer struct {
	From       *time.Time    `json:"from,omitempty"`
	To         *time.Time    `json:"to,omitempty"`
	WindowSize string        `json:"windowSize,omitempty"`
	Data       []meterResult `json:"data"`
}

type meterResult struct {
	Value    json.Number       `json:"value"`
	Start    time.Time         `json:"windowStart"`
	End      time.Time         `json:"windowEnd"`
	Subject  *string           `json:"subject"`
	Customer string            `json:"customerId,omitempty"`
	GroupBy  map[string]string `json:"groupBy"`
}

// openMeterQuery serves GET and POST /openmeter/api/v1/meters/{meter}/query: JSON, or CSV to who accepts nothing else.
func (h *handler) openMeterQuery(w http.ResponseWriter, r *http.Request) {
	by, err := h.readerOf(r)
	if err != nil {
		refusalOf(err).write(w)
		return
	}
	q, err := h.meterQuestionOf(w, r)
	if err != nil {
		problemOf(err).write(w)
		return
	}
	answer, dims, err := h.answer(by, r.PathValue("meter"), q)
	switch {
	case err != nil:
		problemOf(err).write(w)
	case strings.HasPrefix(r.Header.Get("Accept"), "text/csv"):
		answer.csv(w, r.PathValue("meter"), dims)
	default:
		respond(w, http.StatusOK, plainJSON, answer)
	}
}

func (h *handler) meterQuestionOf(w http.ResponseWriter, r *http.Request) (*meterQuestion, error) {
	q := new(meterQuestion)
	parameters, err := parseQuery(r.URL.RawQuery)
	if err != nil {
		return nil, err
	}
	if r.Method != http.MethodPost {
		return q, q.parse(parameters)
	}
	if err := parameters.allow(); err != nil {
		return nil, fmt.Errorf("%w with POST; put it in the body", err)
	}
	body, end, err := h.read(w, r)
	if err != nil {
		return nil, err
	}
	defer end()
	return q, decodeKnown(body, q)
}

// decodeKnown decodes JSON and rejects unknown fields, such as unsupported filter operators.
func decodeKnown(raw []byte, v any) error {
	if err := ingest.Decode(raw, v); err != nil { // its errors are clearer
		return err
	}
	d := json.NewDecoder(bytes.NewReader(raw))
	d.DisallowUnknownFields()
	if err := d.Decode(v); err != nil {
		return fmt.Errorf("%s is not supported", strings.TrimPrefix(err.Error(), "json: unknown "))
	}
	return nil
}

// parse reads the parameters of a GET request. Simple filters have the form filterGroupBy[name]=value.
func (q *meterQuestion) parse(v query) error {
	if _, ok := v["filterGroupBy"]; ok {
		return errors.New("send filterGroupBy as filterGroupBy[name]=value, or use POST (in OpenMeter's Python client, meters.query)")
	}
	allowed := []string{"clientId", "from", "to", "windowSize", "windowTimeZone", "subject...", "filterCustomerId...", "groupBy...", "advancedMeterGroupByFilters"}
	for name, values := range v {
		if key, ok := strings.CutPrefix(name, "filterGroupBy["); ok && strings.HasSuffix(key, "]") {
			if q.Filters == nil {
				q.Filters = make(map[string][]string)
			}
			q.Filters[strings.TrimSuffix(key, "]")], allowed = values, append(allowed, name+"...")
		}
	}
	var fromErr, toErr error
	q.From, fromErr = v.time("from")
	q.To, toErr = v.time("to")
	if err := cmp.Or(v.allow(allowed...), fromErr, toErr); err != nil {
		return err
	}
	q.WindowSize, q.Zone, q.Subjects, q.Customers, q.GroupBy = v.get("windowSize"), v.get("windowTimeZone"), v["subject"], v["filterCustomerId"], v["groupBy"]
	if text := v.get("advancedMeterGroupByFilters"); text != "" {
		if err := decodeKnown([]byte(text), &q.Advanced); err != nil {
			return fmt.Errorf("advancedMeterGroupByFilters: %w", err)
		}
	}
	return nil
}

// request is the question to the catalogue; dims are the dimensions that rows are split by.
func (q *meterQuestion) request(tenant nhi.ID, meter string) (req *cretov1.QueryMeterRequest, err error) {
	window, ok := windows[q.WindowSize]
	if !ok {
		return nil, fmt.Errorf("windowSize %.64q is not MINUTE, HOUR, DAY or MONTH", q.WindowSize)
	}
	if len(q.Subjects) > 0 && len(q.Customers) > 0 {
		return nil, errors.New("filter by subject or by customer, not both")
	}
	if len(q.Subjects)+len(q.Customers) > maxSubjects {
		return nil, fmt.Errorf("more than %d subjects or customers", maxSubjects)
	}
	if slices.Contains(q.GroupBy, bySubject) && len(q.Subjects) == 0 {
		return nil, errors.New("grouping by subject requires a subject filter, because the ledger stores subjects as hashes")
	}
	req = &cretov1.QueryMeterRequest{Tenant: tenant[:], Name: meter, Window: window, Zone: q.Zone}
	if req.Zone == "" {
		req.Zone = "UTC"
	}
	for to, t := range map[*int64]*time.Time{&req.FromTimeNs: q.From, &req.ToTimeNs: q.To} {
		if t != nil {
			if *to, err = ingest.Nanoseconds(*t); err != nil {
				return nil, err
			}
		}
	}
	for _, d := range q.GroupBy {
		if d != bySubject && d != byCustomer && !slices.Contains(req.GroupBy, d) {
			req.GroupBy = append(req.GroupBy, d)
		}
	}
	for name, values := range q.Filters {
		req.Filters = append(req.Filters, &cretov1.MeterFilter{Dimension: name, Values: values})
	}
	for name, f := range q.Advanced {
		values := f.In
		if f.Equal != nil {
			values = append(values, *f.Equal)
		}
		if len(values) == 0 || f.Equal != nil && len(f.In) > 0 {
			return nil, fmt.Errorf("the filter on %.64q must use $eq or $in", name)
		}
		req.Filters = append(req.Filters, &cretov1.MeterFilter{Dimension: name, Values: values})
	}
	return req, nil
}

// answer runs one query per subject or customer, or one for the whole tenant. It also returns the
// dimensions that the rows are grouped by.
func (h *handler) answer(by *reader, meter string, q *meterQuestion) (*meterAnswer, []string, error) {
	req, err := q.request(by.tenant, meter)
	if err != nil {
		return nil, nil, err
	}
	ctx, cancel := context.WithTimeout(by.ctx, queryTime)
	defer cancel()
	scopes, err := h.scopes(by, q)
	if err != nil {
		return nil, nil, err
	}
	out := &meterAnswer{From: q.From, To: q.To, WindowSize: q.WindowSize, Data: []meterResult{}}
	for _, s := range scopes {
		req.Account = s.accounts
		rows, err := wholeMeter(ctx, cretov1.NewCatalogServiceClient(h.Conn), req)
		if err != nil {
			return nil, nil, err
		}
		for _, row := range rows {
			x := meterResult{
				Value: json.Number(row.GetValue()), Start: time.Unix(0, row.GetFromTimeNs()).UTC(), End: time.Unix(0, row.GetToTimeNs()).UTC(),
				Subject: s.subject, Customer: s.customer, GroupBy: map[string]string{},
			}
			for i, d := range req.GetGroupBy() {
				x.GroupBy[d] = row.GetGroup()[i]
			}
			out.Data = append(out.Data, x)
		}
	}
	return out, req.GetGroupBy(), nil
}
