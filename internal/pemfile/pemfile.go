// Package pemfile reads certificates and keys from PEM files of limited size.
package pemfile

import (
	"crypto/tls"

	"github.com/creto-systems/creto/internal/boundedfile"
	"github.com/creto-systems/creto/internal/textfile/storedtext"
)

// MaxSize limits a file, in bytes. An operating system's list of roots has less than 1 MiB.
const MaxSize = 16 << 20

// Read returns the text of a file. Its comments can be in any encoding.
func Read(path string) ([]byte, error) {
	data, err := boundedfile.Read(path, MaxSize)
	if err != nil {
		return nil, err
	}
	return storedtext.Decode(data), nil
}

// KeyPair is [tls.LoadX509KeyPair] with the rules of [Read].
func KeyPair(certFile, keyFile string) (tls.Certificate, error) {
	cert, err := Read(certFile)
	if err != nil {
		return tls.Certificate{}, err
	}
	key, err := Read(keyFile)
	if err != nil {
		return tls.Certificate{}, err
	}
	return tls.X509KeyPair(cert, key)
}
