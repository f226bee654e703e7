package hosts

import (
	"fmt"
	"slices"
	"strings"
)

// RestoreHint is the way on for a cluster that has no node left to copy from.
const RestoreHint = "restore a backup with --restore; see docs/runbooks/replace-a-node.md#one-host"

// CheckMoved is for a cluster in which no node answers. It fails if the file lists none of the
// addresses at which the cluster last ran, because then no listed host can ever start by itself.
func (s *Set) CheckMoved() error {
	voters := s.Recovery.VoterAddrs()
	isListed := func(addr string) bool { return slices.Contains(s.File.GRPCAddrs(), addr) }
	mayBeNew := !Exists(s.TrustFile()) && len(s.dirs.unlisted) > 0
	if len(voters) == 0 || mayBeNew || slices.ContainsFunc(voters, isListed) || slices.ContainsFunc(s.Probes, Probe.HasOtherCA) {
		return nil
	}
	return fmt.Errorf("%w; it last ran at %s, and a node cannot change its address; start it there, and run setup again; if that address is gone, %s",
		ErrNotRunning, strings.Join(voters, ", "), RestoreHint)
}
