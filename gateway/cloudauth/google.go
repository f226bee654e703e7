package cloudauth

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"os"
	"strings"
	"time"

	"cloud.google.com/go/compute/metadata"
	"golang.org/x/oauth2"
	"golang.org/x/oauth2/google"

	"github.com/creto-systems/creto/internal/textfile"
)

const (
	cloudPlatformScope = "https://www.googleapis.com/auth/cloud-platform"
	iamCredentialsURL  = "https://iamcredentials.googleapis.com"
	maxCredentialsSize = 1 << 20
)

// NewGoogle returns a source of access tokens from Google's application default credentials.
func NewGoogle(c GoogleConfig) *Refresher { return newGoogle(c, iamCredentialsURL) }

func newGoogle(c GoogleConfig, iamURL string) *Refresher {
	return &Refresher{fetch: func(ctx context.Context) (*lease, error) {
		var transport recorder
		l, err := c.fetch(ctx, transport.client(), iamURL)
		if err != nil {
			return nil, transport.explain("Google", err)
		}
		return l, nil
	}}
}

// googleFile has the fields of a credentials file that the library does not expose.
type googleFile struct {
	Type         google.CredentialsType `json:"type"`
	QuotaProject string                 `json:"quota_project_id"`
}

func (c GoogleConfig) fetch(ctx context.Context, client *http.Client, iamURL string) (*lease, error) {
	found, err := c.find(context.WithValue(ctx, oauth2.HTTPClient, client))
	if err != nil {
		return nil, err
	}
	token, err := found.TokenSource.Token()
	if err != nil && found.JSON == nil { // the metadata server's client does not use our transport
		return nil, &failure{"the Google metadata server gave no access token", err}
	} else if err != nil {
		return nil, err
	}
	var file googleFile
	if c.ServiceAccount == "" {
		_ = json.Unmarshal(found.JSON, &file) // the metadata server's credentials have no file
	} else if token, err = impersonate(ctx, client, iamURL, c.ServiceAccount, token); err != nil {
		return nil, fmt.Errorf("impersonate %s: %w", c.ServiceAccount, err)
	}
	if token.AccessToken == "" {
		return nil, errors.New("the access token is empty")
	}
	quotaProject := cmp.Or(c.QuotaProject, os.Getenv("GOOGLE_CLOUD_QUOTA_PROJECT"), file.QuotaProject)
	return &lease{signer: bearer{token.AccessToken, quotaProject}, expires: token.Expiry}, nil
}

func (c GoogleConfig) find(ctx context.Context) (*google.Credentials, error) {
	if c.CredentialsFile == "" {
		found, err := google.FindDefaultCredentials(ctx, cloudPlatformScope)
		// The library looks for the metadata server once per process, but GKE's can start after the pod.
		if err != nil && strings.Contains(err.Error(), "could not find default credentials") && metadata.NewClient(nil).OnGCEWithContext(ctx) {
			return &google.Credentials{TokenSource: google.ComputeTokenSource("", cloudPlatformScope)}, nil
		}
		return found, err
	}
	text, err := textfile.Read(c.CredentialsFile, maxCredentialsSize)
	if err != nil {
		return nil, err
	}
	var file googleFile
	if json.Unmarshal(text, &file) != nil || file.Type == "" {
		return nil, fmt.Errorf("%s is not a Google credentials file: it must be a JSON object with a type", c.CredentialsFile)
	}
	// The operator chose the file, so any type is trusted, as with GOOGLE_APPLICATION_CREDENTIALS.
	return google.CredentialsFromJSONWithType(ctx, text, file.Type, cloudPlatformScope)
}

// impersonate exchanges a token for a service account's. The library does so only for the accounts
// that a credentials file names.
func impersonate(ctx context.Context, client *http.Client, iamURL, account string, own *oauth2.Token) (*oauth2.Token, error) {
	endpoint := iamURL + "/v1/projects/-/serviceAccounts/" + url.PathEscape(account) + ":generateAccessToken"
	req, err := http.NewRequestWithContext(ctx, http.MethodPost, endpoint, strings.NewReader(`{"scope":["`+cloudPlatformScope+`"]}`))
	if err != nil {
		return nil, err
	}
	req.Header.Set("Content-Type", "application/json")
	own.SetAuthHeader(req)
	resp, err := client.Do(req)
	if err != nil {
		return nil, err
	}
	defer resp.Body.Close()
	text, err := io.ReadAll(io.LimitReader(resp.Body, maxCredentialsSize))
	if err != nil {
		return nil, err
	}
	if resp.StatusCode != http.StatusOK {
		return nil, fmt.Errorf("status %d: %.1000s", resp.StatusCode, text)
	}
	var answer struct {
		AccessToken string    `json:"accessToken"`
		ExpireTime  time.Time `json:"expireTime"`
	}
	err = json.Unmarshal(text, &answer)
	return &oauth2.Token{AccessToken: answer.AccessToken, Expiry: answer.ExpireTime}, err
}
