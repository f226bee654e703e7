// Package tooldef identifies one definition of an MCP tool at one server address. An approval and a
// standing grant cover only that pair.
//
// Every call names its definition in its memory references, so released nodes and verifiers accept
// it. The text is much larger, so a call has it only if a person may read it: see [ErrNeeded].
package tooldef

import (
	"bytes"
	"crypto/sha256"
	"encoding/hex"
	"encoding/json"
	"encoding/json/jsontext"
	"errors"
	"slices"
	"strings"

	"github.com/creto-systems/creto/nhi"
)

// ErrNeeded refuses a request before it is logged. The caller must repeat it with the digest in its
// references, and the encoded [Definition] as its checkpoint.
var ErrNeeded = errors.New("this call needs the definition of its MCP tool")

// ReasonNeeded is the reason of the RPC's error for ErrNeeded.
const ReasonNeeded = "definition_needed"

const (
	// MaxAddress is the size of a Server's Address in bytes.
	MaxAddress = 400
	// maxJSON and maxDescription keep an encoded Definition within the limit of a checkpoint.
	maxJSON        = 48 << 10
	maxDescription = 4 << 10
)

// Server says where a tool runs.
type Server struct {
	Address string     // for people; it lacks all that could be a secret
	ID      nhi.Digest // also covers the parts that only resemble secrets, such as a project's ID
}

// NewServer returns the server with an address. identity is the same for every key of that server.
func NewServer(address, identity string) Server {
	s := Server{strings.ToValidUTF8(address, "?"), sha256.Sum256([]byte("creto/mcp-server/v1\x00" + identity))}
	code := " (ID " + hex.EncodeToString(s.ID[:4]) + ")"
	if limit := MaxAddress - len("…") - len(code); len(s.Address) > limit {
		s.Address = strings.ToValidUTF8(s.Address[:limit], "") + "…"
	}
	if s.Address != identity { // two servers must not look the same
		s.Address += code
	}
	return s
}

// Canonical returns a tool's JSON in the form of RFC 8785, except that integers stay exact. JSON that
// has no such form, because it repeats a name or is not valid Unicode, is returned as it is.
func Canonical(tool []byte) []byte {
	v := jsontext.Value(bytes.Clone(tool))
	if v.Canonicalize(jsontext.CanonicalizeRawInts(false)) != nil {
		return tool
	}
	return v
}

// Digest identifies a definition at a server. content is the SHA-256 of its canonical JSON.
func Digest(server, content nhi.Digest) nhi.Digest {
	return sha256.Sum256(slices.Concat([]byte("creto/mcp-tool/v1\x00"), server[:], content[:]))
}

// Definition is what a person reads about a tool. All of it comes from the server or the caller.
type Definition struct {
	Digest  string `json:"digest"` // in hexadecimal
	Address string `json:"address"`
	// JSON is canonical. It is absent if the server does not list the tool, or if TooLarge is set.
	JSON        json.RawMessage `json:"tool,omitempty"`
	TooLarge    bool            `json:"too_large,omitempty"`
	Description string          `json:"description,omitempty"` // its first 4 KiB
}

// New returns the definition of a tool, given its canonical JSON. That is empty for an unlisted tool.
func New(server Server, canonical []byte) *Definition {
	digest := Digest(server.ID, sha256.Sum256(canonical))
	d := &Definition{Digest: hex.EncodeToString(digest[:]), Address: server.Address, JSON: canonical}
	var members map[string]json.RawMessage
	_ = json.Unmarshal(canonical, &members)                    // an unlisted tool has none
	_ = json.Unmarshal(members["description"], &d.Description) // it is optional
	if len(d.Description) > maxDescription {
		d.Description = strings.ToValidUTF8(d.Description[:maxDescription], "") + "…"
	}
	if len(d.Encode()) > maxJSON {
		d.JSON, d.TooLarge = nil, true
	}
	return d
}

// Encode returns the definition as JSON.
func (d *Definition) Encode() []byte {
	var b bytes.Buffer
	e := json.NewEncoder(&b)
	e.SetEscapeHTML(false)
	_ = e.Encode(d) // its JSON was parsed before
	return bytes.TrimSpace(b.Bytes())
}

