package cloudcreds

import (
	"net/http"
	"net/url"
	"testing"
)

// The function under test only chooses a route; nothing is sent.
func TestClearTextOnlyToThisMachine(t *testing.T) {
	for host, want := range map[string]error{"127.0.0.1:80": nil, "[::1]": nil, "localhost": nil, "sts.invalid": ErrClearText, "localhost.invalid": ErrClearText} {
		if _, got := Route(&http.Request{URL: &url.URL{Scheme: "http", Host: host}}); got != want {
			t.Errorf("%s: got %v, want %v", host, got, want)
		}
	}
}
