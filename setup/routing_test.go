package setup

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/creto-systems/creto/setup/spec"
)

func TestUnknownProvidersStopOnlyNewClusters(t *testing.T) {
	path := filepath.Join(t.TempDir(), "creto.yaml")
	const text = `{url: "https://creto.example.org", hosts: [10.0.0.1], admins: [ada], prices: "https://example.org/list.json",
  providers: [{name: a, url: "http://a"}, {name: b, url: "http://b"}]}`
	if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
		t.Fatal(err)
	}
	file, err := spec.Load(path)
	if err != nil {
		t.Fatal(err)
	}
	var log string
	s := New(Config{File: file, Log: func(format string, args ...any) { log += fmt.Sprintf(format, args...) }})
	s.recovery.NewDefaults = true
	if err := s.checkRouting(); err == nil || strings.Count(err.Error(), "add provider") != 2 {
		t.Errorf("got %v, want a request for both providers", err)
	}
	s.recovery.NewDefaults = false
	if err := s.checkRouting(); err != nil || strings.Count(log, "warning: ") != 2 {
		t.Errorf("got %v and %q, want two warnings", err, log)
	}
}
