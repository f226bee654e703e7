package cloudauth

import (
	"cmp"
	"context"
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"net/http"
	"strings"
	"time"

	"github.com/aws/aws-sdk-go-v2/aws"
	v4 "github.com/aws/aws-sdk-go-v2/aws/signer/v4"
	"github.com/aws/aws-sdk-go-v2/config"
	"github.com/aws/aws-sdk-go-v2/credentials/stscreds"
	"github.com/aws/aws-sdk-go-v2/service/sts"
	smithyhttp "github.com/aws/smithy-go/transport/http"

	"github.com/creto-systems/creto/internal/cloudcreds"
)

// NewAWS returns a source that signs requests with SigV4 and the SDK's default credential chain.
// c.Region must be set.
func NewAWS(c AWSConfig) *Refresher {
	return &Refresher{fetch: func(ctx context.Context) (*lease, error) {
		keys, err := c.retrieve(ctx)
		if err != nil {
			return nil, explainAWS(err)
		}
		l := &lease{signer: &sigV4{v4.NewSigner(), keys, c.Service, c.Region}}
		if keys.CanExpire {
			l.expires = keys.Expires
		}
		return l, nil
	}}
}

func (c AWSConfig) retrieve(ctx context.Context) (aws.Credentials, error) {
	chain, err := cloudcreds.LoadAWS(ctx, config.WithRegion(c.Region), config.WithSharedConfigProfile(c.Profile),
		// The Refresher decides when to try again and when to renew.
		config.WithRetryer(func() aws.Retryer { return aws.NopRetryer{} }),
		config.WithCredentialsCacheOptions(func(o *aws.CredentialsCacheOptions) { o.ExpiryWindow = 0 }))
	if err != nil {
		return aws.Credentials{}, err
	}
	if c.RoleARN == "" {
		return chain.Credentials.Retrieve(ctx)
	}
	return stscreds.NewAssumeRoleProvider(sts.NewFromConfig(chain), c.RoleARN, func(o *stscreds.AssumeRoleOptions) {
		o.RoleSessionName = cmp.Or(c.SessionName, "creto-gateway")
		o.Duration = time.Hour // every role allows this, also in a chain
		if c.ExternalID != "" {
			o.ExternalID = &c.ExternalID
		}
	}).Retrieve(ctx)
}

func explainAWS(err error) error {
	if cloudcreds.NoAWSCredentials(err) {
		return &failure{"no usable AWS credentials were found", err}
	}
	if send, ok := errors.AsType[*smithyhttp.RequestSendError](err); ok {
		return explain("AWS", err, 0, send)
	}
	status := 0
	if response, ok := errors.AsType[interface {
		error
		HTTPStatusCode() int
	}](err); ok {
		status = response.HTTPStatusCode()
	}
	return explain("AWS", err, status, nil)
}

type sigV4 struct {
	signer          *v4.Signer
	keys            aws.Credentials
	service, region string
}

func (s *sigV4) Authorize(req *http.Request, body []byte, _ string) error {
	service := "bedrock"
	if strings.Contains(req.URL.Hostname(), "bedrock-mantle.") {
		service = "bedrock-mantle"
	}
	sum := sha256.Sum256(body)
	return s.signer.SignHTTP(req.Context(), s.keys, req, hex.EncodeToString(sum[:]), cmp.Or(s.service, service), s.region, time.Now())
}

func (s *sigV4) Secrets() []string {
	return []string{s.keys.SessionToken, s.keys.SecretAccessKey, s.keys.AccessKeyID}
}
