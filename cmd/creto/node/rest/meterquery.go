package rest

import (
	"context"
	"encoding/csv"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"slices"
	"strings"
	"time"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/metadata"
	"google.golang.org/grpc/status"

	"github.com/creto-systems/creto/meter/kind"
	"github.com/creto-systems/creto/nhi"
	"github.com/creto-systems/creto/nhi/registry"
	cretov1 "github.com/creto-systems/creto/proto/creto/v1"
)

// maxSubjects bounds the subjects and customers of one query: each is a question of its own.
const maxSubjects = 100

// bySubject is the dimension that OpenMeter keeps for subjects.
const bySubject = "subject"

// windows are OpenMeter's names of windows, and ours.
var windows = map[string]string{"": "", "MINUTE": "minute", "HOUR": "hour", "DAY": "day", "MONTH": "month"}

// meterQuestion is a query as OpenMeter's clients send it: in the address, or as a body.
type meterQuestion struct {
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
	Value   json.Number       `json:"value"`
	Start   time.Time         `json:"windowStart"`
	End     time.Time         `json:"windowEnd"`
	Subject *string           `json:"subject"`
	GroupBy map[string]string `json:"groupBy"`
}

// reader is who asks under the path of another product, whose clients have place for one key and none for a tenant.
type reader struct {
	ctx    context.Context // with the token
	tenant nhi.ID
}

// readerOf finds tenant and token: a read token names no tenant, so the tenant's id stands before it, with a colon between.
func (h *handler) readerOf(r *http.Request) (*reader, error) {
	text := bearer(r)
	tenant, _, named := registry.ParseToken(text)
	if !named {
		id, token, _ := strings.Cut(text, ":")
		var err error
		if tenant, err = nhi.ParseID(id); err != nil {
			return nil, errUnauthorized
		}
		text = token
	}
	if err := h.authenticate(r.Context(), tenant, text); err != nil {
		return nil, err
	}
	return &reader{metadata.AppendToOutgoingContext(r.Context(), "authorization", "Bearer "+text), tenant}, nil
}

// openMeterQuery serves GET and POST /openmeter/api/v1/meters/{meter}/query: JSON, or CSV to who accepts nothing else.
func (h *handler) openMeterQuery(w http.ResponseWriter, r *http.Request) {
	by, err := h.readerOf(r)
	if err != nil {
		refusalOf(err).write(w)
		return
	}
	var q meterQuestion
	if r.Method == http.MethodPost {
		body, end, err := h.read(w, r)
		if err != nil {
			problemOf(err).write(w)
			return
		}
		defer end()
		err = decode(body, &q)
		if err != nil {
			problemOf(err).write(w)
			return
		}
	} else if err := q.parse(r.URL.Query()); err != nil {
		problemOf(err).write(w)
		return
	}
	answer, dims, err := h.answer(by, r.PathValue("meter"), &q)
	switch {
	case err != nil:
		problemOf(err).write(w)
	case strings.HasPrefix(r.Header.Get("Accept"), "text/csv"):
		answer.csv(w, r.PathValue("meter"), dims)
	default:
		respond(w, http.StatusOK, plainJSON, answer)
	}
}

