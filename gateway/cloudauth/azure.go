package cloudauth

import (
	"cmp"
	"context"
	"errors"
	"os"
	"strings"

	"github.com/Azure/azure-sdk-for-go/sdk/azcore"
	"github.com/Azure/azure-sdk-for-go/sdk/azcore/cloud"
	"github.com/Azure/azure-sdk-for-go/sdk/azcore/policy"
	"github.com/Azure/azure-sdk-for-go/sdk/azidentity"
)

// NewAzure returns a source of Microsoft Entra access tokens for the resource at host.
func NewAzure(c AzureConfig, host string) *Refresher {
	scope := cmp.Or(c.Scope, azureScope(host))
	return &Refresher{fetch: func(ctx context.Context) (*lease, error) {
		var transport recorder
		identity, err := c.identity(azcore.ClientOptions{
			Cloud: azureCloud(host, scope), Transport: transport.client(),
			Retry: policy.RetryOptions{MaxRetries: -1}, // the Refresher decides when to try again
		})
		if err != nil {
			return nil, transport.explain("Entra", err)
		}
		token, err := identity.GetToken(ctx, policy.TokenRequestOptions{Scopes: []string{scope}})
		if err == nil && token.Token == "" {
			err = errors.New("the access token is empty")
		}
		if err != nil {
			return nil, transport.explain("Entra", err)
		}
		return &lease{signer: bearer{token: token.Token}, expires: token.ExpiresOn}, nil
	}}
}

func azureScope(host string) string {
	switch {
	case strings.HasSuffix(host, ".services.ai.azure.com"):
		return "https://ai.azure.com/.default"
	case strings.HasSuffix(host, ".azure.us"):
		return "https://cognitiveservices.azure.us/.default"
	case strings.HasSuffix(host, ".azure.cn"):
		return "https://cognitiveservices.azure.cn/.default"
	}
	return "https://cognitiveservices.azure.com/.default"
}

// azureCloud selects the authority of a sovereign cloud, by the host or else by the scope. With the
// zero value, the library uses AZURE_AUTHORITY_HOST or the public cloud.
func azureCloud(host, scope string) cloud.Configuration {
	in := func(domain string) bool {
		return strings.HasSuffix(host, domain) || strings.HasSuffix(scope, domain+"/.default")
	}
	switch {
	case os.Getenv("AZURE_AUTHORITY_HOST") != "":
	case in(".azure.us"):
		return cloud.AzureGovernment
	case in(".azure.cn"):
		return cloud.AzureChina
	}
	return cloud.Configuration{}
}

// identity chooses one kind of credential by the environment. The library's whole chain would hide
// the cause of a failure, and could fall back to a developer's own login.
//
// Instance discovery is off because it asks Microsoft's public cloud about AZURE_AUTHORITY_HOST,
// which private networks cannot do.
func (c AzureConfig) identity(options azcore.ClientOptions) (azcore.TokenCredential, error) {
	switch {
	case os.Getenv("AZURE_TOKEN_CREDENTIALS") != "":
		if c.ClientID != "" {
			return nil, errors.New("azure.client_id cannot be combined with AZURE_TOKEN_CREDENTIALS; set AZURE_CLIENT_ID")
		}
		return azidentity.NewDefaultAzureCredential(&azidentity.DefaultAzureCredentialOptions{
			ClientOptions: options, TenantID: c.TenantID, DisableInstanceDiscovery: true,
		})
	case os.Getenv("AZURE_FEDERATED_TOKEN_FILE") != "":
		return azidentity.NewWorkloadIdentityCredential(&azidentity.WorkloadIdentityCredentialOptions{
			ClientOptions: options, TenantID: c.TenantID, ClientID: c.ClientID, DisableInstanceDiscovery: true,
		})
	case c.ClientID == "" && c.TenantID == "" && os.Getenv("AZURE_CLIENT_SECRET")+os.Getenv("AZURE_CLIENT_CERTIFICATE_PATH") != "":
		return azidentity.NewEnvironmentCredential(&azidentity.EnvironmentCredentialOptions{ClientOptions: options, DisableInstanceDiscovery: true})
	}
	managed := &azidentity.ManagedIdentityCredentialOptions{ClientOptions: options}
	if id := cmp.Or(c.ClientID, os.Getenv("AZURE_CLIENT_ID")); id != "" {
		managed.ID = azidentity.ClientID(id)
	}
	return azidentity.NewManagedIdentityCredential(managed)
}
