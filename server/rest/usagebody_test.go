package rest

import (
	"strings"
	"testing"

	"google.golang.org/protobuf/proto"

	"github.com/creto-systems/creto/nhi"
)

// FuzzPlainUsage checks that the fast parser accepts only what the general one reads in the same way.
func FuzzPlainUsage(f *testing.F) {
	account := nhi.ID{1, 2, 3}.String()
	plain := `{"usage":[{"id":"call-1","account":"` + account + `","dims":{"model":"m"},"quantities":[{"meter":"tok","n":17}]}]}`
	if parsePlainUsage([]byte(plain)) == nil {
		f.Fatal("the fast parser refuses the guide's form")
	}
	f.Add(plain)
	for old, values := range map[string][]string{
		"17":                {`"17"`, "1e2", "17.0", "-0", "-1", "null", "18446744073709551615", "18446744073709551616"},
		`"m"`:               {"null", "1", `"\ud800"`, "\"\xff\"", `"m","model":"n"`},
		`"` + account + `"`: {"null", `""`, `"AQIDAAAAAAAAAAAAAAAAAA=="`, `"` + strings.ToUpper(account) + `"`, `"` + nhi.ID{}.String() + `"`},
		`"id"`:              {`"ID"`, `"id":null,"id"`, `"time_ns":1,"id"`},
		`[{"meter"`:         {`[null,{"meter"`},
		`[{"id"`:            {`[null,{"id"`, `[{},{"id"`},
		plain:               {"null", "{}", plain + "x", `{"usage":null}`},
	} {
		for _, value := range values {
			f.Add(strings.Replace(plain, old, value, 1))
		}
	}
	f.Fuzz(func(t *testing.T, body string) {
		got := parsePlainUsage([]byte(body))
		if got == nil {
			return
		}
		if want, err := parseAnyUsage([]byte(body)); err != nil || !proto.Equal(got, want) {
			t.Errorf("%s: got %v, want %v, %v", body, got, want, err)
		}
	})
}
