package jsonedit

import "testing"

func TestOnlyLowers(t *testing.T) {
	for _, c := range []struct {
		before, after string
		want          bool
	}{
		{`{"amount":500,"to":"ada"}`, `{"amount":200,"to":"ada"}`, true},
		{`{"amount":500}`, `{"amount":0}`, true},
		{`{"lines":[{"price":"12.50"}]}`, `{"lines":[{"price":"9.99"}]}`, true},
		{`{"amount_cents":500,"unitPrice":3}`, `{"amount_cents":400,"unitPrice":2.5}`, true},
		{`{"to":4711,"amount":500}`, `{"to":1234,"amount":500}`, false},
		{`{"replicas":5}`, `{"replicas":0}`, false},
		{`{"price_id":5}`, `{"price_id":4}`, false},
		{`{"amount":500}`, `{"amount":501}`, false},
		{`{"amount":500}`, `{"amount":-500}`, false},
		{`{"amount":500,"to":"ada"}`, `{"amount":200,"to":"sue"}`, false},
		{`{"amount":500,"a":null}`, `{"amount":200,"b":null}`, false},
		{`{"amount":500}`, `{"amount":200,"force":true}`, false},
		{`{"amount":500,"dry_run":true}`, `{"amount":200}`, false},
		{`{"amounts":[5,6]}`, `{"amounts":[5]}`, false},
		{`{"amount":500}`, `{"amount":[1]}`, false},
		{`{"to":"900100"}`, `{"to":"100100"}`, false},
		{`{"customer_id":900}`, `{"customer_id":12}`, false},
		{`{"userID":900}`, `{"userID":12}`, false},
		{`{"pullNumber":9}`, `{"pullNumber":1}`, false},
		{`{"ids":[9]}`, `{"ids":[1]}`, false},
		{``, `{}`, false},
		{`null`, `null`, false},
	} {
		if got := OnlyLowers([]byte(c.before), []byte(c.after)); got != c.want {
			t.Errorf("%s to %s: got %t", c.before, c.after, got)
		}
	}
}

func TestSameCall(t *testing.T) {
	for _, c := range []struct {
		a, b string
		want bool
	}{
		{`{"command":"ls"}`, `{"command":"ls","description":"List"}`, true},
		{`{"command":"ls"}`, `{"command":"rm"}`, false},
		{`{"command":"ls"}`, `{"command":["ls"]}`, false},
		{`{"a":1,"b":[2]}`, `{"b":[2],"a":1}`, true},
		{`{"a":1}`, `{"a":2}`, false},
		{``, ``, false},
	} {
		if got := SameCall([]byte(c.a), []byte(c.b)); got != c.want {
			t.Errorf("%s and %s: got %t", c.a, c.b, got)
		}
	}
}
