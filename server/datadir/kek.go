package datadir

import (
	"crypto/rand"
	"fmt"

	"github.com/creto-systems/creto/ledger/keyring"
	"github.com/creto-systems/creto/ledger/pkcs11"
	"github.com/creto-systems/creto/ledger/vault"
)

// OpenKEKs opens the key-encryption keys of the configuration, the first of which wraps before any rotation.
func (c *Config) OpenKEKs() ([]keyring.KEK, error) {
	if len(c.KEKs) == 0 {
		k, err := keyring.LoadFile(c.Path(KEKFile), rand.Reader)
		if err != nil {
			return nil, err
		}
		return []keyring.KEK{k}, nil
	}
	var out []keyring.KEK
	for i, k := range c.KEKs {
		kek, err := c.openKEK(k)
		if err != nil {
			return nil, fmt.Errorf("keks[%d]: %w", i, err)
		}
		out = append(out, kek)
	}
	return out, nil
}

func (c *Config) openKEK(k KEKConfig) (keyring.KEK, error) {
	switch {
	case k.Vault != nil:
		v := vault.Config{
			Address: k.Vault.Address, Mount: k.Vault.Mount, Key: k.Vault.Key, Version: k.Vault.Version, Namespace: k.Vault.Namespace,
			TokenFile: c.Path(k.Vault.TokenFile), Timeout: k.Vault.Timeout,
		}
		if k.Vault.CAFile != "" {
			v.CAFile = c.Path(k.Vault.CAFile)
		}
		return vault.New(v)
	case k.PKCS11 != nil:
		return pkcs11.Open(pkcs11.Config{Module: k.PKCS11.Module, Token: k.PKCS11.Token, Key: k.PKCS11.Key, PINFile: c.Path(k.PKCS11.PINFile)})
	default:
		return keyring.LoadFile(c.Path(k.File), rand.Reader)
	}
}
