package tenant

import (
	"context"
	"crypto/hmac"
	"crypto/sha256"
	"fmt"
	"slices"
	"strings"

	"github.com/creto-systems/creto/nhi"
	"github.com/creto-systems/creto/nhi/keyfile"
	"github.com/creto-systems/creto/notify/channel"
	"github.com/creto-systems/creto/oversight/approvers"
	"github.com/creto-systems/creto/setup/spec"
)

// mailPlanner plans the mail channel.
type mailPlanner struct {
	*session
	*merger
}

func (t *mailPlanner) planMail(ctx context.Context) ([]*planItem, error) {
	channels, err := channel.List(ctx, t.conn, t.id)
	if err != nil {
		return nil, fmt.Errorf("list channels: %w", err)
	}
	item := &planItem{name: "mail channel", key: "mail", read: func(ctx context.Context) (string, error) {
		c, err := channel.Get(ctx, t.conn, t.id, spec.MailChannel)
		if c == nil {
			return "", err
		}
		return fmt.Sprintf("version %d", c.GetIndex()), nil
	}}
	i := slices.IndexFunc(channels, func(c channel.Info) bool { return c.GetName() == spec.MailChannel })
	last, known := t.state.Applied[item.name]
	if i >= 0 && last.File != "" && last.Cluster == last.File { // a change request made it, so no run has seen its version
		last.Cluster = fmt.Sprintf("version %d", channels[i].GetIndex())
		t.state.Applied[item.name] = last
		t.unsaved = true
	}
	if t.File.Mail == nil {
		if i >= 0 && last.File != "" {
			item.add(func(ctx context.Context) error {
				_, err := channel.Remove(ctx, t.authority, spec.MailChannel)
				return err
			}, "remove the mail channel")
		} else if !slices.ContainsFunc(channels, func(c channel.Info) bool { return c.GetType() == channel.Email }) {
			t.printf("Nobody gets budget alerts or approval requests by e-mail. To send them, add `mail` to %s.", t.File.Path)
		}
		return []*planItem{item}, item.refresh(ctx)
	}
	config, err := t.File.Mail.Config()
	if err != nil {
		return nil, t.File.ErrorAt("mail", "%v", err)
	}
	// The cluster never returns the password. The key keeps readers of the state file from guessing it.
	text := fmt.Sprintf("creto/setup/mail/v1 %q", []string{config.Settings.SMTP, config.Settings.From, config.Settings.Username, config.Secrets.Password + config.Secrets.ClientSecret})
	item.file = t.Recovery.Digest(text)
	if t.isDigestOfAuthority(last.File, text) {
		last.File = item.file
		t.state.Applied[item.name] = last
		t.unsaved = true
	}
	if i < 0 || channels[i].Settings == nil || !channels[i].Settings.Equal(config.Settings) || known && last.File != item.file || t.restored {
		item.add(func(ctx context.Context) error {
			_, err := channel.Set(ctx, t.authority, t.info.GetActiveLevel(), spec.MailChannel, channel.Email, config)
			return err
		}, "send mail from %s through %s", config.Settings.From, config.Settings.SMTP)
	}
	return []*planItem{item}, item.refresh(ctx)
}

// isDigestOfAuthority reports whether a digest is the one that release 0.8 or earlier stored for a text.
func (t *mailPlanner) isDigestOfAuthority(digest, text string) bool {
	return t.Recovery.HasKeys() && slices.ContainsFunc(t.Recovery.KeysOf(t.Recovery.Authority), func(key keyfile.Key) bool {
		mac := hmac.New(sha256.New, key.Seed)
		mac.Write([]byte(text))
		return digest == fmt.Sprintf("%.8x", mac.Sum(nil))
	})
}

// reportAdminsWithoutMail names the admins whom setup invited and no mail can reach.
func (t *mailPlanner) reportAdminsWithoutMail(ctx context.Context) error {
	for _, name := range t.File.Admins {
		id := t.state.Applied[adminItem+name].File
		human, err := nhi.ParseID(id)
		if t.File.Mail == nil || err != nil || name == id || strings.Contains(name, "@") {
			continue
		}
		person, err := approvers.Get(ctx, t.conn, t.id, human)
		if err != nil {
			return err
		}
		if person.GetEmail() == "" && !person.GetSso() { // single sign-on supplies an address
			t.printf("%s gets no mail yet. Add an e-mail address on the console's People page.", name)
		}
	}
	return nil
}