// parse reads a query's parameters; those that are maps come as name[key]=value.
func (q *meterQuestion) parse(v url.Values) error {
	for name, to := range map[string]**time.Time{"from": &q.From, "to": &q.To} {
		if text := v.Get(name); text != "" {
			t, err := time.Parse(time.RFC3339Nano, text)
			if err != nil {
				return fmt.Errorf("%s %.64q is not an RFC 3339 timestamp", name, text)
			}
			*to = &t
		}
	}
	q.WindowSize, q.Zone, q.Subjects, q.Customers, q.GroupBy = v.Get("windowSize"), v.Get("windowTimeZone"), v["subject"], v["filterCustomerId"], v["groupBy"]
	if text := v.Get("advancedMeterGroupByFilters"); text != "" {
		if err := decode([]byte(text), &q.Advanced); err != nil {
			return fmt.Errorf("advancedMeterGroupByFilters: %w", err)
		}
	}
	for name, values := range v {
		if key, ok := strings.CutPrefix(name, "filterGroupBy["); ok && strings.HasSuffix(key, "]") {
			if q.Filters == nil {
				q.Filters = make(map[string][]string)
			}
			q.Filters[strings.TrimSuffix(key, "]")] = values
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
			if *to, err = nanoseconds(*t); err != nil {
				return nil, err
			}
		}
	}
	for _, d := range q.GroupBy {
		if d != bySubject && !slices.Contains(req.GroupBy, d) {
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

// answer asks once for each subject, else once for all.
func (h *handler) answer(by *reader, meter string, q *meterQuestion) (*meterAnswer, []string, error) {
	req, err := q.request(by.tenant, meter)
	if err != nil {
		return nil, nil, err
	}
	ctx, cancel := context.WithTimeout(by.ctx, queryTime)
	defer cancel()
	out := &meterAnswer{From: q.From, To: q.To, WindowSize: q.WindowSize, Data: []meterResult{}}
	ask := func(subject *string) error {
		rows, err := wholeMeter(ctx, cretov1.NewCatalogServiceClient(h.Conn), req)
		if err != nil {
			return err
		}
		for _, row := range rows {
			x := meterResult{
				Value: json.Number(row.GetValue()), Start: time.Unix(0, row.GetFromTimeNs()).UTC(), End: time.Unix(0, row.GetToTimeNs()).UTC(), Subject: subject, GroupBy: map[string]string{},
			}
			for i, d := range req.GetGroupBy() {
				x.GroupBy[d] = row.GetGroup()[i]
			}
			out.Data = append(out.Data, x)
		}
		return nil
	}
	switch {
	case len(q.Subjects) > 0:
		for _, s := range slices.Compact(slices.Sorted(slices.Values(q.Subjects))) {
			if req.Account, err = h.subject(by, s); err != nil {
				return nil, nil, err
			}
			if len(req.Account) == 0 {
				continue // nobody has used anything by that name
			}
			if err := ask(&s); err != nil {
				return nil, nil, err
			}
		}
		return out, req.GetGroupBy(), nil
	case len(q.Customers) > 0:
		for _, text := range q.Customers {
			id, err := nhi.ParseID(text)
			if err != nil {
				return nil, nil, fmt.Errorf("filterCustomerId %.64q is not a valid customer ID", text)
			}
			accounts, err := h.customer(by, id, nil)
			if err != nil {
				return nil, nil, err
			}
			req.Account = append(req.Account, accounts...)
		}
	}
	return out, req.GetGroupBy(), ask(nil)
}

// subject returns the accounts that were charged for what is reported under a subject: none if nothing was.
func (h *handler) subject(by *reader, subject string) ([][]byte, error) {
	if id, err := nhi.ParseID(subject); err == nil { // as POST /openmeter/api/v1/events takes it
		return [][]byte{id[:]}, nil
	}
	external := kind.External(by.tenant, kind.ExternalCustomer, subject)
	customers := cretov1.NewCustomerServiceClient(h.Conn)
	r, err := customers.ResolvePayer(by.ctx, &cretov1.ResolvePayerRequest{Tenant: by.tenant[:], Of: &cretov1.ResolvePayerRequest_ExternalCustomerId{ExternalCustomerId: subject}})
	if err == nil {
		held, err := h.customer(by, nhi.ID(r.GetCustomer()), external[:])
		return append(held, r.GetAccount()), err
	}
	if status.Code(err) != codes.NotFound {
		return nil, err
	}
	page, err := customers.ListUnassigned(by.ctx, &cretov1.ListUnassignedRequest{Tenant: by.tenant[:], ExternalId: external[:]})
	if err != nil || len(page.GetIds()) == 0 {
		return nil, err
	}
	return [][]byte{page.GetIds()[0].GetAccount()}, nil
}

// customer returns the accounts that a customer pays for; with an external id, only those that hold what was used under it before anybody knew whose
// it was.
func (h *handler) customer(by *reader, id nhi.ID, external []byte) (accounts [][]byte, err error) {
	r, err := cretov1.NewCustomerServiceClient(h.Conn).GetCustomer(by.ctx, &cretov1.GetCustomerRequest{Tenant: by.tenant[:], Id: id[:]})
	if err != nil {
		return nil, err
	}
	if external == nil {
		accounts = append(accounts, r.GetCustomer().GetAccount())
	}
	for _, held := range r.GetHeld() {
		if external == nil || string(held.GetExternalId()) == string(external) {
			accounts = append(accounts, held.GetAccount())
		}
	}
	return accounts, nil
}

// csv writes the rows as OpenMeter does. Names and addresses of customers are beside the log, and left out.
func (a *meterAnswer) csv(w http.ResponseWriter, meter string, dims []string) {
	w.Header().Set("Content-Type", "text/csv")
	w.Header().Set("Content-Disposition", fmt.Sprintf("attachment; filename=%q", meter+".csv"))
	c := csv.NewWriter(w)
	_ = c.Write(slices.Concat([]string{"window_start", "window_end", "subject", "customer_name", "customer_email"}, dims, []string{"value"})) // whoever does not take it is gone
	for _, r := range a.Data {
		line := []string{r.Start.Format(time.RFC3339), r.End.Format(time.RFC3339), "", "", ""}
		if r.Subject != nil {
			line[2] = *r.Subject
		}
		for _, d := range dims {
			line = append(line, r.GroupBy[d])
		}
		_ = c.Write(append(line, r.Value.String()))
	}
	c.Flush()
}
