package spec

import (
	"strings"

	"github.com/creto-systems/creto/internal/lib/textfile"
	"github.com/creto-systems/creto/internal/oversight/channel"
)

// MailChannel names the channel of File.Mail.
const MailChannel = "mail"

// Mail is the SMTP server that sends alerts and approval requests.
type Mail struct {
	SMTP         string `yaml:"smtp"`
	From         string `yaml:"from"`
	Username     string `yaml:"username"`
	PasswordFile string `yaml:"password_file"`
}

// Config reads the password, and returns the channel's valid configuration.
func (m *Mail) Config() (channel.Config, error) {
	c := channel.Config{Settings: channel.Settings{SMTP: m.SMTP, From: m.From, Username: m.Username}}
	if m.PasswordFile != "" {
		text, err := textfile.Read(m.PasswordFile, 4096)
		if err != nil {
			return c, err
		}
		c.Secrets.Password = strings.TrimRight(string(text), "\r\n")
	}
	err := channel.Prepare(MailChannel, channel.Email, &c)
	return c, err
}
