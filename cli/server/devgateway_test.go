package server

import (
	"fmt"
	"strings"
	"testing"
)

func TestUpstreamErrorsNameTheFlag(t *testing.T) {
	t.Chdir(t.TempDir())
	t.Setenv("NOPE", "")
	t.Setenv("two_words", "a b")
	const url = "http://127.0.0.1:1"
	for want, o := range map[string]upstreamOptions{
		"--upstream-key-env: the environment variable NOPE is empty or not set":        {url: url, keyEnv: "NOPE"},
		"--upstream-key-env: the environment variable NO_SUCH_KEY is empty or not set": {url: url, keyEnv: "NO_SUCH_KEY"},
		"--upstream-key-env: the environment variable two_words must contain":          {url: url, keyEnv: "two_words"},
		"--upstream-key-file: read provider key: open none.key":                        {url: url, keyFile: "none.key"},
		"--upstream-key-file cannot be combined with --upstream-key-env":               {url: url, keyFile: "a", keyEnv: "B"},
		"--upstream-provider must be":                                                  {url: url, provider: "a b"},
		"--upstream must not contain credentials":                                      {url: "http://a:b@127.0.0.1:1"},
		"--upstream: url must start with":                                              {url: "127.0.0.1:1"},
	} {
		if _, err := o.deployment(true); err == nil || !strings.HasPrefix(err.Error(), want) {
			t.Errorf("got %v, want %q", err, want)
		}
	}
	for _, key := range []string{"sk-proj-abc123", "gsk_aB3dE5", "0123456789ABCDEF0123456789ABCDEF", "AKIAABCDEFGHIJKLMNOP", "KEY_0123456789ABCDEF01234567", "abc123.Def456Ghi789", "aB3/dE5+fG7="} {
		for _, o := range []upstreamOptions{{url: url, keyEnv: key}, {url: url, keyFile: key}} {
			if _, err := o.deployment(true); err == nil || strings.Contains(err.Error(), key) {
				t.Errorf("%+v: got %v, want an error without the key", o, err)
			}
		}
	}
}

func TestUpstreamSet(t *testing.T) {
	o := upstreamOptions{url: "http://127.0.0.1:1", settings: []string{
		"fit_output=false", "allow_fields=[a, b]", "max_outputs={oak: 5}", "max_outputs={elm: 6}", "allowance=0.50",
	}}
	d, err := o.deployment(true)
	if err != nil || d.FitOutput || !d.CountTokens || len(d.AllowFields) != 2 || len(d.MaxOutputs) != 2 || d.Allowance != "0.50" {
		t.Errorf("got %+v, %v", d, err)
	}
	for setting, want := range map[string]string{
		"fit=true":               `--upstream-set: unknown key "fit"; the keys are name, defaults, url,`,
		"context_window=128.000": `--upstream-set: context_window is "128.000"`,
		"limit_field=n":          `--upstream-set: limit_field "n"`,
		"model_limits=none.json": "--upstream-set: model_limits:",
		"fit_output":             "--upstream-set: expected NAME=VALUE",
	} {
		o.settings = []string{setting}
		if _, err := o.deployment(true); err == nil || !strings.HasPrefix(err.Error(), want) {
			t.Errorf("got %v, want %q", err, want)
		}
	}
}

func TestUpstreamPlatform(t *testing.T) {
	for want, o := range map[string]upstreamOptions{
		"https://bedrock-runtime.eu-west-1.amazonaws.com bedrock [messages converse]": {url: "bedrock", settings: []string{"region=eu-west-1", "credentials=aws"}},
		"http://127.0.0.1:1/v1beta gemini [generate_content]":                         {url: "http://127.0.0.1:1", settings: []string{"platform=gemini"}},
	} {
		d, err := o.deployment(true)
		if err != nil || fmt.Sprintf("%s %s %v", d.URL, d.Provider, d.APIs) != want {
			t.Errorf("got %+v and %v, want %s", d, err, want)
		}
	}
}
