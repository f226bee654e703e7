package audit

import (
	"bufio"
	"encoding/base64"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"

	"github.com/creto-systems/creto/nhi"
	"github.com/creto-systems/creto/nhi/registry"
)

const (
	maxLinks     = 200_000
	maxNames     = 20_000
	maxNameBytes = 256
	maxNamesSize = 16 << 20
)

// Keys of a delegation link.
const (
	linkIssuer  = 5
	linkSubject = 7
	linkParent  = 9
)

// people has what the rows say about identities beyond the leaves.
type people struct {
	links map[nhi.LinkID]link
	names map[nhi.ID]string // not proved
}

type link struct{ root, subject nhi.ID }

func newPeople() *people { return &people{links: map[nhi.LinkID]link{}} }

// addLink records a link whose parent is known. A link's ID is the hash of its body, so the body
// needs no other proof.
func (p *people) addLink(body []byte) {
	if len(body) == 0 || len(p.links) == maxLinks {
		return
	}
	v := decode(body)
	l := link{root: v.at(linkIssuer).id(), subject: v.at(linkSubject).id()}
	var parentID nhi.LinkID
	if copy(parentID[:], v.at(linkParent).bytes()); !parentID.IsZero() {
		parent, ok := p.links[parentID]
		if !ok {
			return
		}
		l.root = parent.root
	}
	p.links[registry.LinkIDOf(body)] = l
}

// readLinks reads one base64 link body per line, parents first.
func (p *people) readLinks(r io.Reader) error {
	lines := bufio.NewScanner(r)
	for n := 1; lines.Scan(); n++ {
		body, err := base64.StdEncoding.DecodeString(lines.Text())
		if err != nil {
			return fmt.Errorf("line %d is not base64", n)
		}
		p.addLink(body)
	}
	return lines.Err()
}

func (p *people) readNames(r io.Reader) error {
	data, err := io.ReadAll(io.LimitReader(r, maxNamesSize))
	if err != nil {
		return err
	}
	if json.Unmarshal(data, &p.names) != nil {
		return errors.New("not a JSON object of identity IDs and names")
	}
	for id, name := range p.names {
		p.names[id] = truncate(visible(name), maxNameBytes)
	}
	return nil
}

// idTextLength is the length of an ID as text.
var idTextLength = len(nhi.ID{}.String())

// idsIn returns the IDs that the texts mention, each once.
func idsIn(texts ...string) (ids []nhi.ID) {
	for _, text := range texts {
		for word := range strings.FieldsFuncSeq(text, func(r rune) bool { return (r < 'a' || r > 'z') && (r < '0' || r > '9') }) {
			if len(word) != idTextLength {
				continue
			}
			if id, err := nhi.ParseID(word); err == nil && !slices.Contains(ids, id) {
				ids = append(ids, id)
			}
		}
	}
	return ids
}

// namesIn returns "ID: name" for each named ID that the texts mention.
func (p *people) namesIn(texts ...string) string {
	if len(p.names) == 0 {
		return ""
	}
	var parts []string
	for _, id := range idsIn(texts...) {
		if name := p.names[id]; name != "" {
			parts = append(parts, id.String()+": "+name)
		}
	}
	return truncate(strings.Join(parts, " | "), maxDetailsBytes)
}
