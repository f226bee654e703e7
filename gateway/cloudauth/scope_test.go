package cloudauth

import (
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"github.com/aws/aws-sdk-go-v2/aws"
	v4 "github.com/aws/aws-sdk-go-v2/aws/signer/v4"
)

func TestSovereignHostSelectsItsAuthority(t *testing.T) {
	for _, c := range []struct{ host, scope, variable, want string }{
		{host: "a.openai.azure.us", want: "https://login.microsoftonline.us/"},
		{host: "a.openai.azure.cn", want: "https://login.chinacloudapi.cn/"},
		{host: "proxy.example", scope: "https://cognitiveservices.azure.us/.default", want: "https://login.microsoftonline.us/"},
		{host: "a.openai.azure.us", variable: "https://login.example/"},
		{host: "a.openai.azure.com"},
	} {
		t.Setenv("AZURE_AUTHORITY_HOST", c.variable)
		if got := azureCloud(c.host, c.scope).ActiveDirectoryAuthorityHost; got != c.want {
			t.Errorf("%+v: got %q", c, got)
		}
	}
}

func TestSignatureNamesTheServiceOfTheHost(t *testing.T) {
	s := &sigV4{signer: v4.NewSigner(), keys: aws.Credentials{AccessKeyID: "id", SecretAccessKey: "secret"}, region: "us-east-1"}
	for host, want := range map[string]string{"bedrock-runtime.example": "/bedrock/", "bedrock-mantle.example": "/bedrock-mantle/"} {
		req := httptest.NewRequest(http.MethodPost, "https://"+host, nil)
		if err := s.Authorize(req, nil, ""); err != nil || !strings.Contains(req.Header.Get("Authorization"), want) {
			t.Errorf("%s: got %q and %v, want %s", host, req.Header.Get("Authorization"), err, want)
		}
	}
}
