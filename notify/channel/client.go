package channel

import (
	"context"
	"crypto/rand"
	"encoding/json"
	"errors"
	"fmt"
	"time"

	"google.golang.org/grpc"

	"github.com/creto-systems/creto/ledger/level"
	"github.com/creto-systems/creto/ledger/outbox"
	"github.com/creto-systems/creto/nhi"
	cretov1 "github.com/creto-systems/creto/proto/creto/v1"
	creto "github.com/creto-systems/creto/sdk/go"
)

// Submitter signs events as the tenant's authority or a tenant admin.
type Submitter interface {
	Do(ctx context.Context, kind string, body []byte, opts ...creto.EventOption) (*creto.Result, error)
}

// Info is a channel as the API shows it.
type Info struct {
	*cretov1.Channel
	// Settings is nil if the caller may not read them, or if they were erased.
	Settings *Settings
}

// List returns a tenant's channels by name, without secrets.
func List(ctx context.Context, conn grpc.ClientConnInterface, tenant nhi.ID) ([]Info, error) {
	resp, err := cretov1.NewChannelServiceClient(conn).ListChannels(ctx, &cretov1.ListChannelsRequest{Tenant: tenant[:]})
	if err != nil {
		return nil, err
	}
	channels := make([]Info, len(resp.GetChannels()))
	for i, c := range resp.GetChannels() {
		if channels[i].Channel = c; c.GetSettings() == "" {
			continue
		}
		if err := json.Unmarshal([]byte(c.GetSettings()), &channels[i].Settings); err != nil {
			return nil, fmt.Errorf("read the settings of channel %s: %w", c.GetName(), err)
		}
	}
	return channels, nil
}

// Prepare fills in the secret that an e-mail channel generates, and validates the channel.
func Prepare(name, channelType string, c *Config) error {
	if channelType == Email && c.Secrets.SigningSecret == "" {
		c.Secrets.SigningSecret = NewSecret()
	}
	return errors.Join(outbox.CheckName(name), c.Check(channelType))
}

// ActiveLevel returns the feature level for Set.
func ActiveLevel(ctx context.Context, conn grpc.ClientConnInterface, tenant nhi.ID) (uint32, error) {
	t, err := cretov1.NewIdentityServiceClient(conn).GetTenant(ctx, &cretov1.GetTenantRequest{Tenant: tenant[:]})
	return t.GetActiveLevel(), err
}

// Set adds or replaces a channel. It always needs the secrets: keeping the old ones would let whoever
// can change an address collect them there. active is the cluster's feature level.
func Set(ctx context.Context, signer Submitter, active uint32, name, channelType string, c Config) (*creto.Result, error) {
	if err := Prepare(name, channelType, &c); err != nil {
		return nil, err
	}
	data, err := json.Marshal(c)
	if err != nil {
		return nil, err
	}
	addendum := nhi.Addendum{Data: data}
	rand.Read(addendum.Salt[:]) // never fails
	body := &outbox.SetBody{Name: name, Type: channelType, Config: nhi.AddendumDigest(addendum)}
	if active >= level.Upstreams {
		body.Relay = c.Settings.SMTP
	}
	return submit(ctx, signer, body, creto.WithSaltedAddendum(addendum))
}

// Remove removes a channel.
func Remove(ctx context.Context, signer Submitter, name string) (*creto.Result, error) {
	return submit(ctx, signer, &outbox.RemoveBody{Name: name})
}

// TestError is the provider's reason for not delivering a test message.
type TestError struct{ Channel, Reason string }

func (e *TestError) Error() string { return "channel " + e.Channel + " failed: " + e.Reason }

// Test sends a test message and waits for the result. A failed delivery is a *TestError.
func Test(ctx context.Context, signer Submitter, conn grpc.ClientConnInterface, tenant nhi.ID, name string, to []nhi.ID) error {
	r, err := submit(ctx, signer, &outbox.TestBody{Name: name, To: to})
	if err != nil {
		return err
	}
	poll := time.NewTicker(100 * time.Millisecond)
	defer poll.Stop()
	for {
		c, err := Get(ctx, conn, tenant, name)
		switch {
		case err != nil:
			return fmt.Errorf("wait for the test of channel %s: %w", name, err)
		case c == nil:
			return &TestError{name, "it was removed during the test"}
		case c.GetTestIndex() < r.Index:
			<-poll.C
		case c.GetTestError() != "":
			return &TestError{name, c.GetTestError()}
		default:
			return nil
		}
	}
}

// Get returns a channel, or nil if it does not exist.
func Get(ctx context.Context, conn grpc.ClientConnInterface, tenant nhi.ID, name string) (*Info, error) {
	channels, err := List(ctx, conn, tenant)
	for i := range channels {
		if channels[i].GetName() == name {
			return &channels[i], nil
		}
	}
	return nil, err
}

func submit(ctx context.Context, signer Submitter, body outbox.Body, opts ...creto.EventOption) (*creto.Result, error) {
	raw, err := outbox.Encode(body)
	if err != nil {
		return nil, err
	}
	return signer.Do(ctx, body.Kind(), raw, opts...)
}

// CallbackPath returns the path on the api listener at which a channel receives decisions.
func CallbackPath(channelType string, tenant nhi.ID, name string) string {
	return "/hooks/" + channelType + "/" + tenant.String() + "/" + name
}
