package cmdenv

import (
	"context"
	"io"
	"net/http"
	"net/http/httptest"
	"net/url"
	"strings"
	"testing"
	"time"
)

func TestReadSourceDownloads(t *testing.T) {
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		switch r.URL.Path {
		case "/list":
			io.WriteString(w, "{}")
		case "/moved":
			http.Redirect(w, r, "/list", http.StatusFound)
		case "/loop":
			http.Redirect(w, r, "/loop", http.StatusFound)
		case "/ftp":
			http.Redirect(w, r, "ftp://"+r.Host+"/list", http.StatusFound)
		case "/page":
			io.WriteString(w, "\n<!DOCTYPE html>")
		case "/large":
			io.WriteString(w, strings.Repeat("1", 101))
		default:
			http.NotFound(w, r)
		}
	}))
	defer server.Close()
	env := new(Env)
	if text, err := ReadSource(t.Context(), env, server.URL+"/moved", 100); err != nil || string(text) != "{}" {
		t.Errorf("got %q, %v", text, err)
	}
	base := strings.Replace(server.URL, "//", "//user:secret@", 1)
	for path, want := range map[string]string{
		"/none": "/none: the server answered 404", "/loop": "more than 5 redirects", "/ftp": "must start with https://",
		"/page": "web page", "/large": "larger than 100 bytes",
	} {
		_, err := ReadSource(t.Context(), env, base+path+"?token=secret", 100)
		if err == nil || !strings.Contains(err.Error(), want) || strings.Contains(err.Error(), "secret") {
			t.Errorf("%s: got %v, want %q", path, err, want)
		}
	}
	expired, cancel := context.WithDeadline(t.Context(), time.Unix(0, 0))
	defer cancel()
	if _, err := ReadSource(expired, env, server.URL+"/list", 100); err == nil || !strings.Contains(err.Error(), "timed out") {
		t.Errorf("got %v, want a timeout", err)
	}
}

func TestPlainHTTPDownloadsOnlyFromLoopback(t *testing.T) {
	for host, want := range map[string]bool{"localhost:1": true, "[::1]:1": true, "prices.example": false, "localhost.example": false} {
		u := &url.URL{Scheme: "http", Host: host}
		if got := checkDownloadURL(u, nil) == nil; got != want {
			t.Errorf("%s: allowed is %t", u, got)
		}
		if checkDownloadURL(u, &url.URL{Scheme: "https"}) == nil {
			t.Errorf("%s: a redirect from https was allowed", u)
		}
	}
}
