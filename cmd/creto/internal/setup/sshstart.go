package setup

import (
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"slices"

	"github.com/creto-systems/creto/cmd/creto/node/datadir"
	"github.com/creto-systems/creto/internal/lib/tartree"
	cretov1 "github.com/creto-systems/creto/proto/creto/v1"
)

// copyMarker is in a host's directory until all of its node's files are.
const copyMarker = hostDir + "/copy-incomplete"

// checkHost makes sure that host i can take a new node. keySum is the SHA-256 of that node's key file,
// or empty if it has none yet. It reports whether the host already has the whole node.
func (s *Setup) checkHost(ctx context.Context, i int, keySum string) (hasNode bool, err error) {
	var statements []string
	if s.Package == "" {
		statements = append(statements, `command -v creto >/dev/null || fail "Creto is not installed; pass its deb or rpm with --package FILE"`)
	}
	key := hostDir + "/" + datadir.NodeKeyFile
	found, err := s.ssh(ctx, i, s.asRoot(append(statements,
		fmt.Sprintf(`test -e %s || exit 0`, key),
		fmt.Sprintf(`test -e %s || sha256sum %s | cut -c 1-64`, copyMarker, key))...), nil)
	if err != nil {
		return false, err
	}
	if found != "" && found != keySum {
		return false, fmt.Errorf("%s has another node in %s; if that node is no longer needed, stop it and empty the directory", s.File.Hosts[i], hostDir)
	}
	return found != "", s.checkPackageOn(ctx, i)
}

// checkEmptyHosts runs before keys are made for these hosts, so that a mistake leaves nothing behind.
func (s *Setup) checkEmptyHosts(ctx context.Context, hosts []int) (err error) {
	for _, i := range hosts {
		if s.SSH {
			_, problem := s.checkHost(ctx, i, "")
			err = errors.Join(err, problem)
		}
	}
	return err
}

// startFounders starts the nodes of a new or restored cluster. Once the cluster has run, an empty host
// has lost its node. That node has voted, so it must never start again from its first directory.
func (s *Setup) startFounders(ctx context.Context) error {
	hosts := s.File.hostsWhere(func(i int) bool { return exists(s.nodeDir(i)) })
	if len(hosts) == 0 || exists(s.trustFile()) {
		return nil
	}
	if err := s.checkUnlistedDirs(); err != nil {
		return err
	}
	var plan []string
	for _, i := range hosts {
		plan = append(plan, fmt.Sprintf("copy %s to %s, and start it", s.dirs.names[i], s.File.Hosts[i]))
	}
	if err := s.confirm(plan, new(outcome)); err != nil {
		return err
	}
	s.printRedirectURI()
	return s.startNodes(ctx, hosts)
}

// startJoined starts the nodes that setup has added, and reports whether there were any.
func (s *Setup) startJoined(ctx context.Context, probes []probe, leader probe, o *outcome) (bool, error) {
	joined := s.File.hostsWhere(func(i int) bool {
		return probes[i].silent() && slices.ContainsFunc(leader.status.GetMembers(), func(m *cretov1.Member) bool {
			return !m.GetVoter() && s.File.hostAt(m.GetRaftAddr()) == i
		})
	})
	uncopied := slices.DeleteFunc(slices.Clone(joined), func(i int) bool { return !exists(s.nodeDir(i)) })
	o.changes += len(uncopied)
	if err := s.startNodes(ctx, uncopied); err != nil {
		return false, err
	}
	if len(uncopied) < len(joined) { // an earlier run has copied a node that then did not start
		return true, s.updateHosts(ctx, probes, o)
	}
	return len(joined) > 0, nil
}

func (s *Setup) startNodes(ctx context.Context, hosts []int) error {
	if _, err := s.refreshNodeDirs(); err != nil {
		return err
	}
	for _, i := range hosts {
		if err := s.moveNode(ctx, i); err != nil {
			return err
		}
		start := s.asRoot(`systemctl start creto || { journalctl -u creto -n 10 -o cat >&2; exit 1; }`)
		if _, err := s.ssh(ctx, i, start, nil); err != nil {
			return err
		}
		s.Log("Started the node on %s.", s.File.Hosts[i])
	}
	return s.await(ctx, "the new nodes", func(error) bool { return true }, func() error {
		for _, i := range hosts {
			if p := s.probeAll(ctx, s.File.grpcAddrs()[i])[0]; p.silent() {
				return fmt.Errorf("%w: the node at %s has started, but does not answer; open that port to this machine: %w", ErrHostDown, p.addr, p.err)
			}
		}
		return nil
	})
}

// moveNode installs the package and a node's directory on its host, and deletes the directory here.
func (s *Setup) moveNode(ctx context.Context, i int) error {
	key, err := datadir.ReadFile(filepath.Join(s.nodeDir(i), datadir.NodeKeyFile), maxKeySize)
	if err != nil {
		return err
	}
	copied, err := s.checkHost(ctx, i, fmt.Sprintf("%x", sha256.Sum256(key)))
	if err != nil {
		return err
	}
	if err := s.installPackageOn(ctx, i); err != nil {
		return err
	}
	if !copied {
		archive, w := io.Pipe()
		defer archive.Close()
		go func() { w.CloseWithError(tartree.Pack(w, s.nodeDir(i), nil)) }()
		unpack := "sudo -n -u creto sh -c " + s.Quote("touch "+copyMarker+" && tar -xm -C "+hostDir)
		if _, err := s.ssh(ctx, i, unpack, archive); err != nil {
			return err
		}
	}
	// This is a second command, because tar accepts an archive that breaks off between two files.
	if _, err := s.ssh(ctx, i, s.asRoot("rm -f "+copyMarker, "sync -f "+hostDir, "systemctl enable --quiet creto"), nil); err != nil {
		return err
	}
	return os.RemoveAll(s.nodeDir(i))
}
