package creto

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/metadata"
	"google.golang.org/grpc/status"

	"github.com/creto-systems/creto/nhi"
	"github.com/creto-systems/creto/nhi/spiffe"
	cretov1 "github.com/creto-systems/creto/proto/creto/v1"
)

func writeToken(t *testing.T, path, text string) {
	t.Helper()
	if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
		t.Error(err)
	}
}

func TestExchangeToken(t *testing.T) {
	tenant := nhi.ID{1}
	mux := http.NewServeMux()
	mux.HandleFunc("GET /runner", func(w http.ResponseWriter, r *http.Request) {
		if r.Header.Get("Authorization") == "Bearer runner" && r.FormValue("api-version") == "2.0" {
			fmt.Fprintf(w, `{"value": "github-%s"}`, r.FormValue("audience"))
		}
	})
	mux.HandleFunc("POST /down/", func(w http.ResponseWriter, _ *http.Request) {
		http.Error(w, `{"error": "temporarily_unavailable", "error_description": "no leader"}`, http.StatusServiceUnavailable)
	})
	mux.Handle("POST /moved/", http.RedirectHandler("/oauth/tenants/"+tenant.String()+"/token", http.StatusTemporaryRedirect))
	mux.HandleFunc("POST /oauth/tenants/"+tenant.String()+"/token", func(w http.ResponseWriter, r *http.Request) {
		if jwt := r.FormValue("subject_token"); jwt != "bad" && strings.HasSuffix(r.FormValue("grant_type"), ":token-exchange") {
			fmt.Fprintf(w, `{"access_token": "for-%s", "expires_in": 3600, "creto": {"agent_name": "bot"}}`, jwt)
			return
		}
		http.Error(w, `{"error": "invalid_grant", "error_description": "wrong audience"}`, http.StatusBadRequest)
	})
	server := httptest.NewServer(mux)
	defer server.Close()

	for _, tt := range []struct {
		name, urls, jwt, want string
		env                   map[string]string
		refused               bool
	}{
		{name: "file", urls: server.URL + "/v1/", jwt: "k8s\n", want: "for-k8s bot"},
		{name: "failover", urls: server.URL + "/down, " + server.URL, jwt: "k8s", want: "for-k8s bot"},
		{name: "GitHub Actions", urls: server.URL, want: "for-github-creto bot", env: map[string]string{
			"CRETO_IDENTITY_AUDIENCE": "creto", "ACTIONS_ID_TOKEN_REQUEST_URL": server.URL + "/runner?api-version=2.0", "ACTIONS_ID_TOKEN_REQUEST_TOKEN": "runner",
		}},
		{name: "no permission", urls: server.URL, env: map[string]string{"CRETO_IDENTITY_AUDIENCE": "creto"}, want: "id-token: write"},
		{name: "refused", urls: server.URL, jwt: "bad", want: "wrong audience", refused: true},
		{name: "unavailable", urls: server.URL + "/down", jwt: "k8s", want: "no leader"},
		{name: "redirect", urls: server.URL + "/moved", jwt: "k8s", want: "HTTP 307"},
		{name: "plain HTTP", urls: "http://creto.invalid", jwt: "k8s", want: "https://HOST:PORT"},
		{name: "empty file", urls: server.URL, jwt: "\n", want: ErrTokenText.Error()},
		{name: "no URL", jwt: "k8s", want: "CRETO_API_URL"},
		{name: "no identity", urls: server.URL, want: ErrNoWorkloadIdentity.Error()},
	} {
		t.Run(tt.name, func(t *testing.T) {
			env := map[string]string{"CRETO_API_URL": tt.urls, "CRETO_TENANT": tenant.String()}
			if tt.jwt != "" {
				env["CRETO_IDENTITY_TOKEN_FILE"] = filepath.Join(t.TempDir(), "jwt")
				writeToken(t, env["CRETO_IDENTITY_TOKEN_FILE"], tt.jwt)
			}
			config, err := ExchangeConfigFromEnv(func(name string) string { return env[name] + tt.env[name] })
			var token *ExchangedToken
			if err == nil {
				token, err = ExchangeToken(t.Context(), config)
			}
			got := fmt.Sprint(err)
			if err == nil {
				got = token.Token + " " + token.Creto.AgentName
			}
			if _, refused := errors.AsType[*ExchangeError](err); !strings.Contains(got, tt.want) || refused != tt.refused {
				t.Errorf("got %q (refusal: %v), want %q (refusal: %v)", got, refused, tt.want, tt.refused)
			}
		})
	}
}

