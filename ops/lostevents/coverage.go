package lostevents

import (
	"fmt"
	"time"

	"github.com/creto-systems/creto/oversight/restorereview"
)

const outageNotice = `A change that was reported with the warning "no backup yet", as in an outage of the bucket, can be missing.`

// Coverage says which sources of later events a restore has read, and how far they go.
type Coverage struct {
	Backups, Archive bool
	Through          time.Time // at least the backup's last commit time
	HasGaps          bool      // the warnings name something that could not be read
}

// String returns sentences for the operator and for the review.
func (c Coverage) String() string {
	var sources, gaps string
	switch {
	case c.Backups && c.Archive:
		sources = "the backups and the archive"
	case c.Backups:
		sources = "the backups, but no archive,"
	case c.Archive:
		sources = "the archive, but no later backups,"
	default:
		return restorereview.NothingRead(c.Through)
	}
	if c.HasGaps {
		gaps = ", except for what the warnings name"
	}
	return fmt.Sprintf("The restore read %s through %s%s. Anything later is unchecked. %s",
		sources, c.Through.UTC().Format(restorereview.TimeLayout), gaps, outageNotice)
}

// coverage returns what is known of every tenant before its archive is read.
func (c *Config) coverage() Coverage {
	through := c.Backup.Time()
	for _, later := range c.Later {
		through = max(through, later.Time())
	}
	return Coverage{Backups: c.ReadBackups || len(c.Later) > 0, Through: time.Unix(0, through), HasGaps: len(c.Problems) > 0}
}

// intersect returns what holds for two tenants.
func (c Coverage) intersect(other Coverage) Coverage {
	if other.Through.Before(c.Through) {
		c.Through = other.Through
	}
	c.Archive, c.HasGaps = c.Archive && other.Archive, c.HasGaps || other.HasGaps
	return c
}
