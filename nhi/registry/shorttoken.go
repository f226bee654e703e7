package registry

import (
	"slices"

	"github.com/creto-systems/creto/nhi"
)

// MaxShortTokenLife is the longest life of a short-lived token, in nanoseconds.
const MaxShortTokenLife = 3600 * 1_000_000_000

// CreateShortToken decides a token that ListTokens omits and DeleteShortToken can delete. The caller
// decides who may create it.
func CreateShortToken(env *Env, b *TokenCreateBody) Result {
	if err := b.check(); err != nil {
		return refused(err)
	}
	return env.createToken(b, TableShortToken, MaxShortTokenLife, takesPart)
}

// CreatePersonToken is CreateShortToken for a token that speaks for a human instead of an agent.
func CreatePersonToken(env *Env, b *TokenCreateBody) Result {
	if err := b.check(); err != nil {
		return refused(err)
	}
	return env.createToken(b, TableShortToken, MaxShortTokenLife, func(t Type) bool { return t == Human })
}

// EndShortToken returns the row that ends a short-lived token now, or nothing if it has ended.
func EndShortToken(env *Env, id nhi.Digest) []Write {
	t, err := ResolveToken(env.View, id, env.Index)
	if err != nil || !t.Short || t.Live(env.Time) != nil {
		return nil
	}
	return []Write{set(TableTokenEnd, versioned(id[:], env.Index), tokenEndRow{Until: env.Time})}
}

// DeleteShortToken returns the writes that delete all rows of a short-lived token.
func DeleteShortToken(v View, id nhi.Digest) []Write {
	if _, ok := v.Get(TableShortToken, id[:]); !ok {
		return nil
	}
	writes := []Write{{Table: TableShortToken, Key: id[:], Delete: true}}
	provenance := provenanceKey(id[:], ofToken)
	if _, ok := v.Get(TableRegistration, provenance); ok {
		writes = append(writes, Write{Table: TableRegistration, Key: provenance, Delete: true})
	}
	v.Scan(TableTokenEnd, id[:], nil, false, func(key, _ []byte) bool {
		writes = append(writes, Write{Table: TableTokenEnd, Key: slices.Clone(key), Delete: true})
		return true
	})
	return writes
}
