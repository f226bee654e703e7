package message

import (
	"errors"
	"strconv"
	"time"

	"github.com/creto-systems/creto/cli/cmdenv"
)

// ttlFlag is a duration flag that also accepts whole days, such as 7d.
type ttlFlag time.Duration

const day = 24 * time.Hour

func (f *ttlFlag) Type() string { return "duration" }

func (f *ttlFlag) String() string {
	d := time.Duration(*f)
	if d > day && d%day == 0 {
		return strconv.Itoa(int(d/day)) + "d"
	}
	return d.String()
}

func (f *ttlFlag) Set(text string) error {
	d, err := cmdenv.ParseDuration(text)
	if err != nil {
		return errors.New("use a duration from 1s to 7d, such as 90m, 36h or 2d")
	}
	*f = ttlFlag(d)
	return nil
}
