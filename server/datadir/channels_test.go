package datadir

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
)

func TestChannelProxySetting(t *testing.T) {
	for proxy, want := range map[string]string{
		"http://proxy.example.com:3128": "<nil>", "https://[2001:db8::1]/": "<nil>", "": "channels.proxy is not set",
		"proxy.example.com:3128": "must be an http", "socks5://proxy.example.com": "must be an http", "http://example.com/proxy.pac": "without a path",
		"http://user:hunter2@proxy.example.com": "move the user name and password",
	} {
		config := ChannelsConfig{Proxy: proxy, ProxyCredentialsFile: "proxy.secret"}
		if got := fmt.Sprint(errors.Join(config.check()...)); !strings.Contains(got, want) || strings.Contains(got, "hunter2") {
			t.Errorf("%q: got %s, want %s", proxy, got, want)
		}
	}
}

func TestReadProxyCredentials(t *testing.T) {
	path := filepath.Join(t.TempDir(), "proxy.secret")
	for text, want := range map[string]string{"user:a b:c\n": "user:a b:c", "\ufeffuser:p\r\n": "user:p", "password\n": "", "a:b\nc:d\n": "", "": ""} {
		if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
		if got, err := ReadProxyCredentials(path); got != want || (err == nil) != (want != "") {
			t.Errorf("%q: got %q, %v, want %q", text, got, err, want)
		}
	}
}
