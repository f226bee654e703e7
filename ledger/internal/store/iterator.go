package store

// Iterator is the part of *pebble.Iterator that the ledger uses. Fields and methods name it instead
// of Pebble's type; DESIGN.md says why.
type Iterator interface {
	First() bool
	Last() bool
	Next() bool
	Prev() bool
	SeekGE(key []byte) bool
	SeekLT(key []byte) bool
	SeekPrefixGE(key []byte) bool
	SetBounds(lower, upper []byte)
	Valid() bool
	Key() []byte
	ValueAndErr() ([]byte, error)
	Error() error
	Close() error
}
