package calltoken

import (
	"bytes"
	"crypto/sha256"
	"encoding/hex"
	"encoding/json/jsontext"
	"errors"
	"fmt"
	"io"
	"math"
	"strconv"
	"strings"

	"github.com/creto-systems/creto/internal/lazy/regexp"
	"github.com/creto-systems/creto/nhi"
)

const (
	mcpPrefix       = "mcp."
	maxSafeInteger  = 1<<53 - 1
	maxNumberLength = 400 // more than any float64 needs in decimal notation
)

var serverName = regexp.MustCompile(`^[a-z][a-z0-9_-]{0,23}$`)

// Action is an entry of authorization_details (RFC 9396).
type Action struct {
	Type       string   `json:"type"`
	Operations []string `json:"actions"`
	Resource   string   `json:"identifier"`
	Arguments  string   `json:"arguments_sha256"`

	audience string
}

// NewAction describes an action of an agent that charges an account. It refuses one for which a
// token would be ambiguous.
func NewAction(operation, resource string, account nhi.ID, arguments []byte) (*Action, error) {
	a := &Action{Type: "creto_action", Operations: []string{operation}, Resource: resource, audience: resource}
	if rest, ok := strings.CutPrefix(operation, mcpPrefix); ok {
		server, tool, _ := strings.Cut(rest, ".")
		if !serverName.MatchString(server) || tool == "" {
			return nil, fmt.Errorf("operation %q does not have the form mcp.SERVER.TOOL", operation)
		}
		// The server does not check the resource, so another one would evade the policies about the account.
		if own := "account:" + account.String(); resource != own {
			return nil, fmt.Errorf("the resource of an MCP tool call must be the token's account, %s, but is %q", own, resource)
		}
		a.audience = mcpPrefix + server + "/call" // no identity token has it
	} else if strings.HasPrefix(strings.ToLower(resource), mcpPrefix) {
		return nil, fmt.Errorf("resource %q starts with %q, which is reserved for MCP servers; use another name", resource, mcpPrefix)
	}
	var err error
	a.Arguments, err = Digest(arguments)
	return a, err
}

// Digest returns the SHA-256 of JSON in the form of RFC 8785, in hexadecimal. That form rounds numbers
// to float64, so Digest refuses those that would get the digest of another number. Errors never
// quote the arguments.
func Digest(arguments []byte) (string, error) {
	for d := jsontext.NewDecoder(bytes.NewBuffer(arguments)); ; {
		token, err := d.ReadToken()
		if errors.Is(err, io.EOF) {
			break
		}
		if err != nil {
			return "", errors.New("the arguments are not valid JSON")
		}
		if token.Kind() == '0' && !isExact(token.String()) {
			return "", fmt.Errorf("the number at %.100q in the arguments is beyond ±(2^53-1) or has more digits than a 64-bit float keeps; pass it as a string", d.StackPointer())
		}
	}
	canonical := jsontext.Value(bytes.Clone(arguments))
	if canonical.Canonicalize() != nil {
		return "", errors.New("the arguments are not one JSON value")
	}
	sum := sha256.Sum256(canonical)
	return hex.EncodeToString(sum[:]), nil
}

// isExact reports whether a JSON number is in the safe range, and RFC 8785 keeps its value.
func isExact(number string) bool {
	if len(number) > maxNumberLength {
		return false
	}
	f, err := strconv.ParseFloat(number, 64)
	return err == nil && math.Abs(f) <= maxSafeInteger && significantDigits(number) == significantDigits(strconv.FormatFloat(f, 'e', -1, 64))
}

func significantDigits(number string) string {
	mantissa, _, _ := strings.Cut(strings.ToLower(number), "e")
	return strings.Trim(strings.Replace(mantissa, ".", "", 1), "-0")
}
