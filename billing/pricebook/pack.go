// Package pricebook downloads stored price books and encodes them for evidence files.
package pricebook

import (
	"crypto/sha256"

	"github.com/creto-systems/creto/internal/gzipbytes"
	"github.com/creto-systems/creto/meter/price"
)

// maxUnpacked is the size limit of a price book's text in an evidence file, in bytes.
const maxUnpacked = 64 << 20

// PackBook encodes a price book for an evidence file.
func PackBook(book *price.Book) []byte { return gzipbytes.Compress(book.Canonical()) }

// UnpackBook decodes the result of PackBook.
func UnpackBook(packed []byte) (*price.Book, error) {
	text, err := gzipbytes.Decompress(packed, maxUnpacked)
	if err != nil {
		return nil, err
	}
	return price.ParseBook(text)
}

// HasHash reports whether a packed book's text has a hash, even if it cannot be parsed.
func HasHash(packed []byte, hash [sha256.Size]byte) bool {
	text, err := gzipbytes.Decompress(packed, maxUnpacked)
	return err == nil && sha256.Sum256(text) == hash
}
