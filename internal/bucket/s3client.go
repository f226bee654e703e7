package bucket

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"net/url"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/aws/ratelimit"
	"github.com/aws/aws-sdk-go-v2/aws/retry"
	awshttp "github.com/aws/aws-sdk-go-v2/aws/transport/http"
	"github.com/aws/aws-sdk-go-v2/config"
	"github.com/aws/aws-sdk-go-v2/service/s3"
	"github.com/aws/smithy-go"

	"github.com/creto-systems/creto/internal/cloudcreds"
	"github.com/creto-systems/creto/internal/outproxy"
)

// connect returns a client that has credentials.
func (s *s3Store) connect(ctx context.Context) (*s3.Client, error) {
	client := s.client.Load()
	if client == nil {
		var err error
		if client, err = s.newClient(ctx, s.region); err != nil {
			return nil, err
		}
		s.client.Store(client)
	}
	if _, err := client.Options().Credentials.Retrieve(ctx); err != nil {
		s.client.Store(nil)
		if cloudcreds.NoAWSCredentials(err) {
			return nil, errors.New("no AWS credentials were found; set AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY, or use a profile or role")
		}
		return nil, fmt.Errorf("cannot get AWS credentials: %s", cloudcreds.Redact(err.Error()))
	}
	return client, nil
}

func (s *s3Store) newClient(ctx context.Context, region string) (*s3.Client, error) {
	cfg, err := cloudcreds.LoadAWS(ctx, config.WithRegion(region),
		config.WithCredentialsCacheOptions(func(o *aws.CredentialsCacheOptions) { o.ExpiryWindow = 2 * callTimeout }))
	if err != nil {
		return nil, fmt.Errorf("cannot load the AWS configuration: %s", cloudcreds.Redact(err.Error()))
	}
	client := s3.NewFromConfig(cfg, func(o *s3.Options) {
		if s.endpoint != "" {
			o.BaseEndpoint = &s.endpoint
		}
		o.HTTPSignerV4 = signer{o.HTTPSignerV4}
		o.UsePathStyle = o.BaseEndpoint != nil
		// An object that another tool copied can have an MD5 or SHA-1 checksum, which FIPS mode forbids.
		o.ResponseChecksumValidation = aws.ResponseChecksumValidationWhenRequired
		// Keep AWS_CA_BUNDLE. Unlike a token service, a store can use plain HTTP: it never gets the secret key.
		o.HTTPClient = cfg.HTTPClient.(*awshttp.BuildableClient).WithTimeout(0).WithTransportOptions(func(t *http.Transport) {
			t.Proxy, t.DisableKeepAlives = http.ProxyFromEnvironment, false
		})
		o.Retryer = retry.NewStandard(func(o *retry.StandardOptions) {
			o.RateLimiter = ratelimit.None // its error would hide the cause of a long outage
			// S3 answers 409 while another request changes the same object.
			o.Retryables = append(o.Retryables, retry.RetryableHTTPStatusCode{Codes: map[int]struct{}{http.StatusConflict: {}}})
		})
	})
	switch {
	case cfg.Region != "":
		return client, nil
	case client.Options().BaseEndpoint != nil:
		return s.newClient(ctx, "us-east-1") // load again, because a role's token service needs it too
	}
	return nil, errors.New("no AWS region is set; set AWS_REGION, or add ?region=REGION to the URL")
}

// explain puts an error of the SDK in plain words. permission is what the request needs.
func (s *s3Store) explain(err error, permission string) error {
	if err == nil {
		return nil
	}
	if proxy, ok := errors.AsType[*outproxy.Error](err); ok {
		return fmt.Errorf("the store is unreachable: %v", proxy)
	}
	if send, ok := errors.AsType[*url.Error](err); ok {
		return fmt.Errorf("the store is unreachable: %v", send.Err)
	}
	status, code := httpStatus(err), errorCode(err)
	if code == "" {
		return fmt.Errorf("the request failed: %s", cloudcreds.Redact(err.Error()))
	}
	cause := "the store refused the request"
	switch code {
	case "InvalidObjectState":
		cause = "its storage class needs a restore before a read; restore the object, and copy it to a class such as STANDARD"
	case "NoSuchBucket":
		cause = "no such bucket; create it, or correct the URL"
	case "InvalidAccessKeyId", "SignatureDoesNotMatch", "ExpiredToken", "InvalidToken", "TokenRefreshRequired":
		cause = "the store rejected the AWS credentials; check the access key, the secret key and the session token"
		s.client.Store(nil) // the next call reads a replaced credentials file
	case "PermanentRedirect", "AuthorizationHeaderMalformed", "IllegalLocationConstraintException":
		cause = "the bucket is in another region; set AWS_REGION, or add ?region=REGION to the URL"
	case "RequestTimeTooSkewed":
		cause = "the clocks of this machine and the store differ too much"
	case "QuotaExceeded", "XMinioAdminBucketQuotaExceeded", "XMinioStorageFull", "InsufficientStorage":
		cause = "the store is full"
	case "AccessDenied", "Forbidden":
		cause = "permission denied; the credentials need " + permission
		s.client.Store(nil)
	default:
		switch {
		case status == http.StatusConflict:
			cause = "another request is changing the object; try again"
		case notImplemented(err):
			cause = "the store does not support the request"
		case status >= http.StatusInternalServerError:
			cause = "the store is failing, overloaded or full"
		}
	}
	if api, _ := errors.AsType[smithy.APIError](err); api.ErrorMessage() != "" {
		cause += fmt.Sprintf("; the store says: %.1000q", cloudcreds.Redact(api.ErrorMessage()))
	}
	return fmt.Errorf("%s (status %d, %.64s)", cause, status, url.PathEscape(code))
}

// errorCode returns S3's name for an error, or "".
func errorCode(err error) string {
	if api, ok := errors.AsType[smithy.APIError](err); ok {
		return api.ErrorCode()
	}
	return ""
}

// httpStatus returns the status of the response that caused an error, or 0.
func httpStatus(err error) int {
	if response, ok := errors.AsType[*awshttp.ResponseError](err); ok {
		return response.HTTPStatusCode()
	}
	return 0
}

func notImplemented(err error) bool {
	return httpStatus(err) == http.StatusNotImplemented || errorCode(err) == "NotImplemented"
}
