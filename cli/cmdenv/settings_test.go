package cmdenv

import (
	"slices"
	"strings"
	"testing"
)

func TestClientConfigIsStrict(t *testing.T) {
	for text, want := range map[string]string{
		"addr: a:1\n": "", "": "", "adress: x\n": "unknown key adress", "token: x\n": "unknown key token", "tenant: [a]\n": "not a single value",
		"addr: {a: b}\n": "not a single value", "\tx": "indent with spaces",
		"addr: [a:1, '${HOST}:1']": "line 1: addr[1] is \"${HOST}:1\": ${HOST} is not expanded",
	} {
		_, err := parseClientConfig([]byte(text))
		if (err == nil) != (want == "") || err != nil && !strings.Contains(err.Error(), want) {
			t.Errorf("configuration %q: got %v, want %q", text, err, want)
		}
	}
}

func FuzzClientConfig(f *testing.F) {
	f.Add([]byte("addr: [a:1, b:2]\noutput: json\n"))
	f.Add([]byte("a: &x [*x]\n"))
	f.Fuzz(func(t *testing.T, b []byte) {
		if len(b) > MaxConfig {
			return
		}
		v, err := parseClientConfig(b)
		for name := range v {
			if err == nil && !slices.ContainsFunc(SettingTable, func(s Setting) bool { return s.Name == name }) {
				t.Errorf("unknown key %q was accepted", name)
			}
		}
	})
}
