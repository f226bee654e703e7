package platform

import (
	"net/http"
	"net/url"
	"strings"
	"testing"
)

func endpointAt(t *testing.T, name Name, address string) Endpoint {
	t.Helper()
	base, err := url.Parse(address)
	if err != nil {
		t.Fatal(err)
	}
	return Endpoint{Platform: name, Base: base}
}

func TestOlderAzureAPIKeepsTheCallersVersion(t *testing.T) {
	for address, want := range map[string]bool{
		"https://a.example/openai/deployments/prod": true,
		"https://a.openai.azure.com/openai":         true,
		"https://a.openai.azure.com/openai/v1/":     false,
		"https://a.example/v1beta/openai":           false,
	} {
		if got := endpointAt(t, "", address).Query(url.Values{"api-version": {"2025-04-01-preview"}}, true).Has("api-version"); got != want {
			t.Errorf("%s: got %t, want %t", address, got, want)
		}
	}
}

func FuzzCutAzure(f *testing.F) {
	for _, path := range []string{"/openai/deployments/a%2Fb/embeddings", "/openai/v1/models/a", "/deployments/a%/responses", "/openai/deployments/a%0A/embeddings", "/responses"} {
		f.Add(path)
	}
	f.Fuzz(func(t *testing.T, path string) {
		rest, r := CutAzure(path)
		if !strings.HasSuffix(path, rest) || (rest == path) != (r == Route{}) || r.Model != "" && !routeModel.MatchString(r.Model) {
			t.Errorf("%q became %q and %+v", path, rest, r)
		}
	})
}

func TestMantleAddress(t *testing.T) {
	for base, want := range map[string]string{
		"https://bedrock-runtime.eu-west-1.amazonaws.com":             "https://bedrock-mantle.eu-west-1.api.aws",
		"https://vpce-1.bedrock-runtime.eu-west-1.vpce.amazonaws.com": "https://vpce-1.bedrock-runtime.eu-west-1.vpce.amazonaws.com",
	} {
		got, _, _ := endpointAt(t, Bedrock, base).MantleCount(Call{Model: "eu.anthropic.claude-opus-4-8", Header: http.Header{}, Body: []byte("{}")})
		if want += "/anthropic/v1/messages/count_tokens"; got != want {
			t.Errorf("got %s, want %s", got, want)
		}
	}
}
