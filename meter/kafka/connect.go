package kafka

import (
	"cmp"
	"context"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"io"
	"net"
	"slices"
	"strconv"
	"strings"
	"sync/atomic"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
	"github.com/twmb/franz-go/pkg/sasl"
	"github.com/twmb/franz-go/pkg/sasl/oauth"
	"github.com/twmb/franz-go/pkg/sasl/plain"
	"github.com/twmb/franz-go/pkg/sasl/scram"

	"github.com/creto-systems/creto/internal/loopback"
	"github.com/creto-systems/creto/internal/pemfile"
	"github.com/creto-systems/creto/internal/redact"
)

// SASL mechanisms.
const (
	Plain       = "PLAIN"
	ScramSHA256 = "SCRAM-SHA-256"
	ScramSHA512 = "SCRAM-SHA-512"
	OAuthBearer = "OAUTHBEARER"
)

// NeedsTLS reports whether records would cross a network on their way to one of the brokers.
func NeedsTLS(brokers []string) bool {
	return slices.ContainsFunc(brokers, func(broker string) bool {
		host, _, err := net.SplitHostPort(broker)
		if err != nil { // the port is optional
			host = broker
		}
		return !loopback.IsHost(host)
	})
}

// dialLoopback connects without TLS. A broker on loopback can name any host as a partition's leader.
func dialLoopback(ctx context.Context, network, broker string) (net.Conn, error) {
	if err := checkLoopback(broker); err != nil {
		return nil, err
	}
	return (&net.Dialer{Timeout: pingTimeout}).DialContext(ctx, network, broker)
}

func checkLoopback(broker string) error {
	if NeedsTLS([]string{broker}) {
		return fmt.Errorf("broker %s is not on loopback, and would get the events unencrypted; pass --kafka-tls, or --kafka-tls=false to allow that", broker)
	}
	return nil
}

// checkAdvertised finds at the start the brokers that dialLoopback would refuse.
func (s *Sink) checkAdvertised(ctx context.Context) error {
	if s.config.usesTLS() || s.config.Plaintext {
		return nil
	}
	req := kmsg.NewPtrMetadataRequest()
	req.Topics = []kmsg.MetadataRequestTopic{} // nil means all
	resp, err := req.RequestWith(ctx, s.client.SeedBrokers()[0])
	if err != nil {
		return nil // another seed has answered the ping, and the dialer still checks each broker
	}
	for _, b := range resp.Brokers {
		if err := checkLoopback(net.JoinHostPort(b.Host, strconv.Itoa(int(b.Port)))); err != nil {
			return err
		}
	}
	return nil
}

func (c *Config) usesTLS() bool {
	return c.TLS || c.CAFile != "" || c.CertFile != "" || c.KeyFile != ""
}

// mechanism returns the name of the SASL mechanism, or "" for none.
func (c *Config) mechanism() string {
	if c.Mechanism == "" && c.User != "" {
		return ScramSHA512
	}
	return strings.ToUpper(c.Mechanism)
}

// security describes the connection's settings for error messages.
func (c *Config) security() string {
	transport := "no TLS"
	if c.CertFile != "" {
		transport = "TLS with a client certificate"
	} else if c.usesTLS() {
		transport = "TLS"
	}
	return transport + ", " + cmp.Or(c.mechanism(), "no SASL")
}

func (c *Config) securityOptions(secrets *credentials) ([]kgo.Opt, error) {
	var opts []kgo.Opt
	if c.usesTLS() {
		config, err := c.tlsConfig()
		if err != nil {
			return nil, err
		}
		opts = append(opts, kgo.DialTLSConfig(config))
	} else if !c.Plaintext {
		opts = append(opts, kgo.Dialer(dialLoopback))
	}
	if name := c.mechanism(); name != "" {
		m, err := c.sasl(secrets)
		if err != nil {
			return nil, err
		}
		if !c.usesTLS() && (name == Plain || name == OAuthBearer) {
			return nil, fmt.Errorf("kafka mechanism %s would send the credentials unencrypted; use TLS or %s", name, ScramSHA512)
		}
		opts = append(opts, kgo.SASL(m))
	}
	return opts, nil
}

