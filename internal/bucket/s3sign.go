package bucket

import (
	"context"
	"crypto/hmac"
	"crypto/sha256"
	"errors"
	"fmt"
	"maps"
	"net/http"
	"slices"
	"strings"
	"time"

	"github.com/aws/aws-sdk-go-v2/aws"
	v4 "github.com/aws/aws-sdk-go-v2/aws/signer/v4"
	"github.com/aws/aws-sdk-go-v2/service/s3"
)

// signer adapts the SDK's signer to stores other than Amazon S3.
type signer struct{ sdk s3.HTTPSignerV4 }

func (s signer) SignHTTP(ctx context.Context, key aws.Credentials, r *http.Request, payloadHash, service, region string,
	now time.Time, options ...func(*v4.SignerOptions)) error {
	if strings.HasSuffix(strings.ToLower(r.URL.Hostname()), ".googleapis.com") {
		return signForGoogle(key, r, payloadHash, now)
	}
	// Proxies in front of a store change this header, so it must not be signed.
	r.Header.Del("Accept-Encoding")
	defer r.Header.Set("Accept-Encoding", "identity")
	return s.sdk.SignHTTP(ctx, key, r, payloadHash, service, region, now, options...)
}

// signForGoogle translates a request to Cloud Storage's XML API, and signs it. Google ignores
// If-None-Match on writes, and refuses its own precondition in a request with any x-amz header.
func signForGoogle(key aws.Credentials, r *http.Request, payloadHash string, now time.Time) error {
	if r.Header.Get(sseHeader) != "" && r.Header.Get(kmsKeyHeader) == "" {
		return errors.New("sse does not apply to Google Cloud Storage; remove it, or set kms_key")
	}
	stamp, query := now.UTC().Format("20060102T150405Z"), r.URL.Query()
	signed := map[string]string{
		"host":                           r.URL.Host,
		"x-goog-date":                    stamp,
		"x-goog-content-sha256":          payloadHash,
		"x-goog-acl":                     r.Header.Get(aclHeader),
		"x-goog-encryption-kms-key-name": r.Header.Get(kmsKeyHeader),
	}
	maps.DeleteFunc(signed, func(_, value string) bool { return value == "" })
	if r.Method == http.MethodPut && r.Header.Get("If-None-Match") != "" { // multipart uploads have no preconditions
		signed["x-goog-if-generation-match"] = "0"
	}
	if query.Has("versions") {
		signed["x-goog-interop-list-objects-format"] = "enabled"
	}
	if query.Has("versionId") {
		query.Set("generation", query.Get("versionId"))
	}
	query.Del("versionId")
	query.Del("x-id") // the SDK's name for the operation
	r.URL.RawQuery = strings.ReplaceAll(query.Encode(), "+", "%20")
	maps.DeleteFunc(r.Header, func(name string, _ []string) bool {
		return strings.HasPrefix(name, "X-Amz-") || name == "If-None-Match"
	})

	names, lines := slices.Sorted(maps.Keys(signed)), []string{r.Method, r.URL.EscapedPath(), r.URL.RawQuery}
	for _, name := range names {
		r.Header.Set(name, signed[name])
		lines = append(lines, name+":"+signed[name])
	}
	list, scope := strings.Join(names, ";"), stamp[:8]+"/auto/storage/goog4_request"
	digest := sha256.Sum256([]byte(strings.Join(append(lines, "", list, payloadHash), "\n")))
	// Each element of the scope derives the next key, and the last key signs the request.
	sum := []byte("GOOG4" + key.SecretAccessKey)
	for _, text := range append(strings.Split(scope, "/"), fmt.Sprintf("GOOG4-HMAC-SHA256\n%s\n%s\n%x", stamp, scope, digest)) {
		mac := hmac.New(sha256.New, sum)
		mac.Write([]byte(text))
		sum = mac.Sum(nil)
	}
	r.Header.Set("Authorization", fmt.Sprintf("GOOG4-HMAC-SHA256 Credential=%s/%s, SignedHeaders=%s, Signature=%x",
		key.AccessKeyID, scope, list, sum))
	return nil
}
