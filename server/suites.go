package server

import (
	"github.com/creto-systems/creto/access/identityapi"
	"github.com/creto-systems/creto/nhi"
	cretov1 "github.com/creto-systems/creto/proto/creto/v1"
)

const maxReceiptKeys = 16 // listed for one voter in a trust file

// localSuitePolicy is identityapi.SuitePolicy as far as this node has applied the log.
func (s *Server) localSuitePolicy() (*cretov1.SuitePolicy, error) {
	snap, err := s.ledger.Read()
	if err != nil {
		return nil, err
	}
	defer snap.Close()
	return identityapi.SuitePolicy(snap)
}

// suiteOfKey returns the suite whose public keys have the size of this one, or 0.
func suiteOfKey(public []byte) nhi.Suite {
	for _, s := range nhi.Suites() {
		if len(public) == s.PublicKeySize() {
			return s
		}
	}
	return 0
}
