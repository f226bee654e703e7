// Package attesttest is a mock of Trustee's attestation service and of an attestation agent. It
// accepts only quotes in the format of the sample TEE, whichever TEE a request names.
package attesttest

import (
	"bytes"
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/sha512"
	"crypto/x509"
	"encoding/base64"
	"encoding/json"
	"net/http"
	"net/http/httptest"
	"testing"
	"time"

	"github.com/golang-jwt/jwt/v5"
	"github.com/gowebpki/jcs"
)

// Service is a running mock.
type Service struct {
	URL string // of both the service and the agent
	Key []byte // the verifier key, in PKIX form

	private *ecdsa.PrivateKey
	edit    func(submods map[string]any)
}

type quote struct {
	SVN        string `json:"svn"`
	ReportData []byte `json:"report_data"`
}

// Start runs a mock until the test ends. If edit is not nil, it changes the appraisals of each token.
func Start(t testing.TB, edit func(submods map[string]any)) *Service {
	t.Helper()
	s := &Service{edit: edit}
	var err error
	if s.private, err = ecdsa.GenerateKey(elliptic.P256(), rand.Reader); err == nil {
		s.Key, err = x509.MarshalPKIXPublicKey(&s.private.PublicKey)
	}
	if err != nil {
		t.Fatal(err)
	}
	mux := http.NewServeMux()
	mux.HandleFunc("GET /aa/evidence", serveQuote)
	mux.HandleFunc("POST /attestation", s.serveToken)
	server := httptest.NewServer(mux)
	t.Cleanup(server.Close)
	s.URL = server.URL
	return s
}

func serveQuote(w http.ResponseWriter, r *http.Request) {
	data, err := base64.RawURLEncoding.DecodeString(r.FormValue("runtime_data"))
	if err != nil || r.FormValue("encoding") != "base64" {
		http.Error(w, "bad runtime data", http.StatusBadRequest)
		return
	}
	_ = json.NewEncoder(w).Encode(quote{"1", data})
}

func (s *Service) serveToken(w http.ResponseWriter, r *http.Request) {
	var body struct {
		Policies []string `json:"policy_ids"`
		Requests []struct {
			TEE, Evidence string
			RuntimeData   struct{ Structured json.RawMessage } `json:"runtime_data"`
		} `json:"verification_requests"`
	}
	if json.NewDecoder(r.Body).Decode(&body) != nil || len(body.Requests) != 1 || len(body.Policies) != 1 {
		http.Error(w, "bad request", http.StatusBadRequest)
		return
	}
	req := body.Requests[0]
	var q quote
	raw, _ := base64.RawURLEncoding.DecodeString(req.Evidence)
	canonical, _ := jcs.Transform(req.RuntimeData.Structured)
	if sum := sha512.Sum384(canonical); json.Unmarshal(raw, &q) != nil || !bytes.Equal(q.ReportData, sum[:]) {
		http.Error(w, "the report data does not match", http.StatusInternalServerError)
		return
	}
	submods := map[string]any{"cpu0": map[string]any{
		"ear.status": "affirming", "ear.appraisal-policy-id": body.Policies[0],
		"ear.trustworthiness-vector": map[string]int{"configuration": 2, "executables": 3, "hardware": 2},
		"ear.veraison.annotated-evidence": map[string]any{
			"report_data": q.ReportData, "runtime_data_claims": req.RuntimeData.Structured, req.TEE: map[string]any{"svn": q.SVN},
		},
	}}
	if s.edit != nil {
		s.edit(submods)
	}
	// The token has expired, as it will have for anyone who verifies a receipt later.
	issued := time.Now().Add(-time.Hour).Unix()
	token, err := jwt.NewWithClaims(jwt.SigningMethodES256, jwt.MapClaims{
		"eat_profile": "tag:github.com,2024:confidential-containers/Trustee", "iat": issued, "exp": issued + 300,
		"ear.verifier-id": map[string]string{"developer": "test", "build": "mock 1"}, "submods": submods,
	}).SignedString(s.private)
	if err != nil {
		http.Error(w, err.Error(), http.StatusInternalServerError)
		return
	}
	_, _ = w.Write([]byte(token))
}
