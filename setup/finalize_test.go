package setup

import (
	"fmt"
	"strings"
	"testing"

	"github.com/creto-systems/creto/ledger/level"
	cretov1 "github.com/creto-systems/creto/proto/creto/v1"
	"github.com/creto-systems/creto/setup/hosts"
	"github.com/creto-systems/creto/setup/spec"
)

func TestHostsOfAnEarlierRelease(t *testing.T) {
	const current, previous = level.Supported, level.Supported - 1
	for _, c := range []struct {
		active    uint32
		supported []uint32
		older     string
	}{
		{previous, []uint32{previous, previous}, "a, b"},
		{previous, []uint32{current, previous}, "b"},
		{current, []uint32{current, current}, ""},
	} {
		var printed string
		s := New(Config{File: &spec.File{Hosts: []string{"a", "b"}}, Finalize: true, Print: func(format string, args ...any) {
			printed += fmt.Sprintf(format, args...)
		}})
		s.hosts = new(hosts.Set)
		for _, n := range c.supported {
			s.hosts.Probes = append(s.hosts.Probes, hosts.Probe{Status: &cretov1.StatusResponse{ActiveLevel: c.active, SupportedLevel: n}})
		}
		isOlder := c.older != ""
		_, err := upgrade{s.cluster}.finalize(t.Context())
		if (err != nil) != isOlder || isOlder && !strings.Contains(err.Error(), ": "+c.older+";") {
			t.Errorf("--finalize with %v: got %v, want an error for the hosts %q", c.supported, err, c.older)
		}
		if isMatch := worst(s.checkReleases()) == matches; isMatch == isOlder || !strings.Contains(printed, c.older) {
			t.Errorf("%v: got match %t and %q, want the hosts %q", c.supported, isMatch, printed, c.older)
		}
	}
}
