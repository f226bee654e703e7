package datadir

import (
	"strings"
	"testing"
	"time"
)

func TestArchiveConfig(t *testing.T) {
	load := func(text string) (*Config, error) {
		c, err := ParseConfig([]byte("data_dir: .\nlisten: {peer: 127.0.0.1:1, grpc: 127.0.0.1:2}\n" + text))
		if err != nil {
			return nil, err
		}
		c.EnsureDefaults()
		return c, c.Validate()
	}
	const url = "s3://history/creto?endpoint=http://127.0.0.1:1&region=eu-west-1"
	if c, err := load("archive: " + url + "\nkeep_local: 30d"); err != nil || c.Archive != url || c.KeepLocal != 30*24*time.Hour {
		t.Errorf("got %+v, %v, want the URL and 30 days", c, err)
	}
	for text, want := range map[string]string{
		"archive: /srv/archive":             "archive: expected a URL, not a path; write file:///",
		"backups: /srv/backups":             "backups: expected a URL, not a path; write file:///",
		"keep_local: 2d":                    "needs an archive",
		"archive: s3://b\nkeep_local: 47h":  "at least 2d",
		"archive: s3://b\nkeep_local: -72h": "at least 2d",
		"archive: s3://b\nkeep_local: 30":   "line 4",
	} {
		if _, err := load(text); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%q: got %v, want an error with %q", text, err, want)
		}
	}
}
