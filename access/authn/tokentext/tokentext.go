// Package tokentext defines the prefixes of Creto's tokens, by which a token is recognized where it
// does not belong.
package tokentext

import (
	"crypto/rand"
	"crypto/sha256"
	"encoding/base64"
	"strings"

	"github.com/creto-systems/creto/internal/lazy/regexp"
	"github.com/creto-systems/creto/nhi"
	"github.com/creto-systems/creto/nhi/registry"
)

// The prefix of each kind of token. Add a new one to Prefixes too.
const (
	APIPrefix     = registry.TokenPrefix
	ReadPrefix    = "creto-read-"
	JoinPrefix    = "creto-join-"
	SessionPrefix = "creto-session-"
	RefreshPrefix = "creto-refresh-"
	AccessPrefix  = "creto-access-" // of an MCP client
)

// Prefixes lists the tokens that are kept out of agents' environments and of debug bundles.
var Prefixes = []string{APIPrefix, ReadPrefix, JoinPrefix, SessionPrefix, RefreshPrefix, AccessPrefix}

// pattern requires a long secret after a prefix, so that a path such as ~/creto-session-notes is no
// token. For API and read tokens the prefix is enough: clients create those, of any length.
var pattern = regexp.MustCompile(APIPrefix + "|" + ReadPrefix + "|(?:" + strings.Join(Prefixes, "|") + `)[\w-]{40}`)

// Contains reports whether a text has a token anywhere in it.
func Contains(text string) bool { return pattern.MatchString(text) }

// NewRead returns a new read token, and the digest by which the ledger knows it.
func NewRead() (token string, digest nhi.Digest) {
	var secret [32]byte
	_, _ = rand.Read(secret[:]) // it never fails
	token = ReadPrefix + base64.RawURLEncoding.EncodeToString(secret[:])
	return token, sha256.Sum256([]byte(token))
}
