package hosts

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"

	"github.com/creto-systems/creto/internal/lazy/regexp"
	"github.com/creto-systems/creto/server/datadir"
	"github.com/creto-systems/creto/setup/spec"
)

var nodeDirName = regexp.MustCompile(`^node\d+$`)

// nodeDirs are the nodes' directories on this machine. A directory belongs to the host whose address
// it has, so the order of hosts can change.
type nodeDirs struct {
	names    []string                        // by host, whether or not the directory exists
	unlisted map[string]datadir.ListenConfig // by name; of hosts that the file does not list
}

// NodeName returns the name that a new cluster gives the directory of host i.
func NodeName(i int) string { return fmt.Sprintf("node%d", i+1) }

// Exists reports whether there is a file or a directory at path.
func Exists(path string) bool {
	_, err := os.Lstat(path)
	return err == nil
}

// NodeDir returns the directory of host i, which need not exist. It is valid after FindNodeDirs.
func (s *Set) NodeDir(i int) string { return filepath.Join(s.Dir, s.dirs.names[i]) }

// HasDir reports whether host i has a directory on this machine.
func (s *Set) HasDir(i int) bool { return Exists(s.NodeDir(i)) }

func (s *Set) updateDir(i int) string { return filepath.Join(s.Dir, "update", s.dirs.names[i]) }

// TrustFile has the cluster's public keys, and exists once the cluster has run.
func (s *Set) TrustFile() string { return filepath.Join(s.Dir, "trust.txt") }

// Unstarted returns the hosts whose first nodes are still here. Once the cluster has run, an empty host
// has lost its node. That node has voted, so it must never start again from its first directory.
func (s *Set) Unstarted() []int {
	if Exists(s.TrustFile()) || !s.Recovery.HasKeys() { // a login proves that it has run
		return nil
	}
	return s.File.HostsWhere(s.HasDir)
}

// firstStart is the file that a node deletes when it first runs.
func (s *Set) firstStart(i int) string { return filepath.Join(s.NodeDir(i), datadir.FirstStartFile) }

// runsHere reports whether host i runs from its directory on this machine, and not from a copy.
func (s *Set) runsHere(i int) bool {
	return spec.OnThisMachine(s.File.Nodes()[i]) && s.HasDir(i) && !Exists(s.firstStart(i))
}

// FindNodeDirs gives each host a directory name. It refuses the directories of another cluster.
func (s *Set) FindNodeDirs() error {
	nodes := s.File.Nodes()
	s.dirs = nodeDirs{make([]string, len(nodes)), map[string]datadir.ListenConfig{}}
	entries, err := os.ReadDir(s.Dir)
	if err != nil && Exists(s.Dir) {
		return err
	}
	for _, e := range entries {
		if !nodeDirName.MatchString(e.Name()) {
			continue
		}
		dir := filepath.Join(s.Dir, e.Name())
		cfg, err := datadir.LoadConfig(filepath.Join(dir, datadir.ConfigFile))
		if err != nil {
			return err
		}
		switch i := s.File.HostAt(cfg.Listen.Peer); {
		case cfg.Inference.Tenant != s.Recovery.Tenant:
			s.dirs = nodeDirs{} // its keys must not get this cluster's passphrase
			return fmt.Errorf("%s belongs to another cluster than %s; keep each description in its own directory", dir, s.Recovery.Path)
		case i < 0:
			s.dirs.unlisted[e.Name()] = cfg.Listen
		case s.dirs.names[i] != "":
			return fmt.Errorf("%s and %s are both for %s; move the older one away", s.NodeDir(i), dir, s.File.Hosts[i])
		default:
			s.dirs.names[i] = e.Name()
		}
	}
	s.nameMissingDirs()
	return nil
}

// nameMissingDirs names a host's directory after its position, or else with an unused number.
func (s *Set) nameMissingDirs() {
	names, spare := s.dirs.names, len(s.File.Hosts)
	taken := func(name string) bool { return Exists(filepath.Join(s.Dir, name)) }
	for i := range names {
		if names[i] != "" {
			continue
		}
		for names[i] = NodeName(i); taken(names[i]); spare++ {
			names[i] = NodeName(spare)
		}
	}
}

// CheckUnlistedDirs is for a cluster of which no node answers. It refuses hosts that have changed.
func (s *Set) CheckUnlistedDirs() error {
	for name, listen := range s.dirs.unlisted {
		if slices.Contains(s.Recovery.VoterAddrs(), listen.GRPC) {
			return s.File.ErrorAt("hosts", "%s is for %s, which can change only while the cluster runs; list it again, "+
				"or, if no node has ever run, move %s and %s away to start over", filepath.Join(s.Dir, name), listen.Peer, s.Dir, s.Recovery.Path)
		}
	}
	return nil
}

// refreshNodeDirs updates the settings in the node directories that are still here, and reports which changed.
func (s *Set) refreshNodeDirs() (edited []bool, err error) {
	edited = make([]bool, len(s.File.Hosts))
	for i := range edited {
		files, err := s.settings(i)
		if err == nil && s.HasDir(i) && files.sum() != (&datadir.Config{DataDir: s.NodeDir(i)}).FileSum() {
			edited[i], err = true, files.Write(s.NodeDir(i))
		}
		if err != nil {
			return nil, err
		}
	}
	return edited, nil
}
