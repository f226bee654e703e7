package display

import (
	"strings"
	"testing"
)

func TestJSONGroupsOnlyIntegers(t *testing.T) {
	readable := strings.NewReplacer(`<span class="digits">`, "_", "</span>", "", "<bdi>", "", "</bdi>", "", "&#34;", `"`)
	for input, want := range map[string]string{
		`9999`:                    `9999`,
		`[12345.678901,1e-12345]`: `[12_345.678901,1e-12345]`,
		`60000`:                   `60_000`,
		`[-125000,1234567]`:       `[-125_000,1_234_567]`,
		`{"12345":"a\" 60000"}`:   `{"12345":"a\" 60000"}`,
		`a12345: "<b>", n: 54321`: `a12345: "&lt;b&gt;", n: 54_321`,
	} {
		if got := readable.Replace(string(JSON(input))); got != want {
			t.Errorf("%s: got %s, want %s", input, got, want)
		}
	}
}
