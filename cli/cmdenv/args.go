package cmdenv

import (
	"encoding/hex"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/creto-systems/creto/cli/exit"
	"github.com/creto-systems/creto/ledger/verify"
	"github.com/creto-systems/creto/nhi"
)

// ParseID parses an id argument and names it in the error.
func ParseID(what, s string) (nhi.ID, error) {
	id, err := nhi.ParseID(s)
	if err != nil {
		return id, exit.UsageError(fmt.Errorf("%s %q is not an id", what, s), "an id has 26 characters, a to z and 2 to 7")
	}
	return id, nil
}

func ParseLink(s string) (nhi.LinkID, error) {
	l, err := nhi.ParseLinkID(s)
	if err != nil {
		return l, exit.UsageError(fmt.Errorf("link %q is not a link id", s), "a link id has 64 hexadecimal digits")
	}
	return l, nil
}

func ParseIndex(what, s string) (uint64, error) {
	n, err := strconv.ParseUint(s, 10, 64)
	if err != nil || n > verify.MaxTreeSize {
		return 0, exit.UsageError(fmt.Errorf("%s %q is not a leaf index", what, s))
	}
	return n, nil
}

// ParseAt parses the value of --at, a leaf index. Nil means the latest state.
func ParseAt(s string) (*uint64, error) {
	if s == "" {
		return nil, nil
	}
	index, err := ParseIndex("--at", s)
	return &index, err
}

// ParseTime parses a time: RFC 3339, the start of a date or month (UTC), or a duration before now
// such as 90m or 24h.
func ParseTime(what, s string, now time.Time) (time.Time, error) {
	for _, layout := range []string{time.RFC3339Nano, "2006-01-02", "2006-01"} {
		if t, err := time.Parse(layout, s); err == nil {
			if !time.Unix(0, t.UnixNano()).Equal(t) {
				return time.Time{}, exit.UsageError(fmt.Errorf("%s %q is out of range", what, s), "use a time between 1970 and April 2262")
			}
			return t, nil
		}
	}
	if d, err := time.ParseDuration(s); err == nil && d >= 0 {
		return now.Add(-d), nil
	}
	return time.Time{}, exit.UsageError(fmt.Errorf("%s %q is not a valid time", what, s), "use 2026-11-25T08:00:00Z, 2026-11-25, or a duration before now such as 90m")
}

// ParseDuration is time.ParseDuration that also accepts whole days, such as 7d.
func ParseDuration(text string) (time.Duration, error) {
	if digits, ok := strings.CutSuffix(text, "d"); ok {
		if days, err := strconv.ParseUint(digits, 10, 16); err == nil { // 16 bits cannot overflow
			return time.Duration(days) * 24 * time.Hour, nil
		}
	}
	return time.ParseDuration(text)
}

// TimeRange parses --from and --to; an empty one is open. Unlike ParseTime, it accepts days ago:
// in a flag for a future time, such as --until, "30d" must not mean the past.
func TimeRange(from, to string) (f, t int64, err error) {
	now := time.Now()
	for _, e := range []struct {
		name, text string
		ns         *int64
	}{{"--from", from, &f}, {"--to", to, &t}} {
		if e.text == "" {
			continue
		}
		if d, err := ParseDuration(e.text); err == nil && d >= 0 {
			e.text = d.String()
		}
		at, err := ParseTime(e.name, e.text, now)
		if err != nil {
			return 0, 0, err
		}
		if *e.ns = at.UnixNano(); *e.ns <= 0 {
			return 0, 0, exit.UsageError(fmt.Errorf("%s is before 1970", e.name))
		}
	}
	if t != 0 && f >= t {
		return 0, 0, exit.UsageError(errors.New("--from is not before --to"))
	}
	return f, t, nil
}

// SplitColons splits s at its colons into exactly as many fields as there are names.
func SplitColons(what, s string, names ...string) ([]string, error) {
	parts := strings.Split(s, ":")
	if len(parts) != len(names) || slices.Contains(parts, "") {
		return nil, exit.UsageError(fmt.Errorf("%s %q is not %s", what, s, strings.Join(names, ":")))
	}
	return parts, nil
}

// DecodeHex decodes exactly len(dst) bytes.
func DecodeHex(dst []byte, s string) (int, error) {
	if len(s) != 2*len(dst) {
		return 0, fmt.Errorf("want %d hexadecimal digits, got %d", 2*len(dst), len(s))
	}
	return hex.Decode(dst, []byte(s))
}
