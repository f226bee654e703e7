package setup

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"net/url"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"google.golang.org/grpc"

	"github.com/creto-systems/creto/cmd/creto/node/datadir"
	"github.com/creto-systems/creto/internal/lib/durable"
	"github.com/creto-systems/creto/internal/ops/doctor"
	"github.com/creto-systems/creto/ledger"
	"github.com/creto-systems/creto/ledger/verify"
	"github.com/creto-systems/creto/nhi"
	"github.com/creto-systems/creto/nhi/keyfile"
	"github.com/creto-systems/creto/nhi/spiffe"
	cretov1 "github.com/creto-systems/creto/proto/creto/v1"
)

// A new or restored cluster is built in a staging directory, and saving the recovery file commits it.
// Before that, no node has had its keys, and the next run starts over. After it, that run publishes it.
func (s *Setup) staging() string { return s.dir + ".new" }

func (s *Setup) clearStaging() error {
	if entries, _ := os.ReadDir(s.dir); len(entries) > 0 {
		return fmt.Errorf("%s is not empty; to keep using its cluster, it needs %s; to write a new one, move it away", s.dir, s.recoveryPath)
	}
	return os.RemoveAll(s.staging())
}

// found makes a new cluster, unless its hosts already run one.
func (s *Setup) found(ctx context.Context) error {
	if err := s.clearStaging(); err != nil {
		return err
	}
	if err := s.checkHostsUnused(ctx); err != nil {
		return err
	}
	if err := s.checkEmptyHosts(ctx, s.File.allHosts()); err != nil {
		return err
	}
	if err := s.create(); err != nil {
		return err
	}
	return s.loadKeys()
}

// checkHostsUnused refuses a host that presents the certificate of a Creto node.
func (s *Setup) checkHostsUnused(ctx context.Context) error {
	if s.release.name != "" { // only a port forward reaches a pod
		return nil
	}
	noCredentials := func(context.Context, string, ...grpc.CallOption) (*cretov1.StatusResponse, error) {
		return nil, doctor.ErrCredentials
	}
	addrs := s.File.grpcAddrs()
	for _, n := range doctor.Survey(ctx, addrs, probeTimeout, noCredentials) {
		if n.Certificate != nil && slices.ContainsFunc(n.Certificate.URIs, func(u *url.URL) bool { return strings.HasPrefix(u.Path, "/system/node/") }) {
			return s.File.ErrorAt(fmt.Sprintf("hosts[%d]", slices.Index(addrs, n.Addr)),
				"this host already runs a cluster; if setup made it, put its recovery file at %s; setup cannot take over a cluster that was deployed by hand", s.recoveryPath)
		}
	}
	return nil
}

// create makes a cluster's keys, node directories and recovery file.
func (s *Setup) create() (err error) {
	if s.recovery, err = NewRecovery(rand.Reader); err != nil {
		return err
	}
	if _, err := s.settings(0); err != nil { // before the prompt
		return err
	}
	if s.passphrase, err = s.Passphrase("new passphrase for "+s.recoveryPath, true); err != nil {
		return err
	}
	made, err := datadir.Init(datadir.InitConfig{Dir: s.staging(), Nodes: s.File.nodes(), CAOnNodes: true, Admins: 2})
	if err != nil {
		return err
	}
	r := s.recovery
	for _, path := range made.AdminKeys {
		key, _, err := keyfile.Read(path, nil)
		if err != nil {
			return err
		}
		r.Admins = append(r.Admins, key)
	}
	genesis, err1 := made.Genesis.Encode()
	history := verify.NewKeyHistory(made.LedgerID)
	err2 := history.Add(&verify.Leaf{Kind: ledger.KindGenesis, Time: made.Genesis.Created}, genesis)
	r.Trust = string(history.Trust().Format())
	r.KEK, err = os.ReadFile(filepath.Join(made.NodeDirs[0], datadir.KEKFile))
	if err = errors.Join(err1, err2, err, s.adopt(made.NodeIDs)); err == nil {
		err = r.Create(s.recoveryPath, s.passphrase)
	}
	if err != nil && !exists(s.recoveryPath) {
		return errors.Join(err, os.RemoveAll(s.staging()))
	} else if err != nil {
		return err
	}
	s.Log("Wrote %s. Store a copy away from the hosts and the backups; nothing can replace it or its passphrase if you lose them.", s.recoveryPath)
	return nil
}

// adopt copies the staged CA and the nodes' IDs to the recovery data, and completes the nodes.
func (s *Setup) adopt(ids []nhi.ID) error {
	r := s.recovery
	ca, err := spiffe.LoadCA(filepath.Join(s.staging(), datadir.CADir), rand.Reader)
	if err == nil {
		r.CACert, r.CAKey, err = ca.PEM()
	}
	r.Founders, r.Voters = nil, nil
	for i, n := range s.File.nodes() {
		r.Founders = append(r.Founders, datadir.PeerConfig{ID: ids[i], Peer: n.Peer, GRPC: n.GRPC})
	}
	for i := 0; i < len(ids) && err == nil; i++ {
		err = s.completeNode(i, filepath.Join(s.staging(), nodeName(i)))
	}
	return err
}

// updateFiles returns the settings of host i with the gateway's key.
func (s *Setup) updateFiles(i int) (settings, error) {
	files, err := s.settings(i)
	if err != nil {
		return nil, err
	}
	files[datadir.GatewayKeyFile], err = keyfile.EncodePlain(s.recovery.Gateway)
	return files, err
}

// completeNode writes updateFiles to a node's directory, or to an update.
func (s *Setup) completeNode(i int, dir string) error {
	files, err := s.updateFiles(i)
	if err != nil {
		return err
	}
	return files.write(dir)
}

// publish moves a committed staging directory into place, without the keys that are in the recovery
// file. It reports whether there was one.
func (s *Setup) publish() (bool, error) {
	ca, err := spiffe.LoadCA(filepath.Join(s.staging(), nodeName(0), datadir.CADir), rand.Reader)
	if err != nil || !ca.Certificate().Equal(s.ca.Certificate()) {
		return false, nil
	}
	for _, name := range []string{datadir.CADir, "admin", "admin2"} {
		if err := os.RemoveAll(filepath.Join(s.staging(), name)); err != nil {
			return false, err
		}
	}
	_ = os.Remove(s.dir) // only if it is empty
	return true, durable.Rename(s.staging(), s.dir)
}

// saveRecovery replaces the recovery file with one that still has all its keys.
func (s *Setup) saveRecovery() error {
	if err := s.recovery.replace(s.recoveryPath, s.passphrase); err != nil {
		return err
	}
	s.Log("Updated %s for the new nodes. Replace your stored copy.", s.recoveryPath)
	return nil
}
