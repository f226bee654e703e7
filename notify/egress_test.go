package notify

import (
	"context"
	"errors"
	"net"
	"net/http"
	"net/http/httptest"
	"net/netip"
	"net/textproto"
	"slices"
	"strings"
	"testing"

	"github.com/creto-systems/creto/notify/channel"
)

var errNoSocket = errors.New("this dialer opens no socket")

// fakeDialer resolves every name to answers, and records addresses instead of connecting.
func fakeDialer(dialed *[]string, answers ...string) *Dialer {
	return &Dialer{
		Resolve: func(context.Context, string, string) (ips []netip.Addr, _ error) {
			for _, text := range answers {
				ips = append(ips, netip.MustParseAddr(text))
			}
			return ips, nil
		},
		Dial: func(_ context.Context, _, address string) (net.Conn, error) {
			*dialed = append(*dialed, address)
			return nil, errNoSocket
		},
	}
}

func TestDialerRefusesInternalAddresses(t *testing.T) {
	for _, ip := range []string{
		"127.0.0.1", "::1", "0.0.0.0", "::", "10.1.2.3", "172.16.0.1", "192.168.1.1", "169.254.169.254", "100.100.100.200", "168.63.129.16",
		"fd00:ec2::254", "fe80::1%eth0", "::ffff:10.0.0.1", "64:ff9b::a00:1", "2002:a00:1::", "224.0.0.1", "255.255.255.255",
	} {
		for _, host := range []string{ip, "hook.example", "localhost"} {
			var dialed []string
			_, err := fakeDialer(&dialed, ip).DialContext(t.Context(), "tcp", net.JoinHostPort(host, "443"))
			if !errors.Is(err, errForbiddenAddress) || len(dialed) != 0 {
				t.Errorf("%s (%s): got %v and dialed %v, want a refusal", host, ip, err, dialed)
			}
		}
	}
}

func TestDialerPinsAllowedAddresses(t *testing.T) {
	var dialed []string
	d := fakeDialer(&dialed, "10.0.0.1", "10.0.8.25", "203.0.113.7")
	d.Allow = prefixes("10.0.8.0/24")
	_, err := d.httpClient().Get("https://hook.example/path?token=secret")
	if want := []string{"10.0.8.25:443", "203.0.113.7:443"}; withoutURL(err) != errNoSocket || !slices.Equal(dialed, want) {
		t.Errorf("got %v and dialed %v, want %v", err, dialed, want)
	}
}

func TestSMTPRequiresTLS(t *testing.T) {
	client, server := net.Pipe()
	commands := make(chan string, 16)
	go func() {
		defer close(commands)
		c := textproto.NewConn(server)
		for answer := "220 ready"; c.PrintfLine("%s", answer) == nil; answer = "250-mail.example\r\n250 AUTH PLAIN" {
			line, _ := c.ReadLine()
			commands <- line
		}
	}()
	d := fakeDialer(nil, "203.0.113.7")
	d.Dial = func(context.Context, string, string) (net.Conn, error) { return client, nil }
	e := &endpoint{Config: channel.Config{Settings: channel.Settings{SMTP: "mail.example:587", Username: "u"}, Secrets: channel.Secrets{Password: "p"}}}
	if _, err := New(Config{Dialer: d}).dialSMTP(t.Context(), e); err == nil || !strings.Contains(err.Error(), "STARTTLS") {
		t.Errorf("got %v, want an error about STARTTLS", err)
	}
	client.Close()
	for line := range commands {
		if strings.HasPrefix(line, "AUTH") {
			t.Errorf("got %q without TLS", line)
		}
	}
}

func TestUntrustedCertificateNamesTheFix(t *testing.T) {
	server := httptest.NewTLSServer(http.NotFoundHandler())
	defer server.Close()
	_, err := NewDialer(Loopback()).httpClient().Get(server.URL + "?sig=secret")
	if err = withoutURL(err); !errors.Is(err, errUnknownAuthority) || strings.Contains(err.Error(), "secret") {
		t.Errorf("got %v, want advice to trust the CA, without the URL", err)
	}
}

func TestOnlyMailReachesTheRelay(t *testing.T) {
	const relay = "relay.example.com:25"
	var dialed []string
	d := fakeDialer(&dialed, "10.0.8.25")
	d.Relay = relay
	if _, err := d.dialMail(t.Context(), relay, 1); !errors.Is(err, errNoSocket) {
		t.Errorf("got %v, want an attempt to connect", err)
	}
	_, otherPort := d.dialMail(t.Context(), "relay.example.com:80", 1)
	_, notMail := d.DialContext(t.Context(), "tcp", relay)
	if !errors.Is(otherPort, errForbiddenAddress) || !errors.Is(notMail, errForbiddenAddress) || !slices.Equal(dialed, []string{"10.0.8.25:25"}) {
		t.Errorf("got %v, %v and the connections %v, want two refusals and one connection", otherPort, notMail, dialed)
	}
}

func TestOnlyEarlierChannelsReachAFormerRelay(t *testing.T) {
	const relay = "old.example.com:25"
	d := fakeDialer(new([]string), "10.0.8.25")
	d.FormerRelays = map[string]int64{relay: 100}
	for setAt, want := range map[int64]error{99: errNoSocket, 100: errForbiddenAddress, 0: errForbiddenAddress} {
		if _, err := d.dialMail(t.Context(), relay, setAt); !errors.Is(err, want) {
			t.Errorf("a channel from time %d: got %v, want %v", setAt, err, want)
		}
	}
}
