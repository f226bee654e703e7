package spec

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/creto-systems/creto/meter/kind"
	"github.com/creto-systems/creto/meter/money"
	"github.com/creto-systems/creto/test/fakes/provider"
)

func loadProviders(t *testing.T, entries string) (*File, error) {
	path := filepath.Join(t.TempDir(), "creto.yaml")
	text := "providers: [" + entries + "]\nurl: https://creto.example.org\nhosts: [10.0.0.1]\nadmins: [ada]\nprices: https://example.org/list.json\n"
	if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
		t.Fatal(err)
	}
	return Load(path)
}

func TestProviderPriceAppliesOnlyToItsEntry(t *testing.T) {
	f := orPanic(loadProviders(t, `{name: own, url: "http://a", model: `+provider.GPT+`, price: {input: 0.25, output: 0}}`))
	book := orPanic(f.ReadBook(provider.CodingPriceList(), time.Now(), nil))
	usage := map[string]uint64{kind.TokensInput: 1000, kind.TokensOutput: 1000}
	for name, want := range map[string]int64{"own": 250_000, "openai": provider.Cost(provider.GPT, provider.Tokens{Input: 1000, Output: 1000})} {
		got, err := money.Cost(book, usage, map[string]string{kind.DimProvider: name, kind.DimModel: provider.GPT})
		if err != nil || int64(got) != want {
			t.Errorf("%s: got %d, %v, want %d", name, got, err, want)
		}
	}
}

func TestLikelyProviderMistakes(t *testing.T) {
	for fields, want := range map[string]string{
		`model: m, price: {input: 2e-07, output: 6e-07}`: "price of one token",
		`model: m`:                               "no price for it",
		`provider: opnai`:                        "check the spelling",
		`provider: openai`:                       "",
		`model: m, price: {input: 0, output: 0}`: "",
	} {
		p := preflight{File: orPanic(loadProviders(t, `{name: a, url: "http://a", `+fields+`}, {name: b, url: "http://b"}`))}
		p.checkTenant(provider.CodingPriceList())
		if got := strings.Join(p.notes, ""); !strings.Contains(got, want) || want == "" && got != "" {
			t.Errorf("%s: got %q, want %q", fields, got, want)
		}
	}
}

func TestUnknownProvidersAreRefused(t *testing.T) {
	f := orPanic(loadProviders(t, `{name: a, url: "http://a"}, {name: b, url: "http://b"}, {name: c, url: "https://api.openai.com/v1"}`))
	if errs := f.UnknownProviders(); len(errs) != 2 || !strings.Contains(errs[1].Error(), "add provider") {
		t.Errorf("got %v, want a request for two providers", errs)
	}
}

func TestInvalidProviderPrices(t *testing.T) {
	for fields, want := range map[string]string{
		`price: {input: 1, output: 1}`:                             "add model",
		`model: m, provider: openai, price: {input: 0, output: 0}`: "other calls to openai",
		`model: m, price: {input: 1}`:                              "price.output",
		`model: m, price: {input: -1, output: 1}`:                  "price.input",
		`model: m, price: {input: 1USD, output: 1}`:                "price.input",
		`model: m, price: {input: 0,25, output: 1}`:                "line 1",
		`model: m, platform: azure, price: {input: 1, output: 1}`:  "prices file",
		`model: m, price: {input: 1, output: 1}}, {name: b, provider: a, url: "http://b", model: m, price: {input: 2, output: 1}`: "another price",
	} {
		if _, err := loadProviders(t, `{name: a, url: "http://a", `+fields+`}`); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%s: got %v, want %q", fields, err, want)
		}
	}
}
