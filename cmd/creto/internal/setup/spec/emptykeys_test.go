package spec

import (
	"fmt"
	"strings"
	"testing"
)

func TestEmptySafeguardIsNotSilentlyOff(t *testing.T) {
	load := func(key string) (*File, error) {
		const text = "url: https://creto.example.com\nhosts: [10.0.0.1]\nadmins: [ada]\nsandboxes: {hosts: [10.0.0.2], templates: {coder: {image: registry.example.com/coder:1, %s: }}}"
		return Load(writeTestFile(t.TempDir(), "creto.yaml", fmt.Sprintf(text, key)))
	}
	if _, err := load("two_approvals"); !strings.Contains(fmt.Sprint(err), "two_approvals is empty: write true or false") {
		t.Errorf("got %v, want a refusal", err)
	}
	f, err := load("single_repository")
	if err != nil {
		t.Fatal(err)
	}
	if !strings.Contains(fmt.Sprint(f.Warnings), "without a value it is off") {
		t.Errorf("got %q, want a warning", f.Warnings)
	}
}
