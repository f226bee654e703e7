package bucket

import (
	"net/http"
	"net/http/httptest"
	"testing"
	"time"

	"github.com/aws/aws-sdk-go-v2/aws"
)

// The expected value is from curl --aws-sigv4 goog:goog:auto:storage.
func TestGoogleSignature(t *testing.T) {
	const want = "GOOG4-HMAC-SHA256 Credential=GOOGID/20260102/auto/storage/goog4_request, " +
		"SignedHeaders=host;x-goog-content-sha256;x-goog-date;x-goog-if-generation-match, " +
		"Signature=0d6dd6efbec589daffd4b4e1bc5340ff91854f3bd3c302ffe9992f2e5711469d"
	r := httptest.NewRequest(http.MethodPut, "http://127.0.0.1:9911/b/object?d&a=b%20c&x-id=PutObject", nil)
	r.Header.Set("If-None-Match", "*")
	key := aws.Credentials{AccessKeyID: "GOOGID", SecretAccessKey: "secret"}
	err := signForGoogle(key, r, "UNSIGNED-PAYLOAD", time.Date(2026, 1, 2, 3, 4, 5, 0, time.UTC))
	if got := r.Header.Get("Authorization"); err != nil || got != want {
		t.Errorf("got %q, %v, want %q", got, err, want)
	}
}
