package kind

import (
	"cmp"
	"crypto/sha256"
	"fmt"
	"slices"

	"github.com/creto-systems/creto/nhi"
	"github.com/creto-systems/creto/nhi/canon"
)

// Limits of templates.
const (
	MaxWarm     = 1024
	MaxImageRef = 512
	MaxKeyBytes = 2048
)

// Resources are the limits of a long-lived sandbox.
type Resources struct {
	CPU       uint64 `cbor:"1,keyasint" json:"cpuMillis"` // thousandths of a core
	Memory    uint64 `cbor:"2,keyasint" json:"memoryBytes"`
	Processes uint64 `cbor:"3,keyasint" json:"processes"` // including threads
	Disk      uint64 `cbor:"4,keyasint" json:"diskBytes"` // held in memory, so it counts toward Memory
}

// DefaultResources returns the limits of a template that sets none.
func DefaultResources() Resources {
	return Resources{CPU: 1000, Memory: 512 << 20, Processes: 128, Disk: 256 << 20}
}

// Or replaces the zero fields of r with those of other.
func (r Resources) Or(other Resources) Resources {
	return Resources{cmp.Or(r.CPU, other.CPU), cmp.Or(r.Memory, other.Memory), cmp.Or(r.Processes, other.Processes), cmp.Or(r.Disk, other.Disk)}
}

// Within reports whether no limit of r is above that of most.
func (r Resources) Within(most Resources) bool {
	return r.CPU <= most.CPU && r.Memory <= most.Memory && r.Processes <= most.Processes && r.Disk <= most.Disk
}

// Check validates the limits.
func (r Resources) Check() error {
	switch {
	case r.CPU < 50 || r.CPU > 256_000:
		return invalid("cpu", "must be from 0.05 to 256 cores")
	case r.Memory < 64<<20 || r.Memory > MaxMemory:
		return invalid("memory", "must be from 64 MiB to 1 TiB")
	case r.Processes < 16 || r.Processes > 32768:
		return invalid("processes", "must be from 16 to 32,768")
	case r.Disk < 1<<20 || r.Disk > MaxMemory:
		return invalid("disk", "must be from 1 MiB to 1 TiB")
	}
	return nil
}

// TemplateBody is the body of sandbox.template. It replaces the template of the same name.
type TemplateBody struct {
	Name      string     `cbor:"1,keyasint"`
	Image     string     `cbor:"2,keyasint"` // where nodes get the image
	Digest    nhi.Digest `cbor:"3,keyasint"` // SHA-256 of the image's manifest
	Class     Class      `cbor:"4,keyasint"` // the weakest acceptable isolation
	Resources Resources  `cbor:"5,keyasint"` // the default and the maximum
	Warm      uint64     `cbor:"6,keyasint,omitempty"`

	// Builder and BuilderKey (PKIX) require SLSA provenance for the image.
	Builder    string `cbor:"7,keyasint,omitempty"`
	BuilderKey []byte `cbor:"8,keyasint,omitempty"`
	// VerifierKey (PKIX) requires an attestation result in each receipt.
	VerifierKey []byte `cbor:"9,keyasint,omitempty"`
	// Writable puts a private layer over the image, where the runtime can. It needs feature level 4.
	Writable bool `cbor:"10,keyasint,omitempty"`
}

// ID identifies everything about a template except the size of its warm pool.
func (b *TemplateBody) ID() nhi.Digest {
	sized := *b
	sized.Warm = 0
	return sha256.Sum256(append([]byte("creto/sandbox/template/v1\x00"), canon.MustMarshal(&sized)...))
}

// Check validates the body.
func (b *TemplateBody) Check() error {
	switch {
	case b.Image == "" || len(b.Image) > MaxImageRef:
		return invalid("image", fmt.Sprintf("must have 1 to %d bytes", MaxImageRef))
	case b.Digest == nhi.Digest{}:
		return invalid("digest", "is required")
	case b.Class < Container || !b.Class.Valid():
		return invalid("isolation", "must be container, userspace-kernel, vm or confidential")
	case b.Warm > MaxWarm:
		return invalid("warm", fmt.Sprintf("must be at most %d", MaxWarm))
	case (b.Builder == "") != (len(b.BuilderKey) == 0):
		return invalid("provenance", "needs both a builder and a key")
	case len(b.Builder) > MaxImageRef || max(len(b.BuilderKey), len(b.VerifierKey)) > MaxKeyBytes:
		return invalid("provenance", "has a builder or a key that is too long")
	case b.Class == Confidential && len(b.VerifierKey) == 0:
		return invalid("isolation", "confidential requires a verifier key")
	}
	return cmp.Or(checkTemplate(b.Name), b.Resources.Check())
}

// Encode returns the canonical body.
func (b *TemplateBody) Encode() ([]byte, error) { return encode("template", b) }

// DecodeTemplateBody parses and validates the body of sandbox.template.
func DecodeTemplateBody(body []byte) (*TemplateBody, error) {
	return decode[TemplateBody]("template", body)
}

// RemoveTemplateBody is the body of sandbox.template.remove.
type RemoveTemplateBody struct {
	Name string `cbor:"1,keyasint"`
}

// Check validates the body.
func (b *RemoveTemplateBody) Check() error { return checkTemplate(b.Name) }

// Encode returns the canonical body.
func (b *RemoveTemplateBody) Encode() ([]byte, error) { return encode("template removal", b) }

// DecodeRemoveTemplateBody parses and validates the body of sandbox.template.remove.
func DecodeRemoveTemplateBody(body []byte) (*RemoveTemplateBody, error) {
	return decode[RemoveTemplateBody]("template removal", body)
}

// OfferBody is the body of sandbox.offer, with which a node registers for long-lived sandboxes. It
// replaces the node's previous registration.
type OfferBody struct {
	Classes   []Class      `cbor:"1,keyasint"`           // ascending
	Templates []nhi.Digest `cbor:"2,keyasint,omitempty"` // IDs of the templates whose images are ready
	Capacity  uint64       `cbor:"3,keyasint"`           // 0 means that the node takes no more sandboxes
	TTL       int64        `cbor:"4,keyasint"`           // ns until the registration expires
	Lease     int64        `cbor:"5,keyasint"`           // ns that a sandbox may run without a committed sample
}

// Check validates the body.
func (b *OfferBody) Check() error {
	switch {
	case len(b.Templates) > MaxTemplates:
		return invalid("templates", fmt.Sprintf("are more than %d", MaxTemplates))
	case b.Lease < MinLease || b.Lease > MaxLease:
		return invalid("lease", "must be from 2s to 1h")
	case slices.Contains(b.Classes, Process):
		return invalid("classes", "must not include process")
	}
	return (&NodeBody{Node: nhi.ID{1}, Classes: b.Classes, Capacity: b.Capacity, TTL: b.TTL}).Check()
}

// Encode returns the canonical body.
func (b *OfferBody) Encode() ([]byte, error) { return encode("offer", b) }

// DecodeOfferBody parses and validates the body of sandbox.offer.
func DecodeOfferBody(body []byte) (*OfferBody, error) { return decode[OfferBody]("offer", body) }
