package kind

import (
	"strings"
	"testing"

	"github.com/creto-systems/creto/nhi"
	"github.com/creto-systems/creto/nhi/canon"
)

func TestStandingGrantMatches(t *testing.T) {
	agent := nhi.ID{1}
	grant := StandingBody{Agent: agent, Operation: "pay", Resource: "invoice:*", Equal: []byte(`{"to":{"iban":"X"}}`), AtMost: []byte(`{"amount":5}`)}
	for _, c := range []struct {
		operation, resource, parameters string
		want                            bool
	}{
		{"pay", "invoice:1", `{"amount":5,"note":"free","to":{"iban":"X"}}`, true},
		{"pay", "invoice:1", `{"amount":6,"to":{"iban":"X"}}`, false},
		{"pay", "invoice:1", `{"amount":-1,"to":{"iban":"X"}}`, false},
		{"pay", "invoice:1", `{"amount":"5","to":{"iban":"X"}}`, false},
		{"pay", "invoice:1", `{"to":{"iban":"X"}}`, false},
		{"pay", "invoice:1", `{"amount":5,"to":{"bic":"Y","iban":"X"}}`, false},
		{"pay", "order:1", `{"amount":5,"to":{"iban":"X"}}`, false},
		{"pay.all", "invoice:1", `{"amount":5,"to":{"iban":"X"}}`, false},
	} {
		if got := grant.Matches(&Action{Operation: c.operation, Resource: c.resource, Parameters: []byte(c.parameters), Agent: agent}); got != c.want {
			t.Errorf("%+v: got %t", c, got)
		}
	}
}

func TestCanonicalParameters(t *testing.T) {
	if got, err := CanonicalParameters([]byte(` {"b": "1.5", "a": [1]} `)); err != nil || string(got) != `{"a":[1],"b":"1.5"}` {
		t.Errorf("got %s, %v", got, err)
	}
	for _, bad := range []string{`{"a":1.0000000000000000001}`, `{"a":1e2}`, `{"a":9007199254740993}`, `{"a":1,"a":2}`, `{"a":null}`, `[]`, `{} {}`, `{`} {
		if got, err := CanonicalParameters([]byte(bad)); err == nil {
			t.Errorf("%s: got %s, want an error", bad, got)
		}
	}
}

func TestParameterErrorsNameTheParameter(t *testing.T) {
	for want, value := range map[string]any{
		`"a.b[1]"`:   map[string]any{"b": []any{1, nil}},
		`"a.Straße"`: map[string]any{"Straße": 1},
		"5000 bytes": strings.Repeat("x", 5000),
		"cents":      600.5,
	} {
		if _, err := Parameters(map[string]any{"a": value}); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("got %v, want an error with %s", err, want)
		}
	}
}

func FuzzDecodeBody(f *testing.F) {
	for _, b := range NewBodies() {
		f.Add(b.Kind(), canon.MustMarshal(b))
	}
	f.Add(Decide, canon.MustMarshal(DecideBody{Ballots: []Ballot{{Request: 1}}, Choice: Edit, Parameters: []byte(`{"a":1}`)}))
	f.Fuzz(func(t *testing.T, name string, raw []byte) {
		if b, err := DecodeBody(name, raw); err == nil {
			if again, err := EncodeBody(b); err != nil || string(again) != string(raw) {
				t.Errorf("got %x, %v, want %x", again, err, raw)
			}
		}
	})
}

func TestStandingMatchesArguments(t *testing.T) {
	grant := &StandingBody{
		Agent: nhi.ID{1}, Operation: "pay", Resource: "*", Equal: []byte(`{"purpose_":"rent","rate":"0.5"}`), AtMost: []byte(`{"amount":500}`),
	}
	action := &Action{Agent: nhi.ID{1}, Operation: "pay", Resource: "invoice:7", Parameters: []byte("{}"), Arguments: nhi.Digest{1}}
	for arguments, want := range map[string]bool{
		`{"amount":500,"purpose":"rent","rate":0.50}`:                                                      true,
		`{"a b":[null],"amount":0,"note":"` + strings.Repeat("x", 5000) + `","purpose":"rent","rate":0.5}`: true,
		`{"amount":501,"purpose":"rent","rate":0.5}`:                                                       false,
		`{"amount":499.5,"purpose":"rent","rate":0.5}`:                                                     false,
		`{"amount":-1,"purpose":"rent","rate":0.5}`:                                                        false,
		`{"amount":null,"purpose":"rent","rate":0.5}`:                                                      false,
		`{"amount":1,"purpose_":"rent","rate":0.5}`:                                                        false,
		`{}`: false,
	} {
		if got := grant.MatchesArguments(action, []byte(arguments)); got != want {
			t.Errorf("%.80s: got %t, want %t", arguments, got, want)
		}
	}
	if grant.Matches(action) {
		t.Error("a grant with conditions matches an erasable action without its arguments")
	}
}
