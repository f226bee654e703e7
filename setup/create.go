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

	"github.com/creto-systems/creto/internal/durable"
	"github.com/creto-systems/creto/ledger"
	"github.com/creto-systems/creto/ledger/verify"
	"github.com/creto-systems/creto/nhi"
	"github.com/creto-systems/creto/nhi/keyfile"
	"github.com/creto-systems/creto/nhi/spiffe"
	"github.com/creto-systems/creto/ops/doctor"
	cretov1 "github.com/creto-systems/creto/proto/creto/v1"
	"github.com/creto-systems/creto/server/datadir"
	"github.com/creto-systems/creto/setup/hosts"
	"github.com/creto-systems/creto/setup/recovery"
)

// staging builds a new or restored cluster in a directory of its own. Saving the recovery file commits it.
// Before that, no node has had its keys, and the next run starts over. After it, that run publishes it.
type staging struct{ *cluster }

func (s staging) path() string { return s.dir + ".new" }

func (s staging) clear() error {
	if entries, _ := os.ReadDir(s.dir); len(entries) > 0 {
		return fmt.Errorf("%s is not empty; to keep using its cluster, it needs %s; to write a new one, move it away", s.dir, s.recovery.Path)
	}
	return os.RemoveAll(s.path())
}

// found makes a new cluster, unless its hosts already run one.
func (s staging) found(ctx context.Context) error {
	if err := s.clear(); err != nil {
		return err
	}
	if err := s.checkHostsUnused(ctx); err != nil {
		return err
	}
	if err := s.hosts.Driver.CheckEmpty(ctx, s.File.AllHosts()); err != nil {
		return err
	}
	return s.create()
}

// checkHostsUnused refuses a host that presents the certificate of a Creto node.
func (s staging) checkHostsUnused(ctx context.Context) error {
	if !s.hosts.Driver.Direct() { // only a port forward reaches a pod
		return nil
	}
	noCredentials := func(context.Context, string, ...grpc.CallOption) (*cretov1.StatusResponse, error) {
		return nil, doctor.ErrCredentials
	}
	addrs := s.File.GRPCAddrs()
	for _, n := range doctor.Survey(ctx, addrs, hosts.ProbeTimeout, noCredentials) {
		if n.Certificate != nil && slices.ContainsFunc(n.Certificate.URIs, func(u *url.URL) bool { return strings.HasPrefix(u.Path, "/system/node/") }) {
			return s.File.ErrorAt(fmt.Sprintf("hosts[%d]", slices.Index(addrs, n.Addr)),
				"this host already runs a cluster; if setup made it, log in as its admin or put its recovery file at %s; setup cannot take over a cluster that was deployed by hand", s.recovery.Path)
		}
	}
	return nil
}

// create makes a cluster's keys, node directories and recovery file.
func (s staging) create() error {
	data, err := recovery.NewData(rand.Reader)
	if err != nil {
		return err
	}
	s.recovery.Data = *data
	if err := s.hosts.CheckSettings(); err != nil { // before the prompt
		return err
	}
	if s.recovery.Passphrase, err = s.Passphrase("new passphrase for "+s.recovery.Path, true); err != nil {
		return err
	}
	made, err := datadir.Init(datadir.InitConfig{Dir: s.path(), Nodes: s.File.Nodes(), CAOnNodes: true, Admins: 2})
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
		err = r.Create()
	}
	if err != nil && !hosts.Exists(s.recovery.Path) {
		return errors.Join(err, os.RemoveAll(s.path()))
	} else if err != nil {
		return err
	}
	s.Log("Wrote %s. Store a copy away from the hosts and the backups; nothing can replace it or its passphrase if you lose them.", s.recovery.Path)
	return nil
}

// adopt copies the staged CA and the nodes' IDs to the recovery data, and completes the nodes.
func (s staging) adopt(ids []nhi.ID) error {
	r := s.recovery
	ca, err := spiffe.LoadCA(filepath.Join(s.path(), datadir.CADir), rand.Reader)
	if err == nil {
		r.CACert, r.CAKey, err = ca.PEM()
	}
	r.Founders, r.Voters = nil, nil
	for i, n := range s.File.Nodes() {
		r.Founders = append(r.Founders, datadir.PeerConfig{ID: ids[i], Peer: n.Peer, GRPC: n.GRPC})
	}
	for i := 0; i < len(ids) && err == nil; i++ {
		err = s.hosts.CompleteNode(i, filepath.Join(s.path(), hosts.NodeName(i)))
	}
	return err
}

// publish moves a committed staging directory into place, without the keys that are in the recovery
// file. It reports whether there was one.
func (s staging) publish() (bool, error) {
	ca, err := spiffe.LoadCA(filepath.Join(s.path(), hosts.NodeName(0), datadir.CADir), rand.Reader)
	if err != nil || !ca.Certificate().Equal(s.recovery.CA.Certificate()) {
		return false, nil
	}
	for _, name := range []string{datadir.CADir, "admin", "admin2"} {
		if err := os.RemoveAll(filepath.Join(s.path(), name)); err != nil {
			return false, err
		}
	}
	_ = os.Remove(s.dir) // only if it is empty
	return true, durable.Rename(s.path(), s.dir)
}
