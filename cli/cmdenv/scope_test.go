package cmdenv

import (
	"slices"
	"testing"
)

func TestParseScopes(t *testing.T) {
	for _, text := range []string{"usage", ":", "usage:", ":x", "usage:account:x:tokens=", "usage:*:tokens=-1"} {
		if got, err := parseScopes(t.Context(), new(Env), []string{text}); err == nil {
			t.Errorf("scope %q: got %v, want an error", text, got)
		}
	}
	s, err := parseScopes(t.Context(), new(Env), []string{"usage,quota.*:account:abc:images=5:messages=2"})
	if err != nil || s[0].Resource != "account:abc" || !slices.Equal(s[0].Actions, []string{"quota.*", "usage"}) || s[0].Caps["images"] != 5 || s[0].Caps["messages"] != 2 {
		t.Errorf("scope: got %+v, %v", s, err)
	}
	if _, err := new(Env).ParseQuantities(t.Context(), []string{"a=1", "a=2"}); err == nil {
		t.Error("a meter that comes twice: want an error")
	}
}
