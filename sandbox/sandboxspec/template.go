// Package sandboxspec converts sandbox templates between the form that people write, in flags and
// YAML files, and the ledger's.
package sandboxspec

import (
	"bytes"
	"cmp"
	"crypto/x509"
	"encoding/hex"
	"encoding/pem"
	"errors"
	"fmt"
	"strings"

	cretov1 "github.com/creto-systems/creto/proto/creto/v1"
	"github.com/creto-systems/creto/sandbox/kind"
)

// Template is a sandbox template. Only Image and Digest are required.
type Template struct {
	Image     string `json:"image"`
	Digest    string `json:"digest"` // sha256:HEX
	Isolation string `json:"isolation,omitempty"`
	Warm      uint32 `json:"warm,omitempty"`
	Writable  bool   `json:"writable,omitempty"`

	CPU       float64 `json:"cpu,omitempty"` // cores
	Memory    string  `json:"memory,omitempty"`
	Processes uint64  `json:"processes,omitempty"`
	Disk      string  `json:"disk,omitempty"`

	// Budget is the default for each run's model calls, and MaxBudget the most that a run can ask for.
	Budget    string `json:"budget,omitempty"`
	MaxBudget string `json:"max_budget,omitempty"`

	ProvenanceBuilder string `json:"provenance_builder,omitempty"`
	ProvenanceKey     string `json:"provenance_key,omitempty"` // PEM
	VerifierKey       string `json:"verifier_key,omitempty"`   // PEM
}

// FromAPI converts a template of the API.
func FromAPI(t *cretov1.SandboxTemplate) *Template {
	r := t.GetResources()
	return &Template{
		Image: t.GetImage(), Digest: t.GetDigest(), Isolation: t.GetIsolation(), Warm: t.GetWarm(), Writable: t.GetWritable(),
		CPU: float64(r.GetCpuMillis()) / 1000, Memory: FormatSize(r.GetMemoryBytes()), Processes: r.GetProcesses(), Disk: FormatSize(r.GetDiskBytes()),
		Budget: t.GetBudget().GetDefaultBudget(), MaxBudget: t.GetBudget().GetMaxBudget(),
		ProvenanceBuilder: t.GetProvenanceBuilder(), ProvenanceKey: encodeKey(t.GetProvenanceKey()), VerifierKey: encodeKey(t.GetVerifierKey()),
	}
}

// Body applies the defaults and returns the validated body of the event that sets the template.
func (t *Template) Body(name string) (*kind.TemplateBody, error) {
	if t == nil {
		return nil, errors.New("the definition is empty")
	}
	resources, err := ParseResources(t.CPU, t.Memory, t.Processes, t.Disk)
	if err != nil {
		return nil, err
	}
	b := &kind.TemplateBody{Name: name, Image: t.Image, Resources: resources.Or(kind.DefaultResources()), Warm: uint64(t.Warm), Builder: t.ProvenanceBuilder}
	b.Writable = t.Writable
	digits, ok := strings.CutPrefix(t.Digest, "sha256:")
	digest, err := hex.DecodeString(digits)
	if !ok || err != nil || len(digest) != len(b.Digest) {
		return nil, fmt.Errorf("digest %q is not sha256: followed by 64 hexadecimal digits", t.Digest)
	}
	copy(b.Digest[:], digest)
	if b.Class, err = kind.ParseClass(cmp.Or(t.Isolation, kind.UserspaceKernel.String())); err != nil {
		return nil, fmt.Errorf("isolation %q is not container, userspace-kernel, vm or confidential", t.Isolation)
	}
	if b.BuilderKey, err = decodeKey("provenance key", t.ProvenanceKey); err != nil {
		return nil, err
	}
	if b.VerifierKey, err = decodeKey("verifier key", t.VerifierKey); err != nil {
		return nil, err
	}
	return b, b.Check()
}

const publicKeyBlock = "PUBLIC KEY"

func encodeKey(der []byte) string {
	if len(der) == 0 {
		return ""
	}
	return string(pem.EncodeToMemory(&pem.Block{Type: publicKeyBlock, Bytes: der}))
}

func decodeKey(name, text string) ([]byte, error) {
	if text == "" {
		return nil, nil
	}
	block, rest := pem.Decode([]byte(text))
	if block == nil || block.Type != publicKeyBlock || len(bytes.TrimSpace(rest)) > 0 {
		return nil, fmt.Errorf("the %s must be one PEM block of type %s", name, publicKeyBlock)
	}
	if _, err := x509.ParsePKIXPublicKey(block.Bytes); err != nil {
		return nil, fmt.Errorf("the %s is damaged or of an unsupported type", name)
	}
	return block.Bytes, nil
}
