package setup

import (
	"context"
	"crypto/hmac"
	"crypto/sha256"
	"fmt"
	"slices"
	"strings"

	"github.com/creto-systems/creto/internal/lib/textfile"
	"github.com/creto-systems/creto/internal/oversight/approvers"
	"github.com/creto-systems/creto/internal/oversight/channel"
	"github.com/creto-systems/creto/nhi"
)

// mailChannel names the channel of File.Mail.
const mailChannel = "mail"

// Mail is the SMTP server that sends alerts and approval requests.
type Mail struct {
	SMTP         string `yaml:"smtp"`
	From         string `yaml:"from"`
	Username     string `yaml:"username"`
	PasswordFile string `yaml:"password_file"`
}

// config reads the password, and returns the channel's valid configuration.
func (m *Mail) config() (channel.Config, error) {
	c := channel.Config{Settings: channel.Settings{SMTP: m.SMTP, From: m.From, Username: m.Username}}
	if m.PasswordFile != "" {
		text, err := textfile.Read(m.PasswordFile, 4096)
		if err != nil {
			return c, err
		}
		c.Secrets.Password = strings.TrimRight(string(text), "\r\n")
	}
	err := channel.Prepare(mailChannel, channel.Email, &c)
	return c, err
}

func (t *tenantRun) planMail(ctx context.Context) ([]*tenantItem, error) {
	channels, err := channel.List(ctx, t.conn, t.id)
	if err != nil {
		return nil, fmt.Errorf("list channels: %w", err)
	}
	item := &tenantItem{name: "mail channel", key: "mail", read: func(ctx context.Context) (string, error) {
		c, err := channel.Get(ctx, t.conn, t.id, mailChannel)
		if c == nil {
			return "", err
		}
		return fmt.Sprintf("version %d", c.GetIndex()), nil
	}}
	i := slices.IndexFunc(channels, func(c channel.Info) bool { return c.GetName() == mailChannel })
	last, known := t.state.Applied[item.name]
	if t.File.Mail == nil {
		if i >= 0 && last.File != "" {
			item.add(func(ctx context.Context) error {
				_, err := channel.Remove(ctx, t.authority, mailChannel)
				return err
			}, "remove the mail channel")
		} else if !slices.ContainsFunc(channels, func(c channel.Info) bool { return c.GetType() == channel.Email }) {
			t.printf("Nobody gets budget alerts or approval requests by e-mail. To send them, add `mail` to %s.", t.File.Path)
		}
		return []*tenantItem{item}, item.refresh(ctx)
	}
	config, err := t.File.Mail.config()
	if err != nil {
		return nil, t.File.ErrorAt("mail", "%v", err)
	}
	// The cluster never returns the password. The key keeps readers of the state file from guessing it.
	// Unchanged settings keep their digest from before a rotation.
	for n, key := range t.Recovery.keysOf(t.Recovery.Authority) {
		mac := hmac.New(sha256.New, key.Seed)
		fmt.Fprintf(mac, "creto/setup/mail/v1 %q", []string{config.Settings.SMTP, config.Settings.From, config.Settings.Username, config.Secrets.Password})
		if digest := fmt.Sprintf("%.8x", mac.Sum(nil)); n == 0 || digest == last.File {
			item.file = digest
		}
	}
	if i < 0 || channels[i].Settings == nil || !channels[i].Settings.Equal(config.Settings) || known && last.File != item.file || t.restored {
		item.add(func(ctx context.Context) error {
			_, err := channel.Set(ctx, t.authority, mailChannel, channel.Email, config)
			return err
		}, "send mail from %s through %s", config.Settings.From, config.Settings.SMTP)
	}
	return []*tenantItem{item}, item.refresh(ctx)
}

// reportAdminsWithoutMail names the admins whom setup invited and no mail can reach.
func (t *tenantRun) reportAdminsWithoutMail(ctx context.Context) error {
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
		if person.GetEmail() == "" {
			t.printf("%s gets no mail yet. Add an e-mail address on the console's People page.", name)
		}
	}
	return nil
}
