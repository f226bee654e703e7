package gitwire

import (
	"errors"
	"fmt"
	"net/http"
	"slices"
	"strconv"
	"strings"
	"unicode/utf8"

	"github.com/creto-systems/creto/internal/lazy/regexp"
	"github.com/creto-systems/creto/sandbox/runspec"
)

const (
	maxHead = 64 << 10 // bytes before the pack
	flush   = "0000"
	oid     = `([0-9a-f]{40}|[0-9a-f]{64})`
)

var (
	shallowSyntax = regexp.MustCompile(`^shallow ` + oid + `$`)
	updateSyntax  = regexp.MustCompile(`^` + oid + ` ` + oid + ` (refs(?:/[^\x00-\x20\x7f\\/.][^\x00-\x20\x7f\\/]*)+)$`)
)

// A Push is what precedes the pack in a request to git-receive-pack.
type Push struct {
	Updates []runspec.Update
	Options []string
	// Probe is set for the empty request with which git tests its credentials before a large push.
	Probe    bool
	sideband bool
}

// IsZero reports whether an object ID stands for a missing ref.
func IsZero(id string) bool { return strings.Trim(id, "0") == "" }

// ReadPush parses the start of a request's body, and leaves the whole body readable. With an error,
// the Push serves only for a Reply.
func ReadPush(req *http.Request) (*Push, error) {
	p := new(Push)
	head, err := peek(req, maxHead)
	if err != nil {
		return p, err
	}
	if len(req.Header["Content-Encoding"]) > 0 {
		return p, errors.New("its Content-Encoding hides the refs; push with the git command")
	}
	if p.Probe = string(head) == flush; p.Probe {
		return p, nil
	}
	return p, p.parse(string(head))
}

// parse accepts less than git does, so that no server can find other updates in the same bytes.
func (p *Push) parse(head string) error {
	lines, rest, complete := packets(head)
	var capabilities string
	for _, line := range lines {
		if line = strings.TrimSuffix(line, "\n"); len(p.Updates) == 0 {
			if shallowSyntax.MatchString(line) {
				continue
			}
			line, capabilities, _ = strings.Cut(line, "\x00")
			p.sideband = slices.Contains(strings.Fields(capabilities), "side-band-64k")
		}
		parts := updateSyntax.FindStringSubmatch(line)
		switch {
		case line == "push-cert":
			return errors.New("it is signed; push with --no-signed")
		case parts == nil || len(parts[1]) != len(parts[2]) || !utf8.ValidString(line) || strings.ContainsAny(capabilities, "\n\x00"):
			return fmt.Errorf("%+.200q is not a ref update", line)
		case slices.ContainsFunc(p.Updates, func(u runspec.Update) bool { return u.Ref == parts[3] }):
			return fmt.Errorf("it updates %+.200q twice", parts[3])
		}
		p.Updates = append(p.Updates, runspec.Update{Old: parts[1], New: parts[2], Ref: parts[3]})
	}
	if complete && strings.Contains(capabilities, "push-options") {
		p.Options, _, complete = packets(rest)
	}
	if !complete || len(p.Updates) == 0 || !utf8.ValidString(strings.Join(p.Options, " ")) {
		return errors.New("its first 64 KiB have no complete list of refs and options; push fewer refs at a time")
	}
	return nil
}

// packets returns the payloads of the pkt-lines before the first flush packet, and what follows it.
func packets(data string) (payloads []string, rest string, complete bool) {
	for len(data) >= len(flush) {
		size, err := strconv.ParseUint(data[:4], 16, 16)
		if err != nil || size <= 4 || int(size) > len(data) {
			break
		}
		payloads, data = append(payloads, data[4:size]), data[size:]
	}
	rest, complete = strings.CutPrefix(data, flush)
	return payloads, rest, complete
}

func packet(payload string) string { return fmt.Sprintf("%04x%s", len(payload)+4, payload) }
