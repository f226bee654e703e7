package spec

import "testing"

func TestMailWithOAuth(t *testing.T) {
	m := &Mail{
		SMTP: "smtp.office365.com:587", From: "creto@example.org", Username: "creto@example.org",
		OAuthTokenURL: "https://login.example.org/token", OAuthClientID: "creto",
	}
	if _, err := m.Config(); err == nil {
		t.Error("got no error without the client secret")
	}
	m.ClientSecretFile = writeTestFile(t.TempDir(), "secret", "s3cret\r\n")
	if c, err := m.Config(); err != nil || c.Secrets.ClientSecret != "s3cret" || c.Settings.OAuthClientID != "creto" {
		t.Errorf("got %+v, %v", c.Settings, err)
	}
}
