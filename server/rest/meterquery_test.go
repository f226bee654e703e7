package rest

import (
	"net/url"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/creto-systems/creto/nhi"
)

// What a client puts into an address is the question that it can also send as a body.
func TestMeterQuestion(t *testing.T) {
	values, err := parseQuery("from=2026-01-01T00:00:00Z&windowSize=HOUR&windowTimeZone=Europe/Berlin&subject=a&subject=b&groupBy=model&groupBy=subject" +
		"&filterGroupBy[region]=eu&advancedMeterGroupByFilters=" + url.QueryEscape(`{"model": {"$in": ["x", "y"]}}`))
	if err != nil {
		t.Fatal(err)
	}
	var address, body meterQuestion
	if err := address.parse(values); err != nil {
		t.Fatal(err)
	}
	err = decodeKnown([]byte(`{"from": "2026-01-01T00:00:00Z", "windowSize": "HOUR", "windowTimeZone": "Europe/Berlin", "subject": ["a", "b"], "groupBy": ["model", "subject"],
		"filterGroupBy": {"region": ["eu"]}, "advancedMeterGroupByFilters": {"model": {"$in": ["x", "y"]}}}`), &body)
	if err != nil {
		t.Fatal(err)
	}
	if diff := cmp.Diff(body, address); diff != "" {
		t.Errorf("(-body +address):\n%s", diff)
	}
	req, err := address.request(nhi.ID{1}, "tokens")
	if err != nil || req.GetWindow() != "hour" || req.GetZone() != "Europe/Berlin" || len(req.GetFilters()) != 2 || len(req.GetGroupBy()) != 1 {
		t.Errorf("got %v, %v, want an hourly question with two filters, by model", req, err)
	}
}

func TestMeterQuestionRejectsWhatItCannotApply(t *testing.T) {
	for parameters, want := range map[string]string{
		"filterGroupBy=" + url.QueryEscape("{'model': 'b'}"): "filterGroupBy[name]=value",
		"model=b":                        `parameter "model" is not supported`,
		"windowSize=DAY&windowSize=HOUR": `parameter "windowSize" is repeated`,
		"subject=a;subject=b":            "invalid query string",
		"advancedMeterGroupByFilters=" + url.QueryEscape(`{"model": {"$in": ["a"], "$ne": "a"}}`): `field "$ne" is not supported`,
	} {
		values, err := parseQuery(parameters)
		if err == nil {
			err = new(meterQuestion).parse(values)
		}
		if err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%s: got %v, want %s", parameters, err, want)
		}
	}
}

func TestTextCell(t *testing.T) {
	for text, want := range map[string]string{
		"=1+1": "'=1+1", " @sum": "' @sum", "-2": "'-2", "\t=1": `\t=1`, "a\x1b[2J": `a\x1b[2J`, "a\u202eb": `a\u202eb`, "通义 a=b": "通义 a=b", "": "",
	} {
		if got := textCell(text); got != want {
			t.Errorf("%q: got %q, want %q", text, got, want)
		}
	}
}

// FuzzMeterQuestion: nothing that is sent makes a reader panic, and what is understood is a question about one tenant with all filters.
func FuzzMeterQuestion(f *testing.F) {
	f.Add("from=2026-01-01T00:00:00Z&subject=a&filterGroupBy[x]=y", `{"to": "2026-01-01T00:00:00Z", "groupBy": ["subject"]}`)
	f.Add("advancedMeterGroupByFilters={}&filterGroupBy[=]", `{"advancedMeterGroupByFilters": {"a": {"$eq": "b"}}}`)
	f.Fuzz(func(t *testing.T, parameters, body string) {
		var address, sent meterQuestion
		values, err := parseQuery(parameters)
		if err != nil || address.parse(values) != nil {
			address = meterQuestion{}
		}
		if decodeKnown([]byte(body), &sent) != nil {
			sent = meterQuestion{}
		}
		for _, q := range []meterQuestion{address, sent} {
			req, err := q.request(nhi.ID{1}, "tokens")
			if err == nil && (len(req.GetTenant()) != 16 || len(req.GetFilters()) != len(q.Filters)+len(q.Advanced) || req.GetFromTimeNs() < 0) {
				t.Errorf("%+v: got %v", q, req)
			}
		}
	})
}