func (c *Config) tlsConfig() (*tls.Config, error) {
	config := &tls.Config{MinVersion: tls.VersionTLS12}
	if c.CAFile != "" {
		pem, err := pemfile.Read(c.CAFile)
		if err != nil {
			return nil, fmt.Errorf("read kafka CA: %w", err)
		}
		if config.RootCAs = x509.NewCertPool(); !config.RootCAs.AppendCertsFromPEM(pem) {
			return nil, fmt.Errorf("read kafka CA: %s has no PEM certificate", c.CAFile)
		}
	}
	if (c.CertFile == "") != (c.KeyFile == "") {
		return nil, errors.New("a kafka client certificate needs both a certificate file and a key file")
	}
	if c.CertFile != "" {
		load := func(*tls.CertificateRequestInfo) (*tls.Certificate, error) {
			cert, err := pemfile.KeyPair(c.CertFile, c.KeyFile)
			if err != nil {
				return nil, fmt.Errorf("read kafka client certificate %s and key %s: %w", c.CertFile, c.KeyFile, err)
			}
			return &cert, nil
		}
		if _, err := load(nil); err != nil {
			return nil, err
		}
		config.GetClientCertificate = load // each connection picks up a renewed certificate
	}
	return config, nil
}

// credentials are what a broker can quote in an error.
type credentials struct {
	password string
	token    atomic.Pointer[string] // the last one that was sent
}

func (c *credentials) hide(err error) error {
	return redact.Secrets{c.password, *cmp.Or(c.token.Load(), new(""))}.Error(err)
}

func (c *Config) sasl(secrets *credentials) (sasl.Mechanism, error) {
	var m sasl.Mechanism
	switch c.mechanism() {
	case Plain:
		m = plain.Auth{User: c.User, Pass: c.Secret}.AsMechanism()
	case ScramSHA256:
		m = scram.Auth{User: c.User, Pass: c.Secret}.AsSha256Mechanism()
	case ScramSHA512:
		m = scram.Auth{User: c.User, Pass: c.Secret}.AsSha512Mechanism()
	case OAuthBearer:
		if c.Token == nil {
			return nil, errors.New("kafka mechanism OAUTHBEARER needs a token")
		}
		return oauth.Oauth(func(context.Context) (oauth.Auth, error) {
			token, err := c.Token()
			secrets.token.Store(&token)
			return oauth.Auth{Token: token}, err
		}), nil
	default:
		return nil, fmt.Errorf("unknown kafka mechanism %q; use %s, %s, %s or %s", c.Mechanism, Plain, ScramSHA256, ScramSHA512, OAuthBearer)
	}
	if c.User == "" || c.Secret == "" {
		return nil, fmt.Errorf("kafka mechanism %s needs a user name and a password", c.mechanism())
	}
	return m, nil
}

// Ping checks that a broker accepts the connection and the credentials. Without it, a wrong
// setting looks like an outage, which the sink waits out.
func (s *Sink) Ping(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, s.pingTimeout)
	defer cancel()
	err := s.secrets.hide(s.client.Ping(ctx))
	if err == nil {
		err = s.checkAdvertised(ctx)
	}
	if err == nil {
		return nil
	}
	if errors.Is(err, context.DeadlineExceeded) {
		err = fmt.Errorf("no response in time: %w", err)
	} else if errors.Is(err, io.EOF) && s.config.mechanism() != "" {
		err = fmt.Errorf("the broker closed the connection, as some do for a wrong mechanism, user or password: %w", err)
	}
	return fmt.Errorf("connect to kafka at %s (%s): %w", strings.Join(s.config.Brokers, ","), s.config.security(), err)
}
