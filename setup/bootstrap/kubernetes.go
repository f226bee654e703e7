package bootstrap

import (
	"bytes"
	"context"
	"crypto/tls"
	"crypto/x509"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/url"
	"os"
	"path/filepath"
	"strings"

	"github.com/creto-systems/creto/internal/outproxy"
)

const serviceAccountDir = "/var/run/secrets/kubernetes.io/serviceaccount"

// maxResponse exceeds the JSON form of the largest Secret, which has 1 MiB of data.
const maxResponse = 4 << 20

var errNoSecret = errors.New("no such Secret")

// Kubernetes reads and deletes the Secrets of one namespace. Two requests do not justify linking
// client-go into the binary.
type Kubernetes struct {
	client  *http.Client
	secrets string // URL of the collection
	token   string
}

type secret struct {
	Metadata struct {
		UID     string `json:"uid"`
		Deleted string `json:"deletionTimestamp"`
	} `json:"metadata"`
	Data map[string][]byte `json:"data"`
}

// InCluster returns a client with the pod's service account and namespace.
func InCluster(getenv func(string) string) (*Kubernetes, error) {
	host, port := getenv("KUBERNETES_SERVICE_HOST"), getenv("KUBERNETES_SERVICE_PORT")
	if host == "" || port == "" {
		return nil, errors.New("not in a Kubernetes pod: KUBERNETES_SERVICE_HOST and KUBERNETES_SERVICE_PORT are not set")
	}
	files := make(map[string]string)
	for _, name := range []string{"token", "namespace", "ca.crt"} {
		text, err := os.ReadFile(filepath.Join(serviceAccountDir, name))
		if err != nil {
			return nil, fmt.Errorf("read the pod's service account: %w", err)
		}
		files[name] = strings.TrimSpace(string(text))
	}
	roots := x509.NewCertPool()
	if !roots.AppendCertsFromPEM([]byte(files["ca.crt"])) {
		return nil, fmt.Errorf("%s/ca.crt has no certificate", serviceAccountDir)
	}
	return &Kubernetes{
		client:  &http.Client{Transport: outproxy.New(&http.Transport{TLSClientConfig: &tls.Config{RootCAs: roots}})},
		secrets: "https://" + net.JoinHostPort(host, port) + "/api/v1/namespaces/" + url.PathEscape(files["namespace"]) + "/secrets/",
		token:   files["token"],
	}, nil
}

func (k *Kubernetes) get(ctx context.Context, name string) (*secret, error) {
	body, err := k.call(ctx, http.MethodGet, name, nil)
	if err != nil {
		return nil, err
	}
	s := new(secret)
	if err := json.Unmarshal(body, s); err != nil {
		return nil, fmt.Errorf("decode Secret %s: %w", name, err)
	}
	if s.Metadata.Deleted != "" { // only a finalizer keeps it
		return nil, errNoSecret
	}
	return s, nil
}

// delete deletes a Secret unless it has been replaced.
func (k *Kubernetes) delete(ctx context.Context, name, uid string) error {
	options, _ := json.Marshal(map[string]any{"preconditions": map[string]string{"uid": uid}}) // cannot fail
	_, err := k.call(ctx, http.MethodDelete, name, options)
	return err
}

func (k *Kubernetes) call(ctx context.Context, method, name string, body []byte) ([]byte, error) {
	req, err := http.NewRequestWithContext(ctx, method, k.secrets+url.PathEscape(name), bytes.NewReader(body))
	if err != nil {
		return nil, err
	}
	req.Header.Set("Authorization", "Bearer "+k.token)
	req.Header.Set("Content-Type", "application/json")
	resp, err := k.client.Do(req)
	if err != nil {
		return nil, fmt.Errorf("reach the Kubernetes API (a network policy must allow it): %w", err)
	}
	defer resp.Body.Close()
	text, err := io.ReadAll(io.LimitReader(resp.Body, maxResponse))
	if err != nil || resp.StatusCode/100 == 2 {
		return text, err
	}
	var status struct{ Reason, Message string }
	_ = json.Unmarshal(text, &status) // a proxy's error has neither field
	if status.Reason == "NotFound" || status.Reason == "Conflict" {
		return nil, errNoSecret
	}
	return nil, fmt.Errorf("%s Secret %s: %s: %s", strings.ToLower(method), name, resp.Status, status.Message)
}
