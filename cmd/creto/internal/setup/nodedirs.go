package setup

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"

	"github.com/creto-systems/creto/cmd/creto/node/datadir"
	"github.com/creto-systems/creto/internal/lib/lazy/regexp"
)

var nodeDirName = regexp.MustCompile(`^node\d+$`)

// nodeDirs are the nodes' directories on this machine. A directory belongs to the host whose address
// it has, so the order of hosts can change.
type nodeDirs struct {
	names    []string                        // by host, whether or not the directory exists
	unlisted map[string]datadir.ListenConfig // by name; of hosts that the file does not list
}

func nodeName(i int) string { return fmt.Sprintf("node%d", i+1) }

func (s *Setup) nodeDir(i int) string   { return filepath.Join(s.dir, s.dirs.names[i]) }
func (s *Setup) updateDir(i int) string { return filepath.Join(s.dir, "update", s.dirs.names[i]) }

// firstStart is the file that a node deletes when it first runs.
func (s *Setup) firstStart(i int) string { return filepath.Join(s.nodeDir(i), datadir.FirstStartFile) }

// runsHere reports whether host i runs from its directory on this machine, and not from a copy.
func (s *Setup) runsHere(i int) bool {
	return onThisMachine(s.File.nodes()[i]) && exists(s.nodeDir(i)) && !exists(s.firstStart(i))
}

// findNodeDirs gives each host a directory name. It refuses the directories of another cluster.
func (s *Setup) findNodeDirs() error {
	nodes := s.File.nodes()
	s.dirs = nodeDirs{make([]string, len(nodes)), map[string]datadir.ListenConfig{}}
	entries, err := os.ReadDir(s.dir)
	if err != nil && exists(s.dir) {
		return err
	}
	for _, e := range entries {
		if !nodeDirName.MatchString(e.Name()) {
			continue
		}
		dir := filepath.Join(s.dir, e.Name())
		cfg, err := datadir.LoadConfig(filepath.Join(dir, datadir.ConfigFile))
		if err != nil {
			return err
		}
		switch i := s.File.hostAt(cfg.Listen.Peer); {
		case cfg.Inference.Tenant != s.recovery.Tenant:
			s.dirs = nodeDirs{} // its keys must not get this cluster's passphrase
			return fmt.Errorf("%s belongs to another cluster than %s; keep each description in its own directory", dir, s.recoveryPath)
		case i < 0:
			s.dirs.unlisted[e.Name()] = cfg.Listen
		case s.dirs.names[i] != "":
			return fmt.Errorf("%s and %s are both for %s; move the older one away", s.nodeDir(i), dir, s.File.Hosts[i])
		default:
			s.dirs.names[i] = e.Name()
		}
	}
	s.nameMissingDirs()
	return nil
}

// nameMissingDirs names a host's directory after its position, or else with an unused number.
func (s *Setup) nameMissingDirs() {
	names, spare := s.dirs.names, len(s.File.Hosts)
	taken := func(name string) bool { return exists(filepath.Join(s.dir, name)) }
	for i := range names {
		if names[i] != "" {
			continue
		}
		for names[i] = nodeName(i); taken(names[i]); spare++ {
			names[i] = nodeName(spare)
		}
	}
}

// checkUnlistedDirs is for a cluster of which no node answers. It refuses hosts that have changed.
func (s *Setup) checkUnlistedDirs() error {
	for name, listen := range s.dirs.unlisted {
		if slices.Contains(s.recovery.voters(), listen.GRPC) {
			return s.File.ErrorAt("hosts", "%s is for %s, which can change only while the cluster runs; list it again, "+
				"or, if no node has ever run, move %s and %s away to start over", filepath.Join(s.dir, name), listen.Peer, s.dir, s.recoveryPath)
		}
	}
	return nil
}

// refreshNodeDirs updates the settings in the node directories that are still here, and reports which changed.
func (s *Setup) refreshNodeDirs() (edited []bool, err error) {
	edited = make([]bool, len(s.File.Hosts))
	for i := range edited {
		files, err := s.settings(i)
		if err == nil && exists(s.nodeDir(i)) && files.sum() != (&datadir.Config{DataDir: s.nodeDir(i)}).FileSum() {
			edited[i], err = true, files.write(s.nodeDir(i))
		}
		if err != nil {
			return nil, err
		}
	}
	return edited, nil
}
