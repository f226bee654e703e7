// Package segment defines the objects of an archive, as docs/formats.md specifies them.
//
// A segment is a range of one tenant's log. Its events are split into one part for each retention
// class, so that retention can delete them separately. Its manifest proves the parts and is kept forever.
package segment

import (
	"crypto/sha256"
	"errors"
	"fmt"
	"path"
	"regexp"
	"strconv"
	"strings"

	"github.com/creto-systems/creto/nhi"
	"github.com/creto-systems/creto/nhi/canon"
)

// Kind is the kind of the leaf that records a segment. Its body is a Segment.
const Kind = "system.archived"

// Limits of a segment.
const (
	MaxLeaves = 16384
	// TargetBytes is the uncompressed size at which a segment ends. One more event can exceed it.
	TargetBytes = 16 << 20
	// MaxObjectBytes limits any object, both compressed and uncompressed.
	MaxObjectBytes = 2 * TargetBytes
)

// Classes names the retention classes in object names, in the order of their numbers.
var Classes = [...]string{"permanent", "usage", "approvals", "activity"}

// ManifestSuffix ends the name of every manifest.
const ManifestSuffix = ".manifest"

// Segment describes the archived leaves [From, To) of a log.
type Segment struct {
	Name     string     `cbor:"1,keyasint"` // the common start of its objects' names
	From     uint64     `cbor:"2,keyasint"`
	To       uint64     `cbor:"3,keyasint"`
	Root     nhi.Digest `cbor:"4,keyasint"`           // of the log at size To
	First    int64      `cbor:"5,keyasint"`           // commit time of the first event, in nanoseconds
	Last     int64      `cbor:"6,keyasint"`           // commit time of the last event
	Previous string     `cbor:"7,keyasint,omitempty"` // name of the segment that ends at From
	Parts    []Part     `cbor:"8,keyasint,omitempty"` // ascending by class
}

// Part describes the object that holds a segment's events of one retention class.
type Part struct {
	Class  uint8      `cbor:"1,keyasint"`
	Events uint64     `cbor:"2,keyasint"`
	Size   uint64     `cbor:"3,keyasint"` // of the object
	SHA256 nhi.Digest `cbor:"4,keyasint"` // of the object
}

// NamePattern matches the name of a segment.
var NamePattern = regexp.MustCompile(`^\d{4}-\d\d-\d\d/\d{16}-\d{16}-[0-9a-f]{8}$`)

// RangeOf returns the range [from, to) in a name that matches NamePattern.
func RangeOf(name string) (from, to uint64) {
	fields := strings.Split(path.Base(name), "-")
	from, _ = strconv.ParseUint(fields[0], 10, 64)
	to, _ = strconv.ParseUint(fields[1], 10, 64)
	return from, to
}

// Decode parses and checks the body of a leaf of Kind.
func Decode(body []byte) (*Segment, error) {
	s := new(Segment)
	if err := canon.Unmarshal(body, s); err != nil {
		return nil, fmt.Errorf("decode segment: %w", err)
	}
	if !NamePattern.MatchString(s.Name) || (s.From > 0) != NamePattern.MatchString(s.Previous) || !s.Valid() {
		return nil, errors.New("decode segment: invalid name, range or parts")
	}
	return s, nil
}

// Valid reports whether the range and the parts are within their limits.
func (s *Segment) Valid() bool {
	for i, p := range s.Parts {
		if int(p.Class) >= len(Classes) || i > 0 && p.Class <= s.Parts[i-1].Class || p.Size > MaxObjectBytes {
			return false
		}
	}
	return s.From < s.To && s.To-s.From <= MaxLeaves && s.First <= s.Last
}

// Part returns the part of a class, or nil.
func (s *Segment) Part(class uint8) *Part {
	for i := range s.Parts {
		if s.Parts[i].Class == class {
			return &s.Parts[i]
		}
	}
	return nil
}

// PartName returns the name of a part's object, relative to the tenant's directory.
func (s *Segment) PartName(class uint8) string { return s.Name + "." + Classes[class] + ".zst" }

// ManifestName returns the name of the manifest, relative to the tenant's directory.
func (s *Segment) ManifestName() string { return s.Name + ManifestSuffix }

// Object returns the full name of a tenant's object.
func Object(tenant nhi.ID, name string) string { return tenant.String() + "/" + name }

// ErrChanged means that an object is not the one that the log recorded.
var ErrChanged = errors.New("its content differs from what the ledger recorded")

// Check returns ErrChanged unless the object has the part's size and digest.
func (p *Part) Check(object []byte) error {
	if uint64(len(object)) != p.Size || sha256.Sum256(object) != p.SHA256 {
		return ErrChanged
	}
	return nil
}
