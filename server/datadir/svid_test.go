package datadir

import (
	"crypto/rand"
	"errors"
	"os"
	"slices"
	"testing"
	"time"

	"github.com/creto-systems/creto/nhi"
	"github.com/creto-systems/creto/nhi/spiffe"
	"github.com/creto-systems/creto/ops/certs"
)

func TestRenewalChecksCA(t *testing.T) {
	now := time.Now()
	older, err1 := spiffe.NewCA(rand.Reader, "example.org", now.Add(-time.Hour))
	newer, err2 := spiffe.NewCA(rand.Reader, "example.org", now)
	if err := errors.Join(err1, err2); err != nil {
		t.Fatal(err)
	}
	onlyOld, err1 := older.Bundle()
	onlyNew, err2 := newer.Bundle()
	both, err3 := onlyOld.With(newer.Certificate())
	if err := errors.Join(err1, err2, err3); err != nil {
		t.Fatal(err)
	}
	for _, tt := range []struct {
		name             string
		issuer, ca       *spiffe.CA
		trusted, offered *spiffe.Bundle
		renewal          Renewal
		want             error
	}{
		{"retired CA", newer, older, onlyNew, onlyOld, Renewal{}, ErrOlderCA},
		{"retired CA with replace", newer, older, onlyNew, onlyOld, Renewal{ReplaceCA: true}, ErrOlderCA},
		{"retired CA still in the bundle", newer, older, both, onlyOld, Renewal{}, ErrOlderCA},
		{"replace drops the new root", older, older, both, onlyOld, Renewal{ReplaceCA: true}, ErrOlderCA},
		{"explicit", newer, older, onlyNew, onlyOld, Renewal{ReplaceCA: true, AllowOlderCA: true}, nil},
		{"explicit without replace", newer, older, onlyNew, onlyOld, Renewal{AllowOlderCA: true}, ErrOtherCA},
		{"before activate", older, older, both, onlyOld, Renewal{}, nil},
		{"going back", newer, older, both, both, Renewal{}, nil},
		{"going back with replace", newer, older, both, both, Renewal{ReplaceCA: true}, nil},
		{"gone back", older, older, both, onlyOld, Renewal{}, nil},
		{"missed replacement", older, newer, onlyOld, onlyNew, Renewal{}, ErrOtherCA},
		{"missed replacement with replace", older, newer, onlyOld, onlyNew, Renewal{ReplaceCA: true}, nil},
	} {
		t.Run(tt.name, func(t *testing.T) {
			caDir, dir := t.TempDir(), t.TempDir()
			files := SVIDFiles(dir)
			svid, err := tt.issuer.NewSVID(spiffe.Order{Principal: spiffe.SystemPrincipal("example.org", spiffe.RoleAdmin, nhi.ID{1})}, now)
			if err == nil {
				err = errors.Join(SaveSVID(files, svid, tt.trusted), tt.ca.Save(caDir), tt.offered.Save(certs.BundleFile(caDir)))
			}
			if err != nil {
				t.Fatal(err)
			}
			if _, err := tt.renewal.Run(caDir, dir, now); !errors.Is(err, tt.want) {
				t.Fatalf("got %v, want %v", err, tt.want)
			}
			after, err1 := spiffe.LoadSVID(files)
			bundle, err2 := os.ReadFile(files.Bundle)
			if err := errors.Join(err1, err2); err != nil {
				t.Fatal(err)
			}
			if unchanged := after.Certificate().Equal(svid.Certificate()) && slices.Equal(bundle, tt.trusted.PEM()); unchanged != (tt.want != nil) {
				t.Errorf("files unchanged: %v", unchanged)
			}
		})
	}
}
