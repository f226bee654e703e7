package cmdenv

import (
	"errors"
	"strings"
	"testing"

	"github.com/creto-systems/creto/cli/exit"
)

func TestOutdatedTrustOfALoginNamesLogin(t *testing.T) {
	s := &Settings{From: map[string]string{"trust": FromLogin}}
	f := &exit.Failure{Code: exit.Untrusted, Err: errors.New("no log key of the trust file signed the checkpoint")}
	if s.explainLogin(f); !strings.Contains(strings.Join(f.Hints, "\n"), "run `creto login`") {
		t.Errorf("got the hints %q, want one that names `creto login`", f.Hints)
	}
}
