package demo

import (
	"strings"
	"testing"
)

func FuzzTrace(f *testing.F) {
	f.Add("TIMESTAMP,ContextTokens,GeneratedTokens\n2023-11-16 18:17:03.9799600,4808,10\n")
	f.Fuzz(func(t *testing.T, text string) {
		if list, err := parseTrace(strings.NewReader(text)); err == nil && len(list) == 0 {
			t.Error("a trace without lines was accepted")
		}
	})
}
