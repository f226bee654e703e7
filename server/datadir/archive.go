package datadir

import (
	"errors"
	"time"

	"github.com/creto-systems/creto/internal/bucket"
)

// MinKeepLocal is the shortest keep_local.
const MinKeepLocal = 48 * time.Hour

// CheckArchive checks a value of the setting archive, which can be empty.
func CheckArchive(url string) error {
	if url == "" {
		return nil
	}
	_, err := bucket.Open(url)
	return err
}

// CheckBackups checks a value of the setting backups, which can be empty.
func CheckBackups(url string) error { return CheckArchive(url) }

// CheckKeepLocal checks a value of the setting keep_local, which can be 0.
func CheckKeepLocal(keep time.Duration, archive string) error {
	switch {
	case keep == 0:
		return nil
	case keep < MinKeepLocal:
		return errors.New("write at least 2d, or omit it to keep everything on the nodes")
	case archive == "":
		return errors.New("it needs an archive for the older events; set one, or omit it to keep everything on the nodes")
	}
	return nil
}

// CheckKeepSignatures checks a value of the setting keep_signatures, which can be 0.
func CheckKeepSignatures(keep, keepLocal time.Duration) error {
	switch {
	case keep == 0:
		return nil
	case keepLocal == 0:
		return errors.New("it needs keep_local; set that, or omit it to keep signatures on the nodes")
	case keep < MinKeepLocal:
		return errors.New("write at least 2d")
	case keep > keepLocal:
		return errors.New("it exceeds keep_local, and signatures leave with their events at the latest")
	}
	return nil
}
