// Package channel defines the configuration of notification channels, and manages them through the API.
package channel

import (
	"cmp"
	"crypto/ed25519"
	"crypto/hmac"
	"crypto/rand"
	"crypto/sha256"
	"encoding/base64"
	"errors"
	"fmt"
	"net"
	"net/mail"
	"net/url"
	"reflect"
	"strconv"
	"strings"

	"github.com/creto-systems/creto/internal/fips"
	"github.com/creto-systems/creto/internal/lazy/regexp"
	"github.com/creto-systems/creto/internal/loopback"
	"github.com/creto-systems/creto/nhi"
)

// The channel types.
const (
	Email   = "email"
	Slack   = "slack"
	Teams   = "teams"
	Webhook = "webhook"
)

// MicrosoftSMTPScope is the default OAuth scope of an e-mail channel.
const MicrosoftSMTPScope = "https://outlook.office365.com/.default"

// SlackAPI is the default base URL of Slack's Web API.
const SlackAPI = "https://slack.com/api/"

// maxListed bounds a channel's fixed recipients and approvers.
const maxListed = 64

// Settings are the part of a configuration that can be listed and exported.
type Settings struct {
	// Email.
	SMTP     string   `json:"smtp,omitempty" yaml:"smtp,omitempty"` // host:port
	From     string   `json:"from,omitempty" yaml:"from,omitempty"`
	Username string   `json:"username,omitempty" yaml:"username,omitempty"`
	To       []string `json:"to,omitempty" yaml:"to,omitempty"` // receive thresholds, expiry warnings and tests

	// Email with XOAUTH2. The token comes from the client credentials grant.
	OAuthTokenURL string `json:"oauth_token_url,omitempty" yaml:"oauth_token_url,omitempty"`
	OAuthClientID string `json:"oauth_client_id,omitempty" yaml:"oauth_client_id,omitempty"`
	OAuthScope    string `json:"oauth_scope,omitempty" yaml:"oauth_scope,omitempty"`

	// Slack.
	Conversation string `json:"conversation,omitempty" yaml:"conversation,omitempty"`
	Team         string `json:"team,omitempty" yaml:"team,omitempty"`
	App          string `json:"app,omitempty" yaml:"app,omitempty"`
	APIURL       string `json:"api_url,omitempty" yaml:"api_url,omitempty"`
	Organization string `json:"organization,omitempty" yaml:"organization,omitempty"` // Enterprise Grid
	SocketMode   bool   `json:"socket_mode,omitempty" yaml:"socket_mode,omitempty"`

	// Webhook.
	URL       string   `json:"url,omitempty" yaml:"url,omitempty"`
	Approvers []nhi.ID `json:"approvers,omitempty" yaml:"approvers,omitempty"` // for whom the receiver may decide
}

// Secrets are the part of a configuration that the API never returns.
type Secrets struct {
	Password string `json:"password,omitempty"`  // e-mail, with Settings.Username
	BotToken string `json:"bot_token,omitempty"` // Slack
	// SigningSecret is Slack's signing secret or a webhook's whsec_ secret. For e-mail it is the key
	// of decision codes, which Set generates.
	SigningSecret string `json:"signing_secret,omitempty"`
	ClientSecret  string `json:"client_secret,omitempty"` // e-mail, with Settings.OAuthClientID
	AppToken      string `json:"app_token,omitempty"`     // Slack, with Settings.SocketMode
	WebhookURL    string `json:"webhook_url,omitempty"`   // Teams; its query authorizes the post
}

// Config is the JSON addendum of a channel.set event.
type Config struct {
	Settings Settings `json:"settings"`
	Secrets  Secrets  `json:"secrets"`
}

// Equal reports whether two settings are the same. Empty and absent lists are equal.
func (s Settings) Equal(other Settings) bool {
	for _, p := range []*Settings{&s, &other} {
		p.To, p.Approvers = append([]string(nil), p.To...), append([]nhi.ID(nil), p.Approvers...)
	}
	return reflect.DeepEqual(s, other)
}

// Check validates the settings of a channel of the given type.
func (s Settings) Check(channelType string) error {
	var own Settings
	var err error
	switch channelType {
	case Email:
		own = Settings{
			SMTP: s.SMTP, From: s.From, Username: s.Username, To: s.To,
			OAuthTokenURL: s.OAuthTokenURL, OAuthClientID: s.OAuthClientID, OAuthScope: s.OAuthScope,
		}
		err = cmp.Or(s.checkEmail(), s.checkOAuth())
	case Slack:
		own = Settings{
			Conversation: s.Conversation, Team: s.Team, App: s.App, APIURL: s.APIURL,
			Organization: s.Organization, SocketMode: s.SocketMode,
		}
		err = s.checkSlack()
	case Teams:
	case Webhook:
		own, err = Settings{URL: s.URL, Approvers: s.Approvers}, checkURL("url", s.URL)
	default:
		return fmt.Errorf("channel type %q is not email, slack, teams or webhook", channelType)
	}
	switch {
	case err != nil:
		return err
	case !s.Equal(own):
		return fmt.Errorf("a channel of type %s has settings of another type", channelType)
	case len(s.To) > maxListed || len(s.Approvers) > maxListed:
		return fmt.Errorf("a channel can list at most %d recipients or approvers", maxListed)
	}
	return nil
}

