package egress

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/creto-systems/creto/sandbox/daemon/secrets"
	"github.com/creto-systems/creto/sandbox/kind"
)

// newInferenceFixture returns a sandbox that asks for the built-in secret. Its tokens are numbered.
func newInferenceFixture(t *testing.T) *fixture {
	f, issued := newFixture(t), 0
	f.cfg.InferenceURL, f.assignment.Secrets = "http://gateway.test", []string{kind.InferenceSecret}
	f.hooks.IssueToken = func(context.Context) ([]byte, error) {
		issued++
		return fmt.Append(nil, "agent-token-", issued), nil
	}
	return f
}

func TestInferenceTokenReachesOnlyTheGateway(t *testing.T) {
	f := newInferenceFixture(t)
	echo := func(w http.ResponseWriter, r *http.Request) {
		key := r.Header.Get("X-Api-Key")
		fmt.Fprint(w, key == "agent-token-1", " ", key)
	}
	f.serveHTTP("api.test:80", echo)
	f.cfg.InferenceURL = f.serveHTTP("unused.test:80", echo).URL
	c := f.open(permitAPI, permitSecret).client(false)
	for _, name := range []string{"ANTHROPIC_API_KEY", "OPENAI_API_KEY"} {
		f.do(c, "GET "+f.env("OPENAI_BASE_URL")+"/models", 200, "true ***", "X-Api-Key", f.env(name))
		f.do(c, "GET http://api.test/", 200, "false creto-placeholder-", "X-Api-Key", f.env(name))
	}
}

func TestInferenceTokenIsRenewed(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newInferenceFixture(t).open(permitSecret)
		for _, want := range []string{"agent-token-1", "agent-token-1", "agent-token-2", "agent-token-2", "agent-token-3"} {
			if got := must(f.secrets[0].Value(t.Context())); string(got) != want {
				t.Errorf("got %s, want %s", got, want)
			}
			time.Sleep(kind.TokenLifetime / 3)
		}
	})
}

func TestInferenceSecretFailsTheStart(t *testing.T) {
	for want, change := range map[string]func(*fixture){
		"egress.inference_url": func(f *fixture) { f.cfg.InferenceURL = "" },
		"needs the network":    func(f *fixture) { f.assignment.Network = kind.NetworkNone },
		"no policy permits":    func(f *fixture) { f.assignment.Template = "other" },
		"the ledger's reason": func(f *fixture) {
			f.hooks.IssueToken = func(context.Context) ([]byte, error) { return nil, errors.New("the ledger's reason") }
		},
		"both use the variable OPENAI_API_KEY": func(f *fixture) {
			f.addSecret(secrets.Item{Env: "OPENAI_API_KEY", Hosts: []string{"api.test"}})
			f.assignment.Secrets = []string{kind.InferenceSecret, "key"}
		},
	} {
		f := newInferenceFixture(t)
		change(f)
		err := f.tryOpen(permitSecret + ` when { context.template == "python" }`)
		if err == nil {
			_, err = f.Files(t.Context())
		}
		if err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("got %v, want %q", err, want)
		}
	}
}
