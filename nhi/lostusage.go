package nhi

import "encoding/binary"

// After a restore, a tenant admin can have lost usage recorded again. A node signs each event in its
// sender's name, with a LostUsageToken as its Gateway.Token and the original event's intent.

// lostUsagePrefix has 22 bytes, so no bearer token's SHA-256 begins with it.
const lostUsagePrefix = "creto/lost-usage/v1\x00\x00\x00"

// LostUsageToken returns the Gateway.Token that names a position in the admin's event at an index.
func LostUsageToken(index uint64, position uint16) Digest {
	return Digest(binary.BigEndian.AppendUint16(binary.BigEndian.AppendUint64([]byte(lostUsagePrefix), index), position))
}

// LostUsageIndex returns the index in a LostUsageToken, or false for any other token.
func LostUsageIndex(token Digest) (index uint64, ok bool) {
	if string(token[:len(lostUsagePrefix)]) != lostUsagePrefix {
		return 0, false
	}
	return binary.BigEndian.Uint64(token[len(lostUsagePrefix):]), true
}
