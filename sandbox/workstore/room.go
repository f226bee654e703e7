package workstore

import (
	"encoding/binary"
	"io"
	"os"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/creto-systems/creto/nhi"
)

// An Owner is who a save counts against, apart from its tenant.
type Owner struct{ Agent, Person nhi.ID }

// A usage is the size of one file, and whose it is.
type usage struct {
	tenant nhi.ID
	owner  Owner
	size   int64
}

// readOwner returns the zero Owner for a file that cannot be read.
func readOwner(path string) (owner Owner) {
	if f, err := os.Open(path); err == nil {
		defer f.Close()
		_ = binary.Read(io.NewSectionReader(f, headerSize, ownerSize), binary.BigEndian, &owner)
	}
	return owner
}

// checkRoom returns an error unless a run's files may grow by some bytes. The store takes no more of the
// disk than it leaves free. Within that, the bytes of the run's agent, of its person and of its tenant
// must together fit in the room that is left. So each of them stops while those who have less can still
// save, and no save is deleted early. The caller holds the mutex.
func (s *Store) checkRoom(key *Key, growth int64) error {
	free, known := s.Free()
	if !known || growth == 0 {
		return nil
	}
	var used int64
	agent, person, tenant := growth, growth, growth
	for _, file := range s.files {
		if used += file.size; file.tenant != key.ID.Tenant {
			continue
		}
		tenant += file.size
		if file.owner.Person == key.Owner.Person {
			person += file.size
		}
		if file.owner.Agent == key.Owner.Agent {
			agent += file.size
		}
	}
	room := (int64(min(free, 1<<62))-used)/2 - growth // each byte also lowers free
	if agent+person+tenant > room {
		return status.Errorf(codes.FailedPrecondition, "the server's disk has no room for more saved work of this run's agent, which has %d MiB; "+
			"its person has %d MiB, and its tenant %d MiB", agent>>20, person>>20, tenant>>20)
	}
	return nil
}