func (s Settings) checkEmail() error {
	host, port, err := net.SplitHostPort(s.SMTP)
	if n, portErr := strconv.ParseUint(port, 10, 16); err != nil || portErr != nil || host == "" || n == 0 {
		return fmt.Errorf("smtp %q must be HOST:PORT, such as smtp.example.com:587", s.SMTP)
	}
	if _, err := mail.ParseAddress(s.From); err != nil {
		return fmt.Errorf("from %q is not an e-mail address", s.From)
	}
	for _, to := range s.To {
		if _, err := mail.ParseAddress(to); err != nil {
			return fmt.Errorf("to %q is not an e-mail address", to)
		}
	}
	return nil
}

func (s Settings) checkOAuth() error {
	switch {
	case s.OAuthTokenURL == "" && s.OAuthClientID == "" && s.OAuthScope == "":
		return nil
	case s.OAuthTokenURL == "" || s.OAuthClientID == "" || s.Username == "":
		return errors.New("OAuth needs oauth_token_url, oauth_client_id, and the mailbox as username")
	}
	return checkURL("oauth_token_url", s.OAuthTokenURL)
}

func (s Settings) checkSlack() error {
	var team, organization error
	if s.Organization != "" {
		organization = checkSlackID("organization", s.Organization, "E")
	}
	if IsSlackID(s.Team, "E") {
		team = fmt.Errorf("team %q is an Enterprise Grid organization; set it as organization", s.Team)
	} else if s.Team != "" || s.Organization == "" {
		team = checkSlackID("team", s.Team, "T")
	}
	return cmp.Or(checkSlackID("conversation", s.Conversation, "CG"), team, organization,
		checkSlackID("app", s.App, "A"), checkURL("api_url", cmp.Or(s.APIURL, SlackAPI)))
}

var slackID = regexp.MustCompile(`^[A-Z][A-Z0-9]{1,31}$`)

// IsSlackID reports whether text is a Slack ID that starts with one of the prefix letters.
func IsSlackID(text, prefixes string) bool {
	return slackID.MatchString(text) && strings.Contains(prefixes, text[:1])
}

func checkSlackID(setting, value, prefixes string) error {
	if !IsSlackID(value, prefixes) {
		return fmt.Errorf("%s %q must be a Slack ID, such as %c012AB3CD", setting, value, prefixes[0])
	}
	return nil
}

func checkURL(setting, text string) error {
	u, err := url.Parse(text)
	switch {
	case err != nil || u.Hostname() == "" || len(text) > 2048:
		return fmt.Errorf("%s must be an absolute URL of at most 2048 bytes", setting)
	case u.User != nil:
		return fmt.Errorf("%s must not contain a user name or password", setting)
	case u.Scheme != "https" && (u.Scheme != "http" || !loopback.IsHost(u.Hostname())):
		return fmt.Errorf("%s must use https://; http:// is allowed only on loopback", setting)
	}
	return nil
}

// Check validates the configuration of a channel of the given type. Errors never quote a secret.
func (c *Config) Check(channelType string) error {
	if err := c.Settings.Check(channelType); err != nil {
		return err
	}
	switch s := c.Secrets; channelType {
	case Email:
		switch oauth := c.Settings.OAuthTokenURL != ""; {
		case oauth != (s.ClientSecret != ""):
			return errors.New("an OAuth token URL and client secret must be given together")
		case oauth && s.Password != "":
			return errors.New("an e-mail channel uses either a password or OAuth, not both")
		case !oauth && (c.Settings.Username == "") != (s.Password == ""):
			return errors.New("an SMTP user name and password must be given together")
		case len(s.SigningSecret) < 24:
			return errors.New("the key of e-mail codes must have at least 24 bytes")
		}
	case Slack:
		switch socket := c.Settings.SocketMode; {
		case socket && (s.BotToken == "" || !strings.HasPrefix(s.AppToken, "xapp-")):
			return errors.New("a Slack channel in Socket Mode needs the app's bot token and an app-level token, which starts with xapp-")
		case !socket && s.AppToken != "":
			return errors.New("an app-level token is used only in Socket Mode")
		case !socket && (s.BotToken == "" || s.SigningSecret == ""):
			return errors.New("a Slack channel needs the app's bot token and signing secret")
		case !socket:
			return fips.CheckHMACKey("a Slack signing secret", s.SigningSecret)
		}
	case Teams:
		return checkURL("the Teams workflow's webhook URL", s.WebhookURL)
	case Webhook:
		if c.WebhookKey() == nil {
			return errors.New("a webhook secret must be whsec_ followed by 24 to 64 bytes in base64")
		}
	}
	return nil
}

// NewSecret returns a random secret in the Standard Webhooks format.
func NewSecret() string {
	var key [32]byte
	rand.Read(key[:]) // never fails
	return "whsec_" + base64.StdEncoding.EncodeToString(key[:])
}

// WebhookKey returns the HMAC key of v1 signatures, or nil if the secret is malformed.
func (c *Config) WebhookKey() []byte {
	text, ok := strings.CutPrefix(c.Secrets.SigningSecret, "whsec_")
	key, err := base64.StdEncoding.DecodeString(text)
	if !ok || err != nil || len(key) < 24 || len(key) > 64 {
		return nil
	}
	return key
}

// WebhookPrivateKey returns the key of v1a signatures, which is derived from the secret.
func (c *Config) WebhookPrivateKey() ed25519.PrivateKey {
	mac := hmac.New(sha256.New, c.WebhookKey())
	mac.Write([]byte("creto/webhook/v1a"))
	return ed25519.NewKeyFromSeed(mac.Sum(nil))
}

// WebhookPublicKey returns the key that verifies v1a signatures, in the whpk_ format.
func (c *Config) WebhookPublicKey() string {
	return "whpk_" + base64.StdEncoding.EncodeToString(c.WebhookPrivateKey()[ed25519.SeedSize:])
}