// Decode returns the encoded definition if it names a digest, and otherwise nil.
func Decode(encoded []byte, digest nhi.Digest) *Definition {
	d := new(Definition)
	if json.Unmarshal(encoded, d) != nil || d.Digest != hex.EncodeToString(digest[:]) {
		return nil
	}
	return d
}

// Prefixes of a call's memory references.
const (
	addressPrefix = "creto:mcp-server:"
	digestPrefix  = "creto:mcp-tool:"
)

// Reference is what a call says about its tool.
type Reference struct {
	Address string     // empty if the caller is no MCP gate, or is from release 0.8
	Digest  nhi.Digest // zero if the caller has not listed the tool yet
}

// Memory returns the reference as a request's memory references.
func (r Reference) Memory() []string {
	if r.Digest == (nhi.Digest{}) {
		return []string{addressPrefix + r.Address}
	}
	return []string{addressPrefix + r.Address, digestPrefix + hex.EncodeToString(r.Digest[:])}
}

// Split returns the reference in a request's memory references, and the others.
func Split(memory []string) (r Reference, others []string) {
	if len(memory) == 0 || !strings.HasPrefix(memory[0], addressPrefix) {
		return r, memory
	}
	r.Address, others = memory[0][len(addressPrefix):], memory[1:]
	if len(others) > 0 {
		if digest, ok := cutDigest(others[0], digestPrefix); ok {
			r.Digest, others = digest, others[1:]
		}
	}
	return r, others
}

// DecodeReference returns the reference in the addendum that has a request's memory references.
func DecodeReference(addendum []byte) Reference {
	var memory []string
	_ = json.Unmarshal(addendum, &memory) // anything else has no reference
	r, _ := Split(memory)
	return r
}

// grantPrefix starts the command of an "always" grant that covers one definition. A new field would
// keep released verifiers from decoding the grant.
const grantPrefix = "definition:"

// GrantCommand returns the command of an "always" grant for a definition.
func GrantCommand(digest nhi.Digest) string { return grantPrefix + hex.EncodeToString(digest[:]) }

// OfGrantCommand is the inverse of GrantCommand.
func OfGrantCommand(command string) (nhi.Digest, bool) { return cutDigest(command, grantPrefix) }

func cutDigest(text, prefix string) (d nhi.Digest, ok bool) {
	text, found := strings.CutPrefix(text, prefix)
	if !found {
		return d, false
	}
	raw, err := hex.DecodeString(text)
	if err != nil || len(raw) != len(d) {
		return d, false
	}
	return nhi.Digest(raw), true
}

// ByName returns the JSON of each tool in a page of tools/list. Clients differ in which of several
// tools with one name they use, so the definition of such a name is a sorted array of them all.
func ByName(tools []json.RawMessage) map[string][]byte {
	variants := make(map[string][][]byte, len(tools))
	for _, tool := range tools {
		var members map[string]json.RawMessage
		var name string
		if json.Unmarshal(tool, &members) == nil && json.Unmarshal(members["name"], &name) == nil && name != "" {
			variants[name] = append(variants[name], tool)
		}
	}
	byName := make(map[string][]byte, len(variants))
	for name, all := range variants {
		byName[name] = Merge(all...)
	}
	return byName
}

// Merge returns the definition of a name that a listing has one or more times.
func Merge(definitions ...[]byte) []byte {
	if len(definitions) == 1 {
		return definitions[0]
	}
	var all []string
	for _, text := range definitions {
		var tools []json.RawMessage
		if json.Unmarshal(text, &tools) != nil {
			tools = []json.RawMessage{text}
		}
		for _, tool := range tools {
			all = append(all, string(Canonical(tool)))
		}
	}
	slices.Sort(all)
	if all = slices.Compact(all); len(all) == 1 {
		return []byte(all[0])
	}
	return []byte("[" + strings.Join(all, ",") + "]")
}

// Listing is a page of tools that a node's gateway has received for a caller.
type Listing struct {
	Name          string // of the server, as in its operations
	Server        Server
	Agent, Person nhi.ID            // the person can be zero
	Tools         map[string][]byte // canonical JSON, by operation
}
