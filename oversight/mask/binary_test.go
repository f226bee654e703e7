package mask

import (
	"math/rand/v2"
	"strings"
	"testing"
)

// widen encodes Latin-1 text with zeros before and after each character.
func widen(text string, before, after int) string {
	var out []byte
	for _, r := range text {
		out = append(append(append(out, make([]byte, before)...), byte(r)), make([]byte, after)...)
	}
	return string(out)
}

func TestHasCredential(t *testing.T) {
	const github, google = "ghp_" + "x7Kq2mV9bT4nR8wL1cY6dF3hJ5sA0pZeUgNo", "AIza" + "SyD4nR8wL1cY6dF3hJ5sA0pZeUgNox7Kq2m"
	for name, c := range map[string]struct {
		data string
		want bool
	}{
		"between NULs":            {"\x00\x01" + github + "\x00", true},
		"between a row's values":  {"\x00\x04\x15\x5b\x21maps" + google + "2027-01-09\x00", true},
		"a URL":                   {"\x00\xffpostgres://app:Tr0ub4dor3x@db.example.com/db\x81", true},
		"UTF-16LE":                {"\xff\xfe" + widen("DB_PASSWORD=Tröub4dor3x\r\n", 0, 1), true},
		"UTF-16BE":                {"\xfe\xff" + widen(github, 1, 0), true},
		"UTF-16 after UTF-8":      {"A=1\n\n" + widen(github, 0, 1), true},
		"UTF-32BE":                {widen(github, 3, 0), true},
		"a plain value in UTF-16": {widen(`password: "test" # no secret`, 0, 1), false},
		"a program's strings":     {"Enter the password:\x00sha256_update\x00", false},
		"a short keyword":         {"\x00errors.NewInvalidArgument2Error4Name\x00", false},
		"between long numbers":    {"\x00" + strings.Repeat("2027", 30) + github + strings.Repeat("2027", 30), true},
		"in a long JSON value":    {"\x00" + `{"name":"deployment of the shop","region":"eu","token":"` + github + `","owner":"ada"}`, true},
		"dark pixels":             {"\x00" + strings.Repeat("SB9R>8O>AXI@", 6) + "BSADRJGSGIUDFSHJPBHRCGODGNGLRBFRGFOGDX>" + strings.Repeat("COCGQFNUCNX>", 6), false},
		"nothing":                 {"", false},
		"zeros":                   {strings.Repeat("\x00", 1000), false},
	} {
		if got := HasCredential([]byte(c.data)); got != c.want {
			t.Errorf("%s: got %t, want %t", name, got, c.want)
		}
	}
}

func TestRandomBytesHaveNoCredential(t *testing.T) {
	data := make([]byte, 32<<20)
	_, _ = rand.NewChaCha8([32]byte{}).Read(data)
	if HasCredential(data) {
		t.Error("got a finding")
	}
}

func TestUndelimitedPatternsKeepTheirGroups(t *testing.T) {
	for _, list := range keywords() {
		for _, k := range list {
			if got, want := k.rule.undelimited().NumSubexp(), k.rule.pattern().NumSubexp(); got != want {
				t.Errorf("%s: got %d groups, want %d", k.text, got, want)
			}
		}
	}
}
