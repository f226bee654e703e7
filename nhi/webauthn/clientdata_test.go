package webauthn

import (
	"encoding/json"
	"strings"
	"testing"
)

// clientForms have the challenge "abc". fixed says whether the form also passes without parsing.
var clientForms = []struct {
	data  string
	want  error
	fixed bool
}{
	{`{"type":"webauthn.get","challenge":"YWJj","origin":"https://a.test","crossOrigin":false}`, nil, true},
	{`{"challenge":"YWJj","crossOrigin":false,"origin":"https://a.test","type":"webauthn.get"}`, nil, false},
	{`{"type":"webauthn.get","challenge":"YWJj","origin":"https:\/\/a.test","androidPackageName":"com.android.chrome"}`, nil, false},
	{` { "x": [1, -0.5e+3, null, {"origin": "é"}], "type": "webauthn\u002eget", "challenge": "YWJj", "origin": "https://a.test" } `, nil, false},
	{`{"challenge":"YWJk","origin":"https://a.test","type":"webauthn.get"}`, ErrChallenge, false},
	{`{"challenge":"YWJj","origin":"https://b.test","type":"webauthn.get"}`, ErrOrigin, false},
	{`{"challenge":"YWJj","origin":"https://a.test","type":"webauthn.get","crossOrigin":true}`, ErrOrigin, false},
	{`{"challenge":"YWJj","origin":"https://a.test","type":"webauthn.get","crossOrigin":"false"}`, ErrOrigin, false},
	{`{"challenge":"YWJj","origin":"https://a.test","type":"webauthn.get","topOrigin":"https://b.test"}`, ErrOrigin, false},
	{`{"challenge":"YWJj","origin":"https://a.test","type":"webauthn.create"}`, ErrMalformed, false},
	{`{"challenge":"YWJj","Origin":"https://a.test","type":"webauthn.get"}`, ErrMalformed, false},
	{`{"challenge":"YWJj","origin":"https://b.test","\u006frigin":"https://a.test","type":"webauthn.get"}`, ErrMalformed, false},
	{`{"challenge":"YWJj","origin":"https://a.test","type":"webauthn.get",}`, ErrMalformed, false},
	{`{"challenge":"YWJj","origin":"https://a.test","type":"webauthn.get"}{}`, ErrMalformed, false},
	{`{"challenge":"YWJj","origin":"https://a.test","type":"webauthn.get","x":01}`, ErrMalformed, false},
	{`{"challenge":"YWJj","origin":"https://a.test","type":"webauthn.get","x":"` + "\xff" + `"}`, ErrMalformed, false},
	{`{"challenge":"YWJj","origin":"https://a.test","type":"webauthn.get","x":[[[[[[[[[1]]]]]]]]]}`, ErrMalformed, false},
	{`{"challenge":"YWJj","origin":"https://a.test","type":"webauthn.get"}` + strings.Repeat(" ", maxClientData), ErrMalformed, false},
}

func TestClientJSON(t *testing.T) {
	c, challenge := &Credential{Origin: "https://a.test"}, []byte("abc")
	for _, form := range clientForms {
		if got := c.checkClientJSON(form.data, challenge); got != form.want {
			t.Errorf("%s: got %v, want %v", form.data, got, form.want)
		}
		if got := c.checkClientData(form.data, challenge) == nil; got != form.fixed {
			t.Errorf("%s: got fixed form %t, want %t", form.data, got, form.fixed)
		}
	}
}

// Whatever the parser accepts must mean the same to encoding/json.
func FuzzParseClientData(f *testing.F) {
	for _, form := range clientForms {
		f.Add(form.data)
	}
	f.Fuzz(func(t *testing.T, data string) {
		members, ok := parseClientData(data)
		if !ok {
			return
		}
		var want map[string]json.RawMessage
		if err := json.Unmarshal([]byte(data), &want); err != nil {
			t.Fatalf("accepted invalid JSON: %v", err)
		}
		for _, name := range []string{"type", "challenge", "origin", "crossOrigin", "topOrigin"} {
			got, found := members[name]
			text := string(want[name])
			isString := strings.HasPrefix(text, `"`) && json.Unmarshal(want[name], &text) == nil
			compound := !isString && got.text == ""
			if found != (want[name] != nil) || got.isString != isString || got.text != text && !compound && !strings.Contains(got.text, "\uFFFD") {
				t.Errorf("%s: got %+v, want %s", name, got, want[name])
			}
		}
	})
}
