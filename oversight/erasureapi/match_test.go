package erasureapi

import "testing"

func TestFindID(t *testing.T) {
	for _, c := range []struct {
		id, arguments string
		want          finding
	}{
		{"acme", `{"to":"acme"}`, certain},
		{"acme", `{"items":[{"for":["globex","customer:acme"]}]}`, certain},
		{"acme", `{"customer":"acme-eu","note":"as for acme","other":"ACME"}`, absent},
		{"acme", `{"acme":true}`, absent},
		{"acme", ``, absent},
		{"42", `{"customer":42}`, certain},
		{"42", `{"customerIds":["7","42"]}`, certain},
		{"42", `{"customer":{"id":42}}`, certain},
		{"42", `{"account":"customer:42"}`, certain},
		{"42", `{"customer":420}`, absent},
		{"42", `{"amount":42,"customer":7}`, doubtful},
		{"42", `{"customer":{"age":42,"id":7},"customer_count":42,"order":{"id":"42"}}`, doubtful},
	} {
		got := findID([]byte(c.arguments), func(id string) finding { return map[string]finding{c.id: certain}[id] })
		if got != c.want {
			t.Errorf("%s in %s: got finding %d, want %d", c.id, c.arguments, got, c.want)
		}
	}
}
