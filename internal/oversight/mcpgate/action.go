package mcpgate

import (
	"bytes"
	"crypto/sha256"
	"encoding/base32"
	"encoding/json"
	"errors"
	"fmt"
	"math"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"github.com/gowebpki/jcs"

	"github.com/creto-systems/creto/nhi/authz"
	"github.com/creto-systems/creto/oversight/kind"
)

const maxSafeInteger = 1<<53 - 1

var (
	// A server's name has no dot, so that it cannot be confused with the start of a tool's name.
	serverName = regexp.MustCompile(`^[a-z][a-z0-9_-]{0,23}$`)
	// reservedKeys are the context keys that the ledger sets itself.
	reservedKeys = []string{authz.KeyApproval, authz.KeyChainDepth, authz.KeyPurpose, authz.KeyRootHuman}
)

// CheckName returns an error unless name can identify a server in policies and scopes.
func CheckName(name string) error {
	if !serverName.MatchString(name) {
		return fmt.Errorf("server name %q must start with a letter and have up to 24 characters of a-z, 0-9, _ and -", name)
	}
	return nil
}

// operation returns the policy action of a tool: mcp.SERVER.TOOL. Different tools get different
// actions. Unusual bytes are percent-encoded, and a long action ends in "~" and a hash.
func operation(server, tool string) string {
	op := []byte("mcp." + server + ".")
	for _, b := range []byte(tool) {
		if 'a' <= b && b <= 'z' || 'A' <= b && b <= 'Z' || '0' <= b && b <= '9' || b == '_' || b == '-' || b == '.' {
			op = append(op, b)
		} else {
			op = fmt.Appendf(op, "%%%02X", b)
		}
	}
	if len(op) <= kind.MaxOperation {
		return string(op)
	}
	sum := sha256.Sum256([]byte(tool))
	suffix := "~" + strings.ToLower(base32.StdEncoding.WithPadding(base32.NoPadding).EncodeToString(sum[:16]))
	return string(op[:kind.MaxOperation-len(suffix)]) + suffix
}

// needsEscape reports whether an argument's name gets a trailing underscore in the context. Names
// that already look escaped get one too, so that two arguments never share a key.
func needsEscape(name string) bool {
	return slices.Contains(reservedKeys, strings.TrimRight(name, "_"))
}

// toParameters converts a tool's arguments to the canonical parameters of an action.
func toParameters(arguments json.RawMessage) (string, error) {
	var args map[string]any
	if len(arguments) > 0 && decode(arguments, &args) != nil {
		return "", errors.New("they are not a JSON object")
	}
	escaped := make(map[string]any, len(args))
	for name, value := range args {
		if needsEscape(name) {
			name += "_"
		}
		escaped[name] = value
	}
	value, err := toParameter(escaped, "arguments")
	if err != nil {
		return "", err
	}
	parameters, err := kind.CanonicalParameters(marshal(value))
	return string(parameters), err
}

// toParameter omits null members and converts the numbers that policies cannot read to strings.
func toParameter(value any, path string) (_ any, err error) {
	switch v := value.(type) {
	case nil:
		return nil, fmt.Errorf("%.100s is null in an array", path)
	case string:
		if len(v) > kind.MaxParameterString {
			return nil, fmt.Errorf("%.100s has %d bytes", path, len(v))
		}
	case json.Number:
		return toNumberParameter(v)
	case []any:
		for i := range v {
			if v[i], err = toParameter(v[i], fmt.Sprintf("%.100s[%d]", path, i)); err != nil {
				return nil, err
			}
		}
	case map[string]any:
		for name, member := range v {
			if member == nil {
				delete(v, name)
			} else if v[name], err = toParameter(member, fmt.Sprintf("%.100s.%s", path, name)); err != nil {
				return nil, err
			}
		}
	}
	return value, nil
}

func toNumberParameter(n json.Number) (any, error) {
	f, err := n.Float64()
	switch {
	case err != nil:
		return nil, fmt.Errorf("the number %.32s is out of range", n)
	case f == math.Trunc(f) && math.Abs(f) <= maxSafeInteger:
		return int64(f), nil
	case !strings.ContainsAny(n.String(), ".eE"):
		return n.String(), nil // a large integer keeps all its digits
	}
	return jcs.NumberToJSON(f)
}

// toArguments converts the parameters that an approver suggested back to arguments.
func toArguments(parameters string, original json.RawMessage) (json.RawMessage, error) {
	var suggested, before map[string]any
	if err := decode([]byte(parameters), &suggested); err != nil {
		return nil, fmt.Errorf("read the suggested parameters: %w", err)
	}
	_ = decode(original, &before) // a call can have no arguments
	args := make(map[string]any, len(suggested))
	for name, value := range suggested {
		if needsEscape(name) {
			name = strings.TrimSuffix(name, "_")
		}
		args[name] = value
	}
	return marshal(toArgument(args, before)), nil
}

// toArgument restores the numbers and nulls that the original value had in the same places.
func toArgument(value, original any) any {
	switch v := value.(type) {
	case string:
		if _, wasNumber := original.(json.Number); wasNumber {
			if _, err := strconv.ParseFloat(v, 64); err == nil && json.Valid([]byte(v)) {
				// Only if it converts back, because the claim must match the suggestion.
				if p, _ := toNumberParameter(json.Number(v)); p == value {
					return json.Number(v)
				}
			}
		}
	case []any:
		if before, _ := original.([]any); len(before) > 0 {
			for i := range v {
				v[i] = toArgument(v[i], before[min(i, len(before)-1)])
			}
		}
	case map[string]any:
		before, _ := original.(map[string]any)
		for name, member := range before {
			if _, ok := v[name]; ok || member == nil {
				v[name] = toArgument(v[name], member)
			}
		}
	}
	return value
}

// decode parses JSON without rounding numbers.
func decode(text []byte, v any) error {
	d := json.NewDecoder(bytes.NewReader(text))
	d.UseNumber()
	return d.Decode(v)
}

// marshal encodes values that came from valid JSON, which cannot fail.
func marshal(v any) json.RawMessage {
	var b bytes.Buffer
	e := json.NewEncoder(&b)
	e.SetEscapeHTML(false)
	if err := e.Encode(v); err != nil {
		panic(err)
	}
	return bytes.TrimSpace(b.Bytes())
}
