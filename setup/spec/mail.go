package spec

import (
	"strings"

	"github.com/creto-systems/creto/internal/textfile"
	"github.com/creto-systems/creto/notify/channel"
)

// MailChannel names the channel of File.Mail.
const MailChannel = "mail"

// Mail is the SMTP server that sends alerts and approval requests.
type Mail struct {
	SMTP         string `yaml:"smtp"`
	From         string `yaml:"from"`
	Username     string `yaml:"username"`
	PasswordFile string `yaml:"password_file"`

	// These replace the password, as Microsoft 365 requires.
	OAuthTokenURL    string `yaml:"oauth_token_url"`
	OAuthClientID    string `yaml:"oauth_client_id"`
	ClientSecretFile string `yaml:"client_secret_file"`
}

// Config reads the secrets, and returns the channel's valid configuration.
func (m *Mail) Config() (c channel.Config, err error) {
	c.Settings = channel.Settings{SMTP: m.SMTP, From: m.From, Username: m.Username, OAuthTokenURL: m.OAuthTokenURL, OAuthClientID: m.OAuthClientID}
	if c.Secrets.Password, err = readSecret(m.PasswordFile); err != nil {
		return c, err
	}
	if c.Secrets.ClientSecret, err = readSecret(m.ClientSecretFile); err != nil {
		return c, err
	}
	err = channel.Prepare(MailChannel, channel.Email, &c)
	return c, err
}

// readSecret returns "" without a path.
func readSecret(path string) (string, error) {
	if path == "" {
		return "", nil
	}
	text, err := textfile.Read(path, 4096)
	return strings.TrimRight(string(text), "\r\n"), err
}