func TestExchangedTokenIsRefreshed(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var exchanges int
		var down bool
		r := &refresher{turn: make(chan struct{}, 1), exchange: func(context.Context) (*ExchangedToken, error) {
			if exchanges++; down {
				return nil, errors.New("down")
			}
			return &ExchangedToken{Token: fmt.Sprint("t", exchanges), Expires: time.Now().Add(time.Hour)}, nil
		}}
		for i, step := range []struct {
			after         time.Duration
			down          bool
			refused, want string
			exchanges     int
		}{
			{want: "t1", exchanges: 1},
			{refused: "t1", want: "t1", exchanges: 1},
			{after: 39 * time.Minute, want: "t1", exchanges: 1},
			{after: time.Minute, want: "t2", exchanges: 2},
			{after: time.Minute, refused: "t1", want: "t2", exchanges: 2},
			{refused: "t2", want: "t3", exchanges: 3},
			{after: 50 * time.Minute, down: true, want: "t3", exchanges: 4},
			{down: true, want: "t3", exchanges: 4},
			{after: 10 * time.Minute, down: true, want: "", exchanges: 5},
			{want: "t6", exchanges: 6},
		} {
			time.Sleep(step.after)
			down = step.down
			got, err := r.get(t.Context(), step.refused)
			if got != step.want || (err != nil) != (got == "") || exchanges != step.exchanges {
				t.Fatalf("step %d: got %q, %v after %d exchanges, want %q after %d", i, got, err, exchanges, step.want, step.exchanges)
			}
		}
	})
}

// rotatingNode refuses the token "old", after replacing the token file as `creto run` does.
type rotatingNode struct {
	cretov1.UnimplementedIdentityServiceServer
	rotate func()
}

func (n rotatingNode) GetTenant(ctx context.Context, _ *cretov1.GetTenantRequest) (*cretov1.GetTenantResponse, error) {
	if metadata.ValueFromIncomingContext(ctx, "authorization")[0] == "Bearer new" {
		return &cretov1.GetTenantResponse{}, nil
	}
	n.rotate()
	return nil, status.Error(codes.NotFound, "not found")
}

func TestTokenFileIsReadAgain(t *testing.T) {
	ca, file := newCA(t), filepath.Join(t.TempDir(), "token")
	addr := startNode(t, ca, spiffe.RoleNode, func(s *grpc.Server) {
		cretov1.RegisterIdentityServiceServer(s, rotatingNode{rotate: func() { writeToken(t, file, "new\n") }})
	})
	rpc := cretov1.NewIdentityServiceClient(dial(t, ca, Options{Addrs: []string{addr}, Credentials: FileCredentials(file)}))
	if _, err := rpc.GetTenant(t.Context(), &cretov1.GetTenantRequest{}); !errors.Is(err, os.ErrNotExist) {
		t.Errorf("without the file: got %v, want %v", err, os.ErrNotExist)
	}
	for _, content := range []string{"old", ""} {
		writeToken(t, file, content)
		if _, err := rpc.GetTenant(t.Context(), &cretov1.GetTenantRequest{}); err != nil {
			t.Errorf("with %q in the file: got %v, want the new token to be used", content, err)
		}
	}
}

func TestGitHubTokenIsRetried(t *testing.T) {
	for status, want := range map[int]int32{http.StatusServiceUnavailable: 3, http.StatusTooManyRequests: 3, http.StatusForbidden: 1} {
		var requests atomic.Int32
		server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
			if requests.Add(1) < 3 {
				w.WriteHeader(status)
				return
			}
			fmt.Fprint(w, `{"value": "jwt"}`)
		}))
		jwt, err := githubToken(t.Context(), server.URL, "runner", "creto")
		server.Close()
		if requests.Load() != want || (jwt == "jwt" && err == nil) != (want > 1) {
			t.Errorf("HTTP %d: got %q, %v after %d requests, want %d", status, jwt, err, requests.Load(), want)
		}
	}
}
