package manifest

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"path/filepath"
	"slices"
	"strings"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/creto-systems/creto/access/setuprun"
	"github.com/creto-systems/creto/internal/textfile"
	"github.com/creto-systems/creto/ledger/outbox"
	"github.com/creto-systems/creto/nhi"
	"github.com/creto-systems/creto/notify/channel"
	cretov1 "github.com/creto-systems/creto/proto/creto/v1"
)

const maxSecretSize = 4096

// Channel is the desired state of a notification channel.
type Channel struct {
	Type     string           `json:"type"`
	Settings channel.Settings `json:"settings"`
	Secrets  SecretRefs       `json:"secrets,omitzero"`

	dir string // of the manifest
}

// SecretRefs says where a channel's secrets are. They are read only when the channel changes.
type SecretRefs struct {
	Password      SecretRef `json:"password,omitzero"`
	BotToken      SecretRef `json:"bot_token,omitzero"`
	SigningSecret SecretRef `json:"signing_secret,omitzero"`
	ClientSecret  SecretRef `json:"client_secret,omitzero"`
	AppToken      SecretRef `json:"app_token,omitzero"`
	WebhookURL    SecretRef `json:"webhook_url,omitzero"`
}

// SecretRef names an environment variable, or a file relative to the manifest's directory.
type SecretRef struct {
	Env  string `json:"env,omitempty"`
	File string `json:"file,omitempty"`
}

func (r SecretRef) String() string {
	if r.Env != "" {
		return "$" + r.Env
	}
	return r.File
}

func (s SecretRefs) all() []SecretRef {
	return []SecretRef{s.Password, s.BotToken, s.SigningSecret, s.ClientSecret, s.AppToken, s.WebhookURL}
}

func (spec *Manifest) checkChannels(dir string) error {
	for _, name := range slices.Sorted(maps.Keys(spec.Channels)) {
		c := spec.Channels[name]
		if c == nil {
			return fmt.Errorf("channel %s: the definition is empty", name)
		}
		c.dir = dir
		err := cmp.Or(outbox.CheckName(name), c.Settings.Check(c.Type))
		if slices.ContainsFunc(c.Secrets.all(), func(r SecretRef) bool { return r.Env != "" && r.File != "" }) {
			err = errors.New("a secret has either env or file, not both")
		}
		if err != nil {
			return fmt.Errorf("channel %s: %w", name, err)
		}
	}
	return nil
}

// config reads the secrets and returns the complete, valid configuration.
func (c *Channel) config(name string, getenv func(string) string) (channel.Config, error) {
	var errs []error
	read := func(r SecretRef) (value string) {
		if r.Env != "" && getenv != nil {
			value = getenv(r.Env)
		} else if path := r.File; path != "" {
			if !filepath.IsAbs(path) {
				path = filepath.Join(c.dir, path)
			}
			text, err := textfile.Read(path, maxSecretSize)
			value, errs = string(text), append(errs, err)
		}
		if value = strings.TrimRight(value, "\r\n"); value == "" && r != (SecretRef{}) {
			errs = append(errs, fmt.Errorf("the secret in %s is missing or empty", r))
		}
		return value
	}
	config := channel.Config{Settings: c.Settings, Secrets: channel.Secrets{
		Password: read(c.Secrets.Password), BotToken: read(c.Secrets.BotToken), SigningSecret: read(c.Secrets.SigningSecret),
		ClientSecret: read(c.Secrets.ClientSecret), AppToken: read(c.Secrets.AppToken), WebhookURL: read(c.Secrets.WebhookURL),
	}}
	errs = append(errs, channel.Prepare(name, c.Type, &config))
	if err := cmp.Or(errs...); err != nil {
		return config, fmt.Errorf("channel %s: %w", name, err)
	}
	return config, nil
}

func channelText(channelType string, s *channel.Settings) string {
	if s == nil || s.Equal(channel.Settings{}) {
		return channelType
	}
	text, _ := json.Marshal(s) // strings and IDs always encode
	return channelType + " " + string(text)
}

func (p *Plan) planChannels(ctx context.Context, cfg Config, spec *Manifest) ([]Change, error) {
	if len(spec.Channels) == 0 {
		return nil, nil
	}
	current, err := channel.List(ctx, cfg.Conn, cfg.Tenant)
	if err != nil {
		return nil, fmt.Errorf("list channels: %w", err)
	}
	var plan []Change
	for _, name := range slices.Sorted(maps.Keys(spec.Channels)) {
		want := spec.Channels[name]
		diff := Diff{Action: Create, Resource: "channel", Name: name, To: channelText(want.Type, &want.Settings)}
		if i := slices.IndexFunc(current, func(c channel.Info) bool { return c.GetName() == name }); i >= 0 {
			have := current[i]
			if have.Settings == nil {
				p.Unread = append(p.Unread, "the settings of channel "+name+" were not compared: they were erased, or your role cannot read them")
			}
			if have.GetType() == want.Type && (have.Settings == nil || have.Settings.Equal(want.Settings)) {
				continue
			}
			diff.Action, diff.From = Update, channelText(have.GetType(), have.Settings)
		}
		// The plan shows which secrets would be sent to the channel's address.
		for _, r := range want.Secrets.all() {
			if r != (SecretRef{}) {
				diff.To += ", secret " + r.String()
			}
		}
		config, refusal := want.config(name, cfg.Getenv)
		plan = append(plan, Change{Diff: diff, refusal: refusal, send: func(ctx context.Context, s Submitter) error {
			active, err := channel.ActiveLevel(ctx, cfg.Conn, cfg.Tenant)
			if err != nil {
				return err
			}
			_, err = channel.Set(ctx, s, active, name, want.Type, config)
			return err
		}})
	}
	for _, c := range current {
		if spec.Channels[c.GetName()] == nil && !keptBySetup(ctx, cfg, c) {
			plan = append(plan, Change{Diff: Diff{Extra, "channel", c.GetName(), channelText(c.GetType(), c.Settings), ""}})
		}
	}
	return plan, nil
}

// keptBySetup reports whether a channel is the one that `creto setup` keeps for its mail. If it cannot
// tell, the channel is listed as extra.
func keptBySetup(ctx context.Context, cfg Config, c channel.Info) bool {
	if c.GetName() != "mail" || c.GetType() != channel.Email {
		return false
	}
	req := &cretov1.ListEventsRequest{Tenant: cfg.Tenant[:], Filter: &cretov1.EventFilter{Kind: setuprun.Kind}, PageSize: 1}
	r, _ := cretov1.NewEventServiceClient(cfg.Conn).ListEvents(ctx, req)
	return len(r.GetEvents()) > 0
}

// exportChannels adds the channels that the caller may read, without secrets.
func (spec *Manifest) exportChannels(ctx context.Context, conn grpc.ClientConnInterface, tenant nhi.ID) error {
	channels, err := channel.List(ctx, conn, tenant)
	if status.Code(err) == codes.PermissionDenied {
		spec.Unread = append(spec.Unread, "channels are omitted, because your role cannot read them")
		return nil
	}
	spec.Channels = make(map[string]*Channel)
	for _, c := range channels {
		if c.Settings == nil {
			spec.Unread = append(spec.Unread, "channel "+c.GetName()+" is omitted: its settings were erased, or your role cannot read them")
			continue
		}
		spec.Channels[c.GetName()] = &Channel{Type: c.GetType(), Settings: *c.Settings}
	}
	return err
}
